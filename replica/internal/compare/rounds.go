package compare

import (
	"maps"
	"slices"

	"zebu/proto"
	"zebu/replica/internal/extension"
	"zebu/replica/internal/learners"
	"zebu/zab"
)

// Rounds is the part of one leader in the comparison of one subject.
type Rounds struct {
	subject   Subject
	reports   map[proto.ServerID]*report // has the learners that have asked for the digest
	digestDue bool
	decideDue bool
	nextRound proto.Millis
	// doubt is the last zxid at which a learner began to differ. Reports from before it say nothing
	// about the leader's state, because the leader may have gone wrong since.
	doubt proto.Zxid
	// sent is the last digest that the leader has sent. changed is the last one that has replaced
	// another for the same zxid.
	sent, changed Version
	shared        bool // the result of the last tally
}

// report is a learner's last report.
type report struct {
	Version // has the zxid 0 before the first report
	link    *learners.Link
	differs bool  // the learner's digest is not the leader's at that zxid
	told    State // the state that the learner has from this leader
}

// NewRounds returns the rounds of a leader that begins to serve.
func NewRounds(s Subject) *Rounds {
	return &Rounds{subject: s, reports: map[proto.ServerID]*report{}, decideDue: true}
}

// Tick schedules the next round. Half a tick must have passed: if it were a whole one, a timer that
// is a little early would skip a round.
func (rs *Rounds) Tick(now, tick proto.Millis) {
	if now >= rs.nextRound {
		rs.nextRound = now + tick/2
		rs.digestDue = true
		rs.decideDue = true
	}
}

// HandleReport handles a learner's request for the digest, or its report.
func (rs *Rounds) HandleReport(from *learners.Link, a proto.Ask) {
	if a.Kind == extension.AskForDigest {
		rs.reports[from.ID] = &report{link: from}
		rs.digestDue = true
		return
	}
	r := rs.reports[from.ID]
	if r == nil {
		return
	}
	differs := a.Kind == extension.AskOtherDigest
	if differs && !r.differs {
		rs.doubt = max(rs.doubt, proto.Zxid(a.ID))
	}
	r.Version = Version{proto.Zxid(a.ID), uint64(a.Value)}
	r.differs = differs
	rs.decideDue = true
}

// DigestDue reports whether SendDigest must be called.
func (rs *Rounds) DigestDue() bool { return rs.digestDue }

// TallyDue reports whether Tally must be called.
func (rs *Rounds) TallyDue() bool { return rs.decideDue }

// reporters returns the learners that take part, in order. It forgets those that have left.
func (rs *Rounds) reporters() []proto.ServerID {
	maps.DeleteFunc(rs.reports, func(_ proto.ServerID, r *report) bool { return !r.link.Open() })
	return slices.Sorted(maps.Keys(rs.reports))
}

// SendDigest returns the messages with the leader's digest. They must follow the commit of its
// zxid.
func (rs *Rounds) SendDigest(own Version) (messages []zab.Message) {
	if own.contradicts(rs.sent) {
		rs.changed = own
	}
	rs.sent = own
	rs.digestDue = false
	p := rs.subject.Packet(proto.Ask{
		Kind:  extension.AskLeaderDigest,
		ID:    int64(own.Zxid),
		Value: int64(own.Digest),
	})
	for _, id := range rs.reporters() {
		messages = append(messages, zab.Message{To: id, Packet: p})
	}
	return messages
}

// SendVerdicts returns the messages for the learners whose state has changed. leader is the
// leader's own state.
func (rs *Rounds) SendVerdicts(t *Tally, leader State) (messages []zab.Message) {
	for _, id := range rs.reporters() {
		r := rs.reports[id]
		if verdict := t.learnerState(id, r, leader); verdict != r.told {
			r.told = verdict
			a := proto.Ask{Kind: extension.AskVerdict, Value: int64(verdict)}
			messages = append(messages, zab.Message{To: id, Packet: rs.subject.Packet(a)})
		}
	}
	return messages
}

// Shared reports whether a quorum had the leader's digest at the last tally. rs may be nil.
func (rs *Rounds) Shared() bool { return rs != nil && rs.shared }
