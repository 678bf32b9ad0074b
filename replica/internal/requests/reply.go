package requests

import (
	"zebu/proto"
	"zebu/znode"
)

// BeginFrame appends four bytes for the length that precedes a message. [EndFrame] fills them in.
func BeginFrame(b []byte) []byte { return append(b, 0, 0, 0, 0) }

// EndFrame fills in the length of the message whose frame begins at start.
func EndFrame(b []byte, start int) { proto.PutInt32(b[start:], int32(len(b)-start-4)) }

// AppendReplyHeader begins a frame and appends a reply header. The caller appends the body, if any,
// and calls [EndFrame].
func AppendReplyHeader(b []byte, xid int32, z proto.Zxid, code proto.ErrCode) []byte {
	hdr := proto.ReplyHeader{Xid: xid, Zxid: z, Err: code}
	return hdr.Append(BeginFrame(b))
}

// AppendEvent appends the whole frame of a watch event.
func AppendEvent(b []byte, t proto.EventType, path string, z proto.Zxid) []byte {
	start := len(b)
	b = AppendReplyHeader(b, proto.XidWatcherEvent, z, proto.OK)
	ev := proto.WatcherEvent{Type: t, State: proto.StateSyncConnected, Path: path}
	b = ev.Append(b)
	EndFrame(b, start)
	return b
}

// AppendMultiEnd appends the header that ends the operations or results of a multi.
func AppendMultiEnd(b []byte) []byte {
	end := proto.MultiHeader{Op: proto.OpError, Done: true, Err: -1}
	return end.Append(b)
}

// WriteError returns the error code for the header of the reply to a write or a sync. res is the
// result of the write's transaction. A multi whose operation has failed gets OK, because the
// reply's body reports that error.
func WriteError(op proto.OpCode, res *znode.Result) proto.ErrCode {
	switch {
	case op == proto.OpSync:
		return proto.OK
	case op != proto.OpMulti || res.Type == proto.OpError:
		return res.Err
	case IsRefusedAsMoved(res):
		return proto.ErrSessionMoved
	}
	return proto.OK
}

// AppendWriteBody appends the body of the reply to a write. keeper says that the client may use
// the writes of Keeper's dialect.
func AppendWriteBody(b []byte, op proto.OpCode, res *znode.Result, keeper bool) []byte {
	switch op {
	case proto.OpCreate:
		return proto.AppendStr(b, res.Path)
	case proto.OpCreate2, proto.OpCreateContainer, proto.OpCreateTTL:
		return res.Stat.Append(proto.AppendStr(b, res.Path))
	case proto.OpSetData, proto.OpSetACL:
		return res.Stat.Append(b)
	case proto.OpReconfig:
		return res.Stat.Append(proto.AppendBuf(b, res.Config))
	case proto.OpMulti, proto.OpCreateIfNotExists:
		if keeper {
			return appendKeeperReply(b, op, res.Ops)
		}
		for i := range res.Ops {
			b = appendOpResult(b, &res.Ops[i])
		}
		return AppendMultiEnd(b)
	}
	return b
}

// appendOpResult appends the result of one operation of a multi (docs/protocol/client.md#multi).
func appendOpResult(b []byte, op *znode.OpResult) []byte {
	hdr := proto.MultiHeader{Op: op.Type, Err: op.Err}
	switch op.Type {
	case proto.OpCreateContainer, proto.OpCreateTTL:
		hdr.Op = proto.OpCreate2
	}
	b = hdr.Append(b)
	switch op.Type {
	case proto.OpCreate:
		return proto.AppendStr(b, op.Path)
	case proto.OpCreate2, proto.OpCreateContainer, proto.OpCreateTTL:
		return op.Stat.Append(proto.AppendStr(b, op.Path))
	case proto.OpSetData:
		return op.Stat.Append(b)
	case proto.OpError:
		return proto.AppendInt32(b, int32(op.Err))
	}
	return b
}

// appendKeeperReply appends the reply body for a Keeper client's request op, which was planned as a
// multi transaction with these results.
func appendKeeperReply(b []byte, op proto.OpCode, results []znode.OpResult) []byte {
	for len(results) > 0 {
		keeperOp, group, rest := znode.KeeperGroup(results)
		results = rest
		if keeperOp == 0 {
			b = appendOpResult(b, &group[0])
			continue
		}
		if op == proto.OpMulti {
			hdr := proto.MultiHeader{Op: keeperOp}
			b = hdr.Append(b)
		}
		if keeperOp == proto.OpCreateIfNotExists && len(group) > 0 {
			b = proto.AppendStr(b, group[0].Path)
		}
	}
	if op == proto.OpMulti {
		b = AppendMultiEnd(b)
	}
	return b
}

// AppendRefusal appends the reply that rejects req with the error req.Refuse. The caller then calls
// [EndFrame].
//
// A multi that exceeds a rate limit is answered as if its first operation had failed, because the C
// client aborts if the reply to a multi has no results. Other rejections are answered as in
// ZooKeeper.
func AppendRefusal(dst []byte, req *Request, z proto.Zxid) []byte {
	n := -1
	if req.Op == proto.OpMulti && req.Refuse == proto.ErrAPIError {
		n = znode.CountOperations(req.Body)
	}
	if n < 0 {
		return AppendReplyHeader(dst, req.Xid, z, req.Refuse)
	}
	dst = AppendReplyHeader(dst, req.Xid, z, proto.OK)
	result := znode.OpResult{Type: proto.OpError, Err: req.Refuse}
	for range n {
		dst = appendOpResult(dst, &result)
		result.Err = proto.ErrRuntimeInconsistency
	}
	return AppendMultiEnd(dst)
}
