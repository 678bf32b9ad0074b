package lab

import (
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// Constants of etcd's server.
const (
	readIndexRetry  = 500 * Millisecond // readIndexRetryTime
	backendInterval = 100 * Millisecond // --backend-batch-interval
)

// etcdServer is the state that etcd's server adds to the library.
type etcdServer struct {
	saving      bool   // the loop waits for the disk
	savingSince Micros // in the simulation's time
	tickDue     bool
	peersUp     int      // connections since the start
	proposals   []func() // see queueProposal
	attributes  []byte   // the entry that this process waits for; see publish

	backendDirty, backendLocked bool // see commitBackend
	backendUsers                []func()

	connections map[int]connection  // see watchPeers
	changing    []int               // the voters that a step asks for, until they are reached
	refuse      func(reason string) // reports on that step
}

// publish proposes the attributes of a member that has started during the scenario, until it has
// applied them (publishV3). It serves no client before, so it has caught up by then.
func (n *raftNode) publish() {
	if n.attributes != nil {
		n.s.At(n.s.Clock()+n.requestTimeout(), n.publish)
		n.queueProposal(func() {
			_ = n.rn.Propose(n.attributes) // repeated if it is dropped
			n.handleReady()
		})
	}
}

// acceptsClients is false until etcd has published its attributes, and after its removal.
func (n *raftNode) acceptsClients() bool {
	return !n.etcd || (n.attributes == nil && slices.Contains(n.voters, uint64(n.s.id)))
}

// commitBackend commits the applied entries to bbolt, one backendInterval after the last commit.
// That takes two fsyncs, beside those of the log, and holds the locks for applying and for reading.
func (n *raftNode) commitBackend() {
	fsync := func(next func()) {
		n.s.w.stats.countFsync()
		n.s.after(n.s.fsyncTime(0), next)
	}
	unlock := func() {
		users := n.backendUsers
		n.backendLocked, n.backendUsers = false, nil
		for _, use := range users {
			use()
		}
		n.handleReady()
		n.commitBackend()
	}
	n.s.At(n.s.Clock()+backendInterval, func() {
		if !n.backendDirty {
			n.commitBackend()
			return
		}
		n.backendDirty, n.backendLocked = false, true
		fsync(func() { fsync(unlock) })
	})
}

// useBackend calls use as soon as bbolt is not locked.
func (n *raftNode) useBackend(use func()) {
	if n.backendLocked {
		n.backendUsers = append(n.backendUsers, use)
		return
	}
	use()
}

// requestTimeout is ServerConfig.ReqTimeout.
func (n *raftNode) requestTimeout() Micros { return 5*Second + 2*n.s.Settings().Timeout }

// limitWait fails a request after etcd's own timeout, if its client waits that long. The result
// reports whether the request is still open.
func (n *raftNode) limitWait(c *Command) (isOpen func() bool) {
	attempt, expired := c.Tries, false
	isOpen = func() bool { return c.Done == 0 && c.Tries == attempt && !expired }
	n.s.At(n.s.Clock()+n.requestTimeout(), func() {
		if isOpen() {
			expired = true
			n.s.Refuse(c, 0)
		}
	})
	return isOpen
}

// queueProposal delays a client's or follower's proposal until there is a leader, as the library's
// Node does. The queue is separate, so other messages that are already waiting come first.
func (n *raftNode) queueProposal(step func()) {
	n.proposals = append(n.proposals, step)
	n.s.after(0, n.stepProposals)
}

func (n *raftNode) stepProposals() {
	for n.lead != 0 && len(n.proposals) > 0 {
		step := n.proposals[0]
		n.proposals = n.proposals[1:]
		step()
	}
}

// resumeRequests passes the queued proposals and the unconfirmed reads to a new leader. As in etcd,
// a write that went to an earlier leader is not sent again.
func (n *raftNode) resumeRequests() {
	n.stepProposals()
	if len(n.reads) > 0 && n.reads[0].index == 0 {
		n.readIndex(n.reads[0].ticket)
	}
}

// startReadRound gives all waiting reads one ReadIndex once the earlier reads have ended, as
// LinearizableReadLoop does.
func (n *raftNode) startReadRound() {
	if len(n.reads) == 0 || n.reads[0].ticket != 0 {
		return
	}
	ticket := uint64(n.reads[0].c.ID)
	for i := range n.reads {
		n.reads[i].ticket = ticket
	}
	var ask func()
	ask = func() {
		if len(n.reads) > 0 && n.reads[0].ticket == ticket && n.reads[0].index == 0 {
			n.s.At(n.s.Clock()+readIndexRetry, ask)
			n.readIndex(ticket)
		}
	}
	ask()
}

// saveFirst orders the messages of a Ready as etcd's server does. It takes no further Ready while
// it writes its log, so a slow disk also delays heartbeats. Only a leader sends before the write.
func (n *raftNode) saveFirst(messages []raftpb.Message) (now []raftpb.Message) {
	isWrite := func(m raftpb.Message) bool { return m.To == raft.LocalAppendThread }
	at := slices.IndexFunc(messages, isWrite)
	n.saving, n.savingSince = at >= 0, n.s.w.now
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

// applyUnsaved applies new entries that are committed already. etcd does that while it writes them,
// but the library's asynchronous mode would wait.
func (n *raftNode) applyUnsaved(entries []raftpb.Entry) {
	end := 0
	for end < len(entries) && entries[end].Index <= n.committed &&
		entries[end].Type == raftpb.EntryNormal {
		end++
	}
	n.useBackend(func() {
		if end > 0 && entries[0].Index == n.applied+1 {
			n.apply(entries[:end])
		}
	})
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
	n.s.poll(n.tick, n.requestTimeout(), func() bool { return n.lead == successor }, exit)
}
