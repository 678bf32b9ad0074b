// Package space decides whether an ensemble has disk space for more etcd keys.
//
// Every member must store what the ensemble commits. So a member with a nearly full disk gains
// nothing by rejecting only its own clients' writes. Instead, the leader decides for all:
//
//   - A follower tells the leader when it is low on space, and when it has space again.
//   - While the voters with enough space are a quorum, all members accept writes. That quorum can
//     go on even if the other voters stop. A leader that is low on space transfers its leadership.
//   - Otherwise the leader tells its learners that the space is exhausted, and all members refuse
//     requests that add etcd keys.
//
// This only decides which requests are proposed, so ZAB's guarantees do not depend on it. A server
// without [proto.ExtSpace] decides alone, and counts as having enough space.
package space

import (
	"maps"

	"zebu/proto"
	"zebu/quorum"
	"zebu/replica/internal/learners"
)

// State says whether an ensemble has disk space for more etcd keys.
type State int32

// The states of the ensemble's disk space.
const (
	Unknown   State = iota // each server decides by its own disk
	Enough                 // no voter is low on space, or those with space form a quorum
	Exhausted              // no quorum can be formed without a voter that is low on space
)

// Durations in milliseconds.
const (
	// decisionInterval is the time between two decisions while a member is low on space.
	decisionInterval proto.Millis = 200
	// joinGracePeriod is how long a new leader assumes that the voters that have not joined it yet
	// have space.
	joinGracePeriod proto.Millis = 1000
)

// Report returns an ASK message that says whether space is exhausted. kind is AskOwnSpace for a
// follower's report on its disk, or AskEnsembleSpace for the leader's decision.
func Report(kind int32, exhausted bool) proto.Ask {
	if exhausted {
		return proto.Ask{Kind: kind, Value: int64(Exhausted)}
	}
	return proto.Ask{Kind: kind, Value: int64(Enough)}
}

// SaysExhausted reports whether an ASK from [Report] says that the space is exhausted.
func SaysExhausted(a proto.Ask) bool { return a.Value == int64(Exhausted) }

// Decider decides for one leader whether the ensemble has disk space for more etcd keys.
type Decider struct {
	self         proto.ServerID
	exhausted    bool                              // the last decision was that space is exhausted
	lowFollowers map[proto.ServerID]*learners.Link // the followers that are low on space
	// Until joinDeadline, voters that have not joined count as having space.
	joinDeadline proto.Millis
	nextDecision proto.Millis // the earliest time of the next decision
}

// NewDecider returns the decider of a leader that begins to serve.
func NewDecider(self proto.ServerID, now proto.Millis) Decider {
	return Decider{
		self:         self,
		lowFollowers: map[proto.ServerID]*learners.Link{},
		joinDeadline: now + joinGracePeriod,
	}
}

// Exhausted reports whether the last decision was that the ensemble has no space.
func (d *Decider) Exhausted() bool { return d.exhausted }

// HandleReport records whether a follower's disk is nearly full.
func (d *Decider) HandleReport(from *learners.Link, a proto.Ask) {
	d.nextDecision = 0
	if SaysExhausted(a) {
		d.lowFollowers[from.ID] = from
	} else {
		delete(d.lowFollowers, from.ID)
	}
}

// Due reports whether Decide must be called. low says that the leader's disk is nearly full.
func (d *Decider) Due(now proto.Millis, low bool) bool {
	concerned := low || d.exhausted || len(d.lowFollowers) > 0
	return concerned && now >= d.nextDecision
}

// Decide determines whether the voters that have space form a quorum of c. Until joinDeadline all
// voters count, and after it only those in inSync. It reports whether to send the decision to the
// learners. That is so when it changes, and every time while space is exhausted, because a learner
// may have just joined. low is as in [Decider.Due].
func (d *Decider) Decide(now proto.Millis, low bool, c *quorum.Config, inSync quorum.Set) bool {
	d.nextDecision = now + decisionInterval
	maps.DeleteFunc(d.lowFollowers,
		func(_ proto.ServerID, link *learners.Link) bool { return !link.Open() })
	withSpace := c.Voters().Clone()
	if now >= d.joinDeadline {
		withSpace = inSync.Clone()
	}
	for id := range d.lowFollowers {
		withSpace.Remove(id)
	}
	if low {
		withSpace.Remove(d.self)
	}
	before := d.exhausted
	anyLow := low || len(d.lowFollowers) > 0
	d.exhausted = anyLow && !c.Verifier().HasQuorum(withSpace)
	return d.exhausted || before
}
