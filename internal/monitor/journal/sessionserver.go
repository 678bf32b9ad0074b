package journal

import (
	"math"
	"slices"

	"zebu/proto"
	"zebu/quorum"
)

// SessionServer returns the server that has made a session id, which has only the lowest byte of
// the server's id. members are the servers that are known, and may lack some. The result is false
// if the byte does not identify one.
func SessionServer(id proto.SessionID, members quorum.Set) (proto.ServerID, bool) {
	low := proto.ServerID(uint64(id) >> 56)
	fitting := slices.DeleteFunc(slices.Clone(members.IDs()), func(m proto.ServerID) bool {
		return m&math.MaxUint8 != low
	})
	if len(fitting) > 0 {
		return fitting[0], len(fitting) == 1
	}
	isLarge := func(m proto.ServerID) bool { return m > math.MaxUint8 }
	return low, !slices.ContainsFunc(members.IDs(), isLarge)
}
