package lab

import (
	"slices"

	"zebu/lab/internal/pbft"
)

// checkpointInterval is the example value in section 4.3 of the PBFT paper.
const checkpointInterval = 100

// pbftProtocol runs package pbft.
type pbftProtocol struct{}

func (pbftProtocol) Name() string { return PBFT }

// Reads returns the names of read strategies. A client cannot trust the primary alone, so
// [ReadLeader] is the same as [ReadQuorum].
func (pbftProtocol) Reads(s Strategy) string {
	if s == ReadLocal {
		return "local"
	}
	return "ordered"
}

func (pbftProtocol) Linearizable(s Strategy) bool { return s != ReadLocal }

func (pbftProtocol) Boot(s *Server) Node {
	sc := s.Settings()
	if s.ID() > sc.Servers {
		return newSpareNode(s)
	}
	d := slotDiskOf[pbft.Record](s)
	cfg := pbft.Config{
		ID:       s.ID(),
		Replicas: sc.Servers,
		Timeout:  int(sc.Timeout / sc.Heartbeat),
		Interval: checkpointInterval,
		Offset:   max(0, s.w.firstLeader()-1),
	}
	return &pbftNode{
		slotNode: slotNode{s: s, log: &d.log},
		disk:     d,
		core:     pbft.New(cfg, d.records),
		views:    make([]pbft.View, sc.Servers),
	}
}

// corrupt cannot create a client's signature. A Byzantine server also cannot sign for another
// server; [pbftNode.Recv] ensures that.
func (p pbftProtocol) corrupt(body any, replace func(int) int) any {
	m := *body.(*pbft.Message)
	m.Digest = pbft.Digest(replace(int(m.Digest)))
	m.ClientSigned = m.ClientSigned && m.Digest != fakeCommand
	m.O, m.Executed = slices.Clone(m.O), slices.Clone(m.Executed)
	for i, o := range m.O {
		m.O[i] = p.corrupt(o, replace).(*pbft.Message)
	}
	for i, d := range m.Executed {
		m.Executed[i] = pbft.Digest(replace(int(d)))
	}
	return &m
}

// pbftNode is the process of a server.
type pbftNode struct {
	slotNode
	disk  *slotDisk[pbft.Record]
	core  *pbft.Replica
	views []pbft.View // the highest view in each server's messages
}

// Start starts the ticks.
func (n *pbftNode) Start() {
	n.startTicks(func() {
		n.core.Tick()
		n.handleReady()
	})
	n.handleReady()
}

// Recv handles a message from another server.
func (n *pbftNode) Recv(from int, m *Message) {
	msg := m.Body.(*pbft.Message)
	if m.corrupted {
		msg.Signer = from
	}
	n.views[from-1] = max(n.views[from-1], msg.View)
	n.core.Recv(msg)
	n.handleReady()
}

// Write handles a request. If it has been executed already, the server repeats its reply.
func (n *pbftNode) Write(c *Command) {
	if n.core.ExecutedAt(pbft.Digest(c.ID)) != 0 {
		n.reply(c)
		return
	}
	n.core.Submit(pbft.Digest(c.ID))
	n.handleReady()
}

// Read answers a local read at once. Other reads are requests like writes.
func (n *pbftNode) Read(c *Command, how Strategy) {
	if how == ReadLocal {
		n.s.AnswerRead(c, len(n.applied))
		return
	}
	n.Write(c)
}

func (n *pbftNode) reply(c *Command) {
	view, _ := n.core.View()
	r := pbftReply{n.s.ID(), int(n.core.ExecutedAt(pbft.Digest(c.ID))), n.core.Primary(view)}
	n.s.w.reply(n.s, c, func(cl *client) { cl.handlePBFTReply(c, r) })
}

func (n *pbftNode) handleReady() {
	r := n.core.Ready()
	n.reportRole()
	for _, bad := range r.Rejected {
		n.s.w.record(Event{
			Kind:   Reject,
			Server: n.s.ID(),
			Peer:   bad.Message.Signer,
			Epoch:  n.s.epoch,
			Index:  -1,
			Name:   string(bad.Message.Type),
			Note:   bad.Reason,
		})
	}
	if executed := n.core.Executed()[len(n.applied):]; len(executed) > 0 {
		for _, d := range executed {
			n.apply(int(d), n.s.epoch)
			if c := n.s.w.writes.command(int(d)); c != nil {
				n.reply(c)
			}
		}
		n.s.RecordCommitIndex(n.s.epoch, int64(len(n.applied)))
		n.s.Applied(n.s.epoch, int64(len(n.applied)))
	}
	if len(r.Records)+len(r.Messages) > 0 {
		n.store(r.Records, r.Messages)
	}
}

// reportRole reports the role. For the measures, a primary counts as a leader only when a quorum
// has reached its view. A primary that restarts in an old view does not.
func (n *pbftNode) reportRole() {
	view, changing := n.core.View()
	switch primary := n.core.Primary(view); {
	case changing:
		n.s.RecordElection(int64(view))
		n.s.RecordRole("view-change", 0, int64(view), "")
	case primary != n.s.ID():
		n.s.RecordRole("backup", primary, int64(view), "")
	case !n.s.serving || n.s.epoch != int64(view):
		n.s.RecordRole("primary", primary, int64(view), "")
		same := slices.DeleteFunc(slices.Clone(n.views), func(v pbft.View) bool {
			return v != view
		})
		if len(same) >= n.s.w.quorum() {
			n.s.RecordServing(true, int64(view), int64(len(n.applied)))
		}
	}
}

// store writes records, all or none of them, and then sends messages.
func (n *pbftNode) store(records []pbft.Record, then []pbft.Envelope) {
	wr := Write{Kind: "log", Index: -1, Lazy: len(records) == 0}
	for _, rec := range records {
		wr.Bytes += n.size(rec.PrePrepare, rec.ViewChange, rec.NewView) + n.size(rec.Stable...)
		if rec.Prepared != nil {
			wr.Bytes += n.size(rec.Prepared.Prepares...)
		}
		if m := rec.PrePrepare; m != nil {
			wr.Index = int64(m.Seq)
			if m.Replica == n.s.ID() && int(m.Seq) > len(n.applied) {
				n.s.Proposed(n.writeOf(int(m.Digest)), int64(m.View), int64(m.Seq))
			}
		}
	}
	wr.Persist = func() {
		n.disk.records = append(n.disk.records, records...)
		for _, rec := range records {
			if m := rec.PrePrepare; m != nil {
				n.logged(int(m.Digest), int64(m.View), int64(m.Seq))
			}
		}
	}
	wr.Done = func(bool) {
		for _, e := range then {
			n.send(e.To, e.Message)
		}
	}
	n.s.Write(wr)
}

func (n *pbftNode) send(to int, m *pbft.Message) {
	msg := &Message{
		Name:  string(m.Type),
		Epoch: int64(m.View),
		Index: -1,
		Bytes: n.size(m),
		Body:  m,
	}
	if m.Seq > 0 {
		msg.Index = int64(m.Seq)
	}
	if to == n.s.ID() {
		n.s.sendToSelf(func() { n.Recv(to, msg) })
		return
	}
	if m.Executed != nil {
		n.s.RecordLearnerSync(to, "snapshot", msg.Epoch, msg.Index,
			"the state at a stable checkpoint")
	}
	n.s.Send(to, msg)
}

// size returns the size of messages, including the requests and messages in them.
func (n *pbftNode) size(messages ...*pbft.Message) int {
	bytes := 0
	for _, m := range messages {
		if m == nil {
			continue
		}
		bytes += slotHeaderBytes + digestBytes + signatureBytes
		bytes += n.size(m.C...) + n.size(m.V...) + n.size(m.O...)
		for _, c := range m.P {
			bytes += n.size(c.PrePrepare) + n.size(c.Prepares...)
		}
		if m.Type == pbft.Request || m.Type == pbft.PrePrepare {
			bytes += n.s.Settings().Size + signatureBytes
		}
		if m.Executed != nil {
			bytes += snapshotBytes(len(m.Executed), n.s.Settings().Size)
		}
	}
	return bytes
}
