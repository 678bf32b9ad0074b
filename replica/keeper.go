package replica

// A connection speaks ClickHouse Keeper's dialect after it has read /keeper/feature_flags
// (docs/protocol/keeper.md). This file has the nodes below /keeper, and the way of Keeper's writes
// to the leader and back. The reads are in keeperread.go, and keepervoters.go decides whether the
// writes are offered.

import (
	"encoding/binary"
	"slices"
	"strconv"

	"zebu/proto"
	"zebu/znode"
)

// keeperFlags returns the flags that this server announces now.
func (r *Replica) keeperFlags() proto.KeeperFlags {
	flags := proto.AllKeeperFlags
	if !r.standalone && !r.keeperWrites {
		flags &^= proto.KeeperWriteFlags
	}
	if !r.opt.Znode.ExtendedTypes {
		flags &^= proto.FlagCreateTTL
	}
	return flags
}

func (c *Conn) hasKeeperWrites() bool { return c.keeper&proto.KeeperWriteFlags != 0 }

// KeeperPathTaken reports whether Keeper's dialect is configured but cannot be offered, because a
// user has created /keeper.
func (r *Replica) KeeperPathTaken() bool {
	return r.opt.Znode.Keeper && r.tree.Lookup(proto.KeeperPath) != nil
}

// readKeeperNode handles a read of a path that is not in the tree. It returns false unless that is
// one of the nodes below /keeper and c may see it. Reading the flags turns the dialect on. The
// flags of a connection never change, so these nodes need no watches.
func (r *Replica) readKeeperNode(c *Conn, op proto.OpCode, path string, dst []byte) ([]byte, bool) {
	if op == proto.OpGetData && path == proto.KeeperFlagsPath && c.keeper == 0 {
		if r.opt.Znode.Keeper && !r.KeeperPathTaken() {
			c.keeper = r.keeperFlags()
		}
	}
	if c.keeper == 0 || (op != proto.OpGetData && op != proto.OpExists) {
		return dst, false
	}
	var data []byte
	switch path {
	case proto.KeeperFlagsPath:
		data = binary.BigEndian.AppendUint16(nil, uint16(c.keeper))
	case proto.KeeperPath + "/api_version":
		data = []byte("2") // filteredList and multiRead
	case proto.KeeperPath + "/max_request_size":
		data = strconv.AppendInt(nil, int64(r.opt.Znode.MaxBuffer), 10)
	default:
		return dst, false
	}
	if op == proto.OpGetData {
		dst = proto.AppendBuf(dst, data)
	}
	st := proto.Stat{DataLength: int32(len(data))}
	return st.Append(dst), true
}

// refusesHandshake reports whether a ClickHouse client requests compression, 64-bit xids or
// tracing. The other fields of such a request cannot be decoded. The client reports its setting
// when it gets an answer with the version 0.
func (r *Replica) refusesHandshake(req *proto.ConnectRequest) bool {
	const compression, tracing = 10, 12
	version := req.ProtocolVersion
	return r.opt.Znode.Keeper && version >= compression && version <= tracing
}

// submitKeeper prepares a request that may contain Keeper's writes. It returns false if the request
// must then be handled like any other.
func (r *Replica) submitKeeper(c *Conn, req *Request) bool {
	isWrite := req.Op.IsKeeperWrite()
	switch {
	case isWrite && !c.hasKeeperWrites():
		req.Refuse = proto.OK
		r.enqueue(c, req) // Read answers it like every unknown operation
		return true
	case c.hasKeeperWrites() && (isWrite || req.Op == proto.OpMulti):
		req.IDs = append(slices.Clip(req.IDs), znode.KeeperID)
	}
	return false
}

// appendKeeperReply appends the body of the reply to a request op, which has become a multi
// transaction with these results.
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
		b = appendMultiEnd(b)
	}
	return b
}

func appendMultiEnd(b []byte) []byte {
	end := proto.MultiHeader{Op: proto.OpError, Done: true, Err: -1}
	return end.Append(b)
}
