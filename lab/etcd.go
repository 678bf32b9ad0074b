package lab

import (
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// saveFirst orders the messages of a Ready as etcd's server does. It takes no further Ready while
// it writes its log, so a slow disk also delays heartbeats. Only a leader sends before the write.
func (n *raftNode) saveFirst(messages []raftpb.Message) (now []raftpb.Message) {
	isWrite := func(m raftpb.Message) bool { return m.To == raft.LocalAppendThread }
	at := slices.IndexFunc(messages, isWrite)
	n.saving = at >= 0
	if !n.saving || n.state == raft.StateLeader {
		return messages
	}
	write := messages[at]
	for _, m := range messages {
		if m.To == raft.LocalApplyThread {
			now = append(now, m)
		} else if !isWrite(m) {
			write.Responses = append(write.Responses, m)
		}
	}
	return append(now, write)
}

// PeerUp shortens etcd's first election timeout once it has two peers, as its flag
// --initial-election-tick-advance does. Raft itself needs nothing: it sends lost messages again.
func (n *raftNode) PeerUp(int) {
	n.peersUp++
	if n.etcd && n.peersUp == 2 && n.lead == 0 {
		n.elapsed += n.electionTick - 2
	}
}
