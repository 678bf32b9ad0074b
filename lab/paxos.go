package lab

import (
	"fmt"
	"slices"

	"zebu/lab/internal/paxos"
)

// paxosProtocol runs package paxos.
type paxosProtocol struct{}

func (paxosProtocol) Name() string { return Paxos }

func (paxosProtocol) Reads(s Strategy) string {
	switch s {
	case ReadLeader:
		return "leader-local"
	case ReadQuorum:
		return "ordered"
	}
	return "local"
}

func (paxosProtocol) Linearizable(s Strategy) bool { return s == ReadQuorum }

func (paxosProtocol) Boot(s *Server) Node {
	if s.ID() > len(s.InitialVoters()) {
		return newSpareNode(s)
	}
	d := slotDiskOf[paxos.Record](s)
	return &paxosNode{
		slotNode: slotNode{s: s, log: &d.log},
		disk:     d,
		waiting:  map[int]*Command{},
		core:     paxos.New(s.ID(), len(s.InitialVoters()), d.records),
	}
}

func (paxosProtocol) corrupt(body any, replace func(int) int) any {
	m := body.(paxos.Message)
	m.Values = slices.Clone(m.Values)
	for i, v := range m.Values {
		m.Values[i].Command = paxos.Command(replace(int(v.Command)))
	}
	return m
}

// paxosNode is the process of a server.
type paxosNode struct {
	slotNode
	disk    *slotDisk[paxos.Record]
	core    *paxos.Server
	timeout int              // ticks without a leader after which the server starts phase 1
	waiting map[int]*Command // commands of this server's clients
}

// Start starts the election timer.
func (n *paxosNode) Start() {
	n.resetTimeout()
	n.startTicks(func() {
		n.core.Tick()
		if n.core.Status().Elapsed >= n.timeout && n.s.mayCampaign() {
			n.core.Campaign()
			n.s.RecordElection(int64(n.core.Status().Ballot))
		}
		n.handleReady()
	})
	n.handleReady()
}

// resetTimeout chooses a random timeout from the same range as for Raft.
func (n *paxosNode) resetTimeout() {
	ticks := int(n.s.Settings().Timeout / n.s.Settings().Heartbeat)
	n.timeout = ticks + n.s.Rand().IntN(ticks)
}

// Recv handles a message from another server.
func (n *paxosNode) Recv(from int, m *Message) {
	msg := m.Body.(paxos.Message)
	if msg.Type == paxos.CatchUp {
		n.s.RecordLearnerSync(from, "decisions", m.Epoch, m.Index, "")
	}
	n.core.Recv(msg)
	n.handleReady()
}

// Write proposes a command, or forwards it to the leader.
func (n *paxosNode) Write(c *Command) {
	if !n.core.Propose(paxos.Command(c.ID)) {
		n.s.Refuse(c, 0)
		return
	}
	n.waiting[c.ID] = c
	n.handleReady()
}

// Read answers from the server's state. A linearizable read first takes a slot, like a write.
func (n *paxosNode) Read(c *Command, how Strategy) {
	switch {
	case how == ReadQuorum:
		n.Write(c)
	case how == ReadLeader && !n.s.serving:
		n.s.Refuse(c, n.s.leader)
	default:
		n.s.AnswerRead(c, len(n.applied))
	}
}

func (n *paxosNode) handleReady() {
	r := n.core.Ready()
	n.reportRole()
	for _, v := range r.Proposed {
		n.s.Proposed(n.writeOf(int(v.Command)), int64(v.Ballot), int64(v.Slot))
	}
	for _, v := range r.Perform {
		n.perform(v)
	}
	if k := len(r.Perform); k > 0 {
		n.s.RecordCommitIndex(int64(r.Perform[k-1].Ballot), int64(len(n.applied)))
		n.s.Applied(int64(r.Perform[k-1].Ballot), int64(len(n.applied)))
	}
	n.store(r.Record, r.AfterSync)
	n.send(r.Messages)
}

func (n *paxosNode) reportRole() {
	st := n.core.Status()
	if int64(st.Ballot) != n.s.epoch {
		n.resetTimeout()
	}
	role := "follower"
	if st.Scouting {
		role = "scout"
	} else if st.Leader == n.s.ID() {
		role = "leader"
	}
	n.s.RecordRole(role, st.Leader, int64(st.Ballot), "")
	if role == "leader" && !n.s.serving {
		n.s.RecordServing(true, int64(st.Ballot), int64(len(n.applied)))
	}
}

func (n *paxosNode) perform(v paxos.PValue) {
	n.apply(int(v.Command), int64(v.Ballot))
	switch c := n.waiting[int(v.Command)]; {
	case c == nil:
	case c.Op == "write":
		n.s.Answer(c, len(n.applied)-1)
	default:
		n.s.AnswerRead(c, len(n.applied))
	}
	delete(n.waiting, int(v.Command))
}

// store writes a record and then sends messages.
func (n *paxosNode) store(rec paxos.Record, then []paxos.Message) {
	wr := Write{
		Kind:  "log",
		Index: -1,
		Bytes: n.size(len(rec.Accepted)),
		Lazy:  rec.Promised == 0 && len(rec.Accepted) == 0,
	}
	if wr.Lazy && len(rec.Decided)+len(then) == 0 {
		return
	}
	for _, v := range rec.Accepted {
		wr.Index = int64(v.Slot)
	}
	wr.Persist = func() {
		n.disk.records = append(n.disk.records, rec)
		for _, v := range rec.Accepted {
			n.logged(int(v.Command), int64(v.Ballot), int64(v.Slot))
		}
	}
	wr.Done = func(bool) { n.send(then) }
	n.s.Write(wr)
}

// size returns the size of a message or record with a number of pvalues.
func (n *paxosNode) size(values int) int {
	return slotHeaderBytes + values*(pvalueBytes+n.s.Settings().Size)
}

func (n *paxosNode) send(messages []paxos.Message) {
	for _, m := range messages {
		msg := &Message{
			Name:  string(m.Type),
			Epoch: int64(m.Ballot),
			Index: -1,
			Bytes: n.size(len(m.Values)),
			Body:  m,
		}
		if m.Slot > 0 {
			msg.Index = int64(m.Slot)
		}
		if m.Type == paxos.P1b {
			msg.Note = fmt.Sprintf("accepted values: %d", len(m.Values))
		}
		if m.To == n.s.ID() {
			n.s.sendToSelf(func() { n.Recv(m.From, msg) })
		} else {
			n.s.Send(m.To, msg)
		}
	}
}
