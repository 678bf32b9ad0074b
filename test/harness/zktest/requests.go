package zktest

import (
	"zebu/proto"
	"zebu/test/harness/peertest"
)

// Body is the body of a request.
type Body = peertest.Record

// Request returns a frame without its length. body may be nil.
func Request(xid int32, op proto.OpCode, body Body) []byte {
	return peertest.EncodeRequest(xid, op, body)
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
var OpenACL = peertest.OpenACL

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
