package gateway

import (
	"zebu/internal/monitor/status"
	"zebu/proto"
)

// raftIndex returns the committed index, which is also the applied one. Tools take differences of
// indexes as lag. So the start of an epoch counts as an entry on all members, like the empty entry
// of a new leader in Raft.
func raftIndex(node *status.Etcd) uint64 {
	lacksState := node.Applied == 0 && !node.Serving
	if node.Config == nil || lacksState {
		return uint64(node.Applied)
	}
	return uint64(max(node.Applied, proto.MakeZxid(node.Epoch, 0)))
}
