package reads

import (
	"encoding/binary"
	"strconv"

	"zebu/proto"
)

// A connection uses ClickHouse Keeper's dialect once it has read /keeper/feature_flags
// (docs/protocol/keeper.md). This file serves the virtual nodes below /keeper.

// keeperFlags returns the features of Keeper's dialect that this server currently offers to
// clients.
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

// readKeeperNode serves a read of a virtual node below /keeper. It returns false for any other
// path, or if c may not see the node. Reading the flags enables the dialect for c. A connection's
// flags never change, so these nodes need no watches.
func (r *Reader) readKeeperNode(
	c *Client, op proto.OpCode, path string, dst []byte,
) ([]byte, bool) {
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
		data = []byte("2") // version 2 has filteredList and multiRead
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

// RefusesHandshake reports whether the server must refuse req, because it is from a ClickHouse
// client that asks for compression, 64-bit xids or tracing (protocol versions 10 to 12). zebu
// supports none of them, and cannot decode the rest of such a request. A response with version 0
// makes the client report which of its settings is the cause.
func (r *Reader) RefusesHandshake(req *proto.ConnectRequest) bool {
	const compression, tracing = 10, 12
	version := req.ProtocolVersion
	return r.Options.Keeper && version >= compression && version <= tracing
}
