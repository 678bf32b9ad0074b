package lab

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// apply applies committed entries.
func (n *raftNode) apply(entries []raftpb.Entry) {
	for i := range entries {
		e := &entries[i]
		if e.Index <= n.applied {
			continue
		}
		n.applied, n.backendDirty = e.Index, true
		position := int(e.Index - firstIndex - 1)
		cmd := raftCommand(e)
		n.s.RecordCommit(position, cmd, int64(e.Term), int64(e.Index)-firstIndex)
		if cmd != 0 {
			n.answer(cmd, position)
		}
		if bytes.Equal(e.Data, n.attributes) {
			n.attributes = nil
		}
		n.applyConfChange(e)
	}
	if len(entries) > 0 {
		last := &entries[len(entries)-1]
		n.s.Applied(int64(last.Term), int64(last.Index)-firstIndex)
	}
	n.maybeSnapshot()
}

// applyConfChange applies an entry if it changes the membership.
func (n *raftNode) applyConfChange(e *raftpb.Entry) {
	if e.Type != raftpb.EntryConfChangeV2 {
		return
	}
	var cc raftpb.ConfChangeV2
	if cc.Unmarshal(e.Data) != nil {
		return
	}
	cs := n.rn.ApplyConfChange(cc)
	n.setVoters(cs)
	// The snapshot that a new server receives must contain a configuration with this server.
	_, _ = n.storage.CreateSnapshot(e.Index, cs, nil)
	if voters := n.changing; voters != nil {
		n.s.after(0, func() { n.changeNextMember(voters) })
	}
}

func (n *raftNode) setVoters(cs *raftpb.ConfState) {
	n.voters = cs.Voters
	n.s.RecordVoters(ints(cs.Voters))
}

func ints(ids []uint64) []int {
	var out []int
	for _, id := range ids {
		out = append(out, int(id))
	}
	return out
}

func (n *raftNode) answer(cmd, position int) {
	if at := slices.IndexFunc(n.writes, func(c *Command) bool { return c.ID == cmd }); at >= 0 {
		n.s.Answer(n.writes[at], position)
		n.writes = slices.Delete(n.writes, at, at+1)
	}
}

// applySnapshot continues from a snapshot of the leader.
func (n *raftNode) applySnapshot(snap *raftpb.Snapshot) {
	if snap.Metadata.Index > n.applied {
		n.applied = snap.Metadata.Index
		n.setVoters(&snap.Metadata.ConfState)
	}
}

// maybeSnapshot creates a snapshot and compacts the log when enough entries have been applied.
func (n *raftNode) maybeSnapshot() {
	sc := n.s.Settings()
	snap, _ := n.storage.Snapshot()
	saved, _ := n.storage.LastIndex()
	if n.applied < snap.Metadata.Index+uint64(sc.Snapshot) || n.applied > saved {
		return
	}
	cs := n.rn.Status().Config
	state := raftpb.ConfState{Voters: sortedIDs(cs.Voters.IDs())}
	if len(cs.Voters[1]) > 0 { // a change is in progress
		return
	}
	_, _ = n.storage.CreateSnapshot(n.applied, &state, nil)
	// A restart fails if the stored commit index is smaller than the first index of the log. The
	// write of the newer commit index may not be finished yet.
	if hs, _, _ := n.storage.InitialState(); hs.Commit < n.applied {
		hs.Commit = n.applied
		_ = n.storage.SetHardState(hs)
	}
	first := n.applied - min(n.applied, uint64(sc.Retain))
	if n.etcd { // the library still needs what applyUnsaved has applied before it
		first = min(first, n.rn.BasicStatus().Applied)
	}
	_ = n.storage.Compact(first)
}

func sortedIDs(ids map[uint64]struct{}) []uint64 {
	var out []uint64
	for id := range ids {
		out = append(out, id)
	}
	slices.Sort(out)
	return out
}

// Write proposes a client's command. On a follower, the library forwards it to the leader.
func (n *raftNode) Write(c *Command) {
	switch {
	case !n.acceptsClients():
		n.s.refuseConnection(c, 0)
	case n.etcd:
		isWanted := n.limitWait(c)
		n.queueProposal(func() {
			if isWanted() {
				n.propose(c)
			}
		})
	case n.lead != 0:
		n.propose(c)
	default:
		n.s.Refuse(c, 0)
	}
}

func (n *raftNode) propose(c *Command) {
	if !slices.Contains(n.writes, c) {
		n.writes = append(n.writes, c)
	}
	if n.rn.Propose(c.payload) != nil {
		n.s.Refuse(c, n.leaderHint())
	}
	n.handleReady()
}

// leaderHint returns the server that a client should try instead, or 0.
func (n *raftNode) leaderHint() int {
	if int(n.lead) == n.s.ID() {
		return 0
	}
	return int(n.lead)
}

// Read answers a local read at once. For the other strategies, the leader must confirm first.
func (n *raftNode) Read(c *Command, how Strategy) {
	if !n.acceptsClients() {
		n.s.refuseConnection(c, 0)
		return
	}
	if n.etcd && how == ReadLeader {
		how = ReadQuorum // etcd has no lease reads
	}
	switch how {
	case ReadLocal:
		n.answerRead(c)
	case ReadLeader:
		// This does the same as ReadOnlyLeaseBased: a leader answers if it has committed an entry
		// of its term. With CheckQuorum, a leader without a quorum steps down after the election
		// timeout, by its own clock. Without CheckQuorum, it may never do so.
		if n.state != raft.StateLeader || !n.serving {
			n.s.Refuse(c, n.leaderHint())
			return
		}
		n.reads = append(n.reads, raftRead{c: c, index: n.committed})
		n.handleReady()
	default:
		if n.etcd { // see startReadRound
			n.limitWait(c)
			n.reads = append(n.reads, raftRead{c: c})
			n.handleReady()
			return
		}
		if n.lead == 0 {
			n.s.Refuse(c, 0)
			return
		}
		// The leader drops a request with the context of a pending one, even of another server.
		ticket := uint64(c.ID)
		n.reads = append(n.reads, raftRead{c: c, ticket: ticket})
		n.readIndex(ticket)
	}
}

func (n *raftNode) readIndex(ticket uint64) {
	n.rn.ReadIndex(binary.BigEndian.AppendUint64(nil, ticket))
	n.handleReady()
}

func (n *raftNode) handleReadState(rs raft.ReadState) {
	ticket := ticketOf(rs.RequestCtx)
	for i := range n.reads {
		if n.reads[i].ticket == ticket && ticket != 0 {
			n.reads[i].index = rs.Index
		}
	}
}

// answerReads answers reads whose index has been applied. If the library drops a read, its client
// gives up after a timeout.
func (n *raftNode) answerReads() {
	n.reads = slices.DeleteFunc(n.reads, func(r raftRead) bool {
		switch {
		case r.c.Done != 0:
			return true
		case r.index == 0 || r.index > n.applied:
			return false
		}
		n.answerRead(r.c)
		return true
	})
}

func (n *raftNode) answerRead(c *Command) {
	n.useBackend(func() { n.s.AnswerRead(c, int(n.applied)-firstIndex) })
}

// Change proposes a new set of voters.
func (n *raftNode) Change(voters []int) {
	if n.etcd {
		n.changeMembers(voters)
		return
	}
	n.proposeChanges(n.changesTo(voters))
}

// changesTo returns the additions, and then the removals, that lead to a set of voters.
func (n *raftNode) changesTo(voters []int) (changes []raftpb.ConfChangeSingle) {
	for _, id := range voters {
		if !slices.Contains(n.voters, uint64(id)) {
			changes = append(changes, raftpb.ConfChangeSingle{
				Type:   raftpb.ConfChangeAddNode,
				NodeID: uint64(id),
			})
		}
	}
	for _, id := range n.voters {
		if !slices.Contains(voters, int(id)) {
			changes = append(changes, raftpb.ConfChangeSingle{
				Type:   raftpb.ConfChangeRemoveNode,
				NodeID: id,
			})
		}
	}
	return changes
}

func (n *raftNode) proposeChanges(changes []raftpb.ConfChangeSingle) {
	_ = n.rn.ProposeConfChange(raftpb.ConfChangeV2{Changes: changes}) // dropped if one is pending
	n.handleReady()
}

// State returns a description of the server.
func (n *raftNode) State() State {
	st := State{
		Role:      n.s.role,
		Leader:    int(n.lead),
		Serving:   n.serving,
		Epoch:     int64(n.term),
		Accepted:  int64(n.term),
		Vote:      int(n.vote),
		Round:     int64(n.term),
		Committed: int64(n.committed) - firstIndex,
		Applied:   max(0, int(n.applied)-firstIndex),
		Voters:    ints(n.voters),
	}
	if t, err := n.storage.Term(n.committed); err == nil {
		st.CommitIn = int64(t)
	}
	end, _ := n.storage.LastIndex()
	first, _ := n.storage.FirstIndex()
	from := max(first, end+1-min(end+1, maxStateEntries), firstIndex+1)
	st.Skipped = max(0, int(from)-firstIndex-1)
	if from > end {
		return st
	}
	entries, _ := n.storage.Entries(from, end+1, 1<<40)
	for i := range entries {
		e := &entries[i]
		st.Log = append(st.Log, LogEntry{
			Epoch:     int64(e.Term),
			Index:     int64(e.Index) - firstIndex,
			Command:   raftCommand(e),
			Durable:   true,
			Committed: e.Index <= n.committed,
		})
	}
	return st
}

type discardLogger struct{}

func (discardLogger) Debug(...any)            {}
func (discardLogger) Debugf(string, ...any)   {}
func (discardLogger) Error(...any)            {}
func (discardLogger) Errorf(string, ...any)   {}
func (discardLogger) Info(...any)             {}
func (discardLogger) Infof(string, ...any)    {}
func (discardLogger) Warning(...any)          {}
func (discardLogger) Warningf(string, ...any) {}
func (discardLogger) Fatal(...any)            {}
func (discardLogger) Fatalf(string, ...any)   {}

// Panic and Panicf report errors in the library or in the adapter. The library expects them not to
// return.
func (discardLogger) Panic(v ...any)                 { panic(v) }
func (discardLogger) Panicf(format string, v ...any) { panic(fmt.Sprintf(format, v...)) }
