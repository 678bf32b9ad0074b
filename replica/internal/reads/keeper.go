package reads

import (
	"encoding/binary"
	"strconv"

	"zebu/proto"
)

// A connection speaks ClickHouse Keeper's dialect after it has read /keeper/feature_flags
// (docs/protocol/keeper.md). This file has the nodes below /keeper.

// keeperFlags returns the flags that this server announces now.
func (r *Reader) keeperFlags() proto.KeeperFlags {
	flags := proto.AllKeeperFlags
	if !r.KeeperWrites {
		flags &^= proto.KeeperWriteFlags
	}
	if !r.Options.ExtendedTypes {
		flags &^= proto.FlagCreateTTL
	}
	return flags
}

// KeeperPathTaken reports whether Keeper's dialect is configured but cannot be offered, because a
// user has created /keeper.
func (r *Reader) KeeperPathTaken() bool {
	return r.Options.Keeper && r.State.Tree.Lookup(proto.KeeperPath) != nil
}

// readKeeperNode handles a read of a path that is not in the tree. It returns false unless that is
// one of the nodes below /keeper and c may see it. Reading the flags turns the dialect on. The
// flags of a connection never change, so these nodes need no watches.
func (r *Reader) readKeeperNode(c *Client, op proto.OpCode, path string, dst []byte) ([]byte, bool) {
	if op == proto.OpGetData && path == proto.KeeperFlagsPath && *c.Keeper == 0 {
		if r.Options.Keeper && !r.KeeperPathTaken() {
			*c.Keeper = r.keeperFlags()
		}
	}
	if *c.Keeper == 0 || (op != proto.OpGetData && op != proto.OpExists) {
		return dst, false
	}
	var data []byte
	switch path {
	case proto.KeeperFlagsPath:
		data = binary.BigEndian.AppendUint16(nil, uint16(*c.Keeper))
	case proto.KeeperPath + "/api_version":
		data = []byte("2") // filteredList and multiRead
	case proto.KeeperPath + "/max_request_size":
		data = strconv.AppendInt(nil, int64(r.Options.MaxBuffer), 10)
	default:
		return dst, false
	}
	if op == proto.OpGetData {
		dst = proto.AppendBuf(dst, data)
	}
	st := proto.Stat{DataLength: int32(len(data))}
	return st.Append(dst), true
}

// RefusesHandshake reports whether a ClickHouse client requests compression, 64-bit xids or
// tracing. The other fields of such a request cannot be decoded. The client reports its setting
// when it gets an answer with the version 0.
func (r *Reader) RefusesHandshake(req *proto.ConnectRequest) bool {
	const compression, tracing = 10, 12
	version := req.ProtocolVersion
	return r.Options.Keeper && version >= compression && version <= tracing
}
