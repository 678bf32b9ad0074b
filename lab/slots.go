package lab

import "slices"

// slotNode is the common part of the adapters of Paxos and PBFT. Both agree on each position of the
// log, a slot, separately. Servers may commit the same slot in different ballots or views.
type slotNode struct {
	s       *Server
	log     *slotLog
	applied []LogEntry
}

// slotLog has the proposals on a server's disk, for the checks and for [State].
type slotLog struct {
	proposals map[int64][]LogEntry // by slot, oldest first
	last      int64
}

// slotDisk is the content of a disk. R is the type of the protocol's records.
type slotDisk[R any] struct {
	records []R
	log     slotLog
}

func slotDiskOf[R any](s *Server) *slotDisk[R] {
	if s.Stored == nil {
		s.Stored = &slotDisk[R]{log: slotLog{proposals: map[int64][]LogEntry{}}}
	}
	return s.Stored.(*slotDisk[R])
}

// Both protocols repeat lost messages, and have fixed members.

func (*slotNode) PeerUp(int)   {}
func (*slotNode) PeerDown(int) {}
func (*slotNode) PeerLost(int) {}
func (*slotNode) Change([]int) {}

// startTicks calls tick once in each heartbeat interval. Each server has its own random offset.
func (n *slotNode) startTicks(tick func()) {
	interval := n.s.Settings().Heartbeat
	var next func()
	next = func() {
		n.s.At(n.s.Clock()+interval, next)
		tick()
	}
	n.s.At(n.s.Clock()+Micros(n.s.Rand().Int64N(int64(interval)))+1, next)
}

// writeOf returns cmd, or 0 if it is a read that goes through the log.
func (n *slotNode) writeOf(cmd int) int {
	if c := n.s.w.writes.command(cmd); c != nil && c.Op != "write" {
		return 0
	}
	return cmd
}

// logged reports that a proposal is on disk.
func (n *slotNode) logged(cmd int, epoch, slot int64) {
	e := LogEntry{Epoch: epoch, Index: slot, Command: n.writeOf(cmd), Durable: true}
	n.log.proposals[slot] = append(n.log.proposals[slot], e)
	n.log.last = max(n.log.last, slot)
	n.s.Logged(e.Command, epoch, slot)
}

// apply applies the next slot. Other proposals for this slot count as removed.
func (n *slotNode) apply(cmd int, epoch int64) {
	cmd = n.writeOf(cmd)
	position := len(n.applied)
	slot := int64(position + 1)
	if history := n.s.w.history; position < len(history) {
		epoch = history[position].epoch // only the command must be the same on all servers
	}
	n.s.RecordCommit(position, cmd, epoch, slot)
	for _, e := range n.log.proposals[slot] {
		if e.Command != cmd {
			n.s.Removed(e.Command, e.Epoch, slot, "another command was committed in its place")
		}
	}
	delete(n.log.proposals, slot)
	n.applied = append(n.applied, LogEntry{epoch, slot, cmd, true, true})
}

// State returns a description of the server.
func (n *slotNode) State() State {
	s := n.s
	st := State{
		Role:      s.role,
		Leader:    s.leader,
		Serving:   s.serving,
		Epoch:     s.epoch,
		Accepted:  s.epoch,
		Round:     s.epoch,
		Committed: -1,
		Applied:   len(n.applied),
		Voters:    s.InitialVoters(),
	}
	if k := len(n.applied); k > 0 {
		st.Committed, st.CommitIn = int64(k), n.applied[k-1].Epoch
	}
	log := slices.Clip(n.applied)
	for slot := int64(len(log)) + 1; slot <= n.log.last; slot++ {
		if p := n.log.proposals[slot]; len(p) > 0 {
			log = append(log, p[len(p)-1])
		}
	}
	st.Skipped = max(0, len(log)-maxStateEntries)
	st.Log = log[st.Skipped:]
	return st
}

// spareNode is a server that is not a member of a protocol with fixed members.
type spareNode struct{ slotNode }

func newSpareNode(s *Server) Node { return &spareNode{slotNode{s: s, log: &slotLog{}}} }

func (n *spareNode) Start()                      { n.s.RecordRole("spare", 0, 0, "") }
func (n *spareNode) Recv(int, *Message)          {}
func (n *spareNode) Write(c *Command)            { n.s.Refuse(c, 0) }
func (n *spareNode) Read(c *Command, _ Strategy) { n.s.Refuse(c, 0) }
