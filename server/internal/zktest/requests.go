package zktest

import "zebu/proto"

// Body is the body of a request.
type Body interface{ Append([]byte) []byte }

// Request returns a frame without its length. body may be nil.
func Request(xid int32, op proto.OpCode, body Body) []byte {
	b := (&proto.RequestHeader{Xid: xid, Op: op}).Append(nil)
	if body != nil {
		b = body.Append(b)
	}
	return b
}

// Encode returns the frames, each after its length.
func Encode(frames [][]byte) []byte {
	var b []byte
	for _, f := range frames {
		b = append(proto.AppendInt32(b, int32(len(f))), f...)
	}
	return b
}

// OpenACL allows everything to everybody.
var OpenACL = []proto.ACL{{Perms: proto.PermAll, ID: proto.ID{Scheme: "world", ID: "anyone"}}}

// Create returns the body of a create request with some data.
func Create(path string, flags proto.CreateMode) *proto.CreateRequest {
	return &proto.CreateRequest{Path: path, Data: []byte("data"), ACL: OpenACL, Flags: flags}
}

// Read returns the body of exists, getData or getChildren.
func Read(path string, watch bool) *proto.PathWatchRequest {
	return &proto.PathWatchRequest{Path: path, Watch: watch}
}

// Set returns the body of a setData request for any version.
func Set(path string, data []byte) *proto.SetDataRequest {
	return &proto.SetDataRequest{Path: path, Data: data, Version: -1}
}

// OnlyFor returns an ACL for the digest identity of the connection that uses it.
func OnlyFor(perms int32) []proto.ACL {
	return []proto.ACL{{Perms: perms, ID: proto.ID{Scheme: "auth"}}}
}
