// Package space decides whether an ensemble has disk space for more etcd keys.
//
// Every member must store what the ensemble commits. So a member with a nearly full disk gains
// nothing by rejecting only its own clients' writes. Instead, the leader decides for all:
//
//   - A follower tells the leader when it is low on space, and when that has ended.
//   - While the voters with enough space are a quorum, all members accept writes. The ensemble goes
//     on even if the others stop. A leader that is low on space hands over.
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
	Enough                 // no quorum is known to be short of space
	Exhausted              // the ensemble depends on a voter that is low on space
)

// Durations in milliseconds.
const (
	// decisionInterval is the time between two decisions while a member is low on space.
	decisionInterval proto.Millis = 200
	// spaceJoinTime is how long after an election the voters may take to join and report their
	// space.
	spaceJoinTime proto.Millis = 1000
)

// Report returns an ASK of the given kind, which says whether the sender's disk (AskOwnSpace) or
// the ensemble (AskEnsembleSpace) is out of space.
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
	exhausted    bool // the last decision
	lowFollowers map[proto.ServerID]*learners.Link
	joinDeadline proto.Millis // until then, voters that have not joined count as having space
	nextDecision proto.Millis
}

// NewDecider returns the decider of a leader that begins to serve.
func NewDecider(self proto.ServerID, now proto.Millis) Decider {
	return Decider{
		self:         self,
		lowFollowers: map[proto.ServerID]*learners.Link{},
		joinDeadline: now + spaceJoinTime,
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

// Decide determines whether a quorum has enough disk space, and reports whether the learners must
// be told. While space is exhausted they are told every time, because some may have just joined.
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
