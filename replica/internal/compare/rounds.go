package compare

import (
	"maps"
	"slices"

	"zebu/proto"
	"zebu/replica/internal/extension"
	"zebu/replica/internal/learners"
	"zebu/zab"
)

// Rounds runs a leader's periodic comparisons of the tree, or of the etcd keys. In each round, the
// leader sends its digest, and tallies the digests that the learners report.
type Rounds struct {
	subject   Subject
	reports   map[proto.ServerID]*report // one for each learner that takes part
	digestDue bool                       // the leader must send its digest to the learners
	tallyDue  bool                       // the leader must count the reports again
	nextRound proto.Millis               // the earliest time of the next round
	// lastMismatchZxid is the latest zxid at which a learner began to differ from the leader.
	// Earlier reports do not confirm the leader's state, because the leader may have diverged
	// since.
	lastMismatchZxid proto.Zxid
	lastSent         Version // the digest that the leader has sent last
	// changedWithoutTxn is the leader's digest after it last changed at an unchanged zxid. A report
	// that agreed with the earlier digest at that zxid no longer counts.
	changedWithoutTxn Version
	quorumAgrees      bool // a quorum had the leader's digest at the last tally
}

// report is the digest that a learner has reported last, with the leader's notes on that learner.
type report struct {
	Version   // its zxid is 0 until the first report arrives
	link      *learners.Link
	differs   bool  // the learner's digest is not the leader's at that zxid
	sentState State // the last result that this leader has sent to the learner
}

// NewRounds returns the Rounds with which a leader that begins to serve compares s.
func NewRounds(s Subject) *Rounds {
	return &Rounds{subject: s, reports: map[proto.ServerID]*report{}, tallyDue: true}
}

// Tick makes a new round due if half a tick has passed since the last one. Requiring a whole tick
// would skip a round whenever the caller's timer fires slightly early.
func (rs *Rounds) Tick(now, tick proto.Millis) {
	if now >= rs.nextRound {
		rs.nextRound = now + tick/2
		rs.digestDue = true
		rs.tallyDue = true
	}
}

// HandleReport records the digest that a learner reports. If a is AskForDigest instead, it adds the
// learner to the comparison, and makes the leader's digest due.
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
		rs.lastMismatchZxid = max(rs.lastMismatchZxid, proto.Zxid(a.ID))
	}
	r.Version = Version{proto.Zxid(a.ID), uint64(a.Value)}
	r.differs = differs
	rs.tallyDue = true
}

// DigestDue reports whether the leader must send its digest; see [Rounds.DigestMessages].
func (rs *Rounds) DigestDue() bool { return rs.digestDue }

// TallyDue reports whether the leader must count the reports again; see [Rounds.Tally].
func (rs *Rounds) TallyDue() bool { return rs.tallyDue }

// reporters returns the sorted ids of the learners that take part in the comparison. It first
// forgets those whose link has closed.
func (rs *Rounds) reporters() []proto.ServerID {
	maps.DeleteFunc(rs.reports, func(_ proto.ServerID, r *report) bool { return !r.link.Open() })
	return slices.Sorted(maps.Keys(rs.reports))
}

// DigestMessages returns the messages that carry the leader's digest to the learners. On each link,
// the message must follow the commit of the digest's zxid.
func (rs *Rounds) DigestMessages(own Version) (messages []zab.Message) {
	if own.contradicts(rs.lastSent) {
		rs.changedWithoutTxn = own
	}
	rs.lastSent = own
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

// ResultMessages returns a message for each learner whose comparison result has changed. leader is
// the leader's own result.
func (rs *Rounds) ResultMessages(t *Tally, leader State) (messages []zab.Message) {
	for _, id := range rs.reporters() {
		r := rs.reports[id]
		if verdict := t.learnerState(id, r, leader); verdict != r.sentState {
			r.sentState = verdict
			a := proto.Ask{Kind: extension.AskCompareResult, Value: int64(verdict)}
			messages = append(messages, zab.Message{To: id, Packet: rs.subject.Packet(a)})
		}
	}
	return messages
}

// QuorumAgrees reports whether a quorum had the leader's digest at the last tally. rs may be nil.
func (rs *Rounds) QuorumAgrees() bool { return rs != nil && rs.quorumAgrees }
