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

// handOver transfers the leadership as etcd does before it exits. etcd picks the peer that has been
// connected longest, which is a random one here. It checks the result once per tick, until its
// request timeout.
func (n *raftNode) handOver(exit func()) {
	peers := slices.DeleteFunc(ints(n.voters), func(id int) bool {
		return id == n.s.id || !n.s.w.servers[id-1].up || !n.s.w.reaches(n.s.id, id)
	})
	if n.state != raft.StateLeader || len(peers) == 0 {
		exit()
		return
	}
	successor := uint64(peers[n.s.Rand().IntN(len(peers))])
	n.rn.TransferLeader(successor)
	n.handleReady()
	timeout := 5*Second + 2*n.s.Settings().Timeout
	n.s.poll(n.tick, timeout, func() bool { return n.lead == successor }, exit)
}
