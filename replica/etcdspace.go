package replica

import (
	"maps"

	"zebu/proto"
	"zebu/session"
)

// Every member must store what the ensemble commits. So it does not help a member with a nearly
// full disk to refuse the writes of its own clients. Instead the leader decides for all:
//
//   - A follower tells the leader when it is low on space, and when that has ended.
//   - While the voters with enough space are a quorum, all members accept writes. The ensemble goes
//     on even if the others stop. A leader that is low on space hands over.
//   - Otherwise the leader tells its learners that the space is exhausted, and all members refuse
//     requests that add etcd keys.
//
// This only decides which requests are proposed, so ZAB's guarantees do not depend on it. A server
// without [proto.ExtSpace] decides alone, and counts as having enough space.

// SpaceState says whether an ensemble has disk space for more etcd keys.
type SpaceState int32

// States of the disk space.
const (
	SpaceUnknown   SpaceState = iota // each server decides by its own disk
	SpaceEnough                      // a quorum is not known to be low on space
	SpaceExhausted                   // the ensemble depends on a voter that is low on space
)

// Kinds of [proto.Ask] for the disk space. They have no answers. Value is a [SpaceState].
const (
	askOwnSpace      int32 = 80 + iota // from a follower
	askEnsembleSpace                   // from the leader
)

// Times for the leader's decisions about space, in milliseconds.
const (
	// spaceInterval is the time between two decisions while a member is low on space.
	spaceInterval proto.Millis = 200
	// spaceJoinTime is how long after an election voters may take to join and report.
	spaceJoinTime proto.Millis = 1000
)

// spaceCheck is a member's part in the decision about space.
type spaceCheck struct {
	low  bool // this server's disk is nearly full
	role spaceRole
}

// spaceRole is the part of a spaceCheck that lives as long as the role.
type spaceRole struct {
	started   bool
	exhausted bool // the leader's last decision
	reported  bool // the leader has been told that this follower is low on space

	lowFollowers map[proto.ServerID]session.Owner // with the links on which they have reported
	joinedAt     proto.Millis                     // from when absent voters count as absent
	nextDecision proto.Millis
}

// SetLowOnSpace reports whether this server's disk is nearly full.
func (m *Member) SetLowOnSpace(low bool) {
	m.space.low = low
	m.AvoidLeading(DiskFull, low)
}

// Space returns what this member knows about the disk space of the ensemble.
func (m *Member) Space() SpaceState {
	switch {
	case !m.o.FastFailover, m.serving && m.learner != nil && !m.sharesSpace(m.leaderID):
		return SpaceUnknown
	case m.space.role.exhausted:
		return SpaceExhausted
	}
	return SpaceEnough
}

func (m *Member) sharesSpace(with proto.ServerID) bool {
	return m.o.FastFailover && m.peers.extensions[with]&proto.ExtSpace != 0
}

// checkSpace sends a follower's report, or makes a leader's decision, if that is due.
func (m *Member) checkSpace() {
	s := &m.space.role
	switch {
	case !m.serving || !m.o.FastFailover:
		*s = spaceRole{}
	case !s.started:
		s.started, s.joinedAt = true, m.now()+spaceJoinTime
	case m.leader == nil:
		if s.reported != m.space.low && m.sharesSpace(m.leaderID) && !m.learner.Observer() {
			s.reported = m.space.low
			m.sendToLeader(spaceAsk(askOwnSpace, m.space.low))
		}
	case m.space.low || s.exhausted || len(s.lowFollowers) > 0:
		if m.now() >= s.nextDecision {
			m.decideSpace()
		}
	}
}

func spaceAsk(kind int32, exhausted bool) proto.Ask {
	if exhausted {
		return proto.Ask{Kind: kind, Value: int64(SpaceExhausted)}
	}
	return proto.Ask{Kind: kind, Value: int64(SpaceEnough)}
}

// handleSpaceReport handles a follower's report on the leader.
func (m *Member) handleSpaceReport(from proto.ServerID, a proto.Ask) {
	s := &m.space.role
	s.nextDecision = 0
	if a.Value != int64(SpaceExhausted) {
		delete(s.lowFollowers, from)
		return
	}
	if s.lowFollowers == nil {
		s.lowFollowers = map[proto.ServerID]session.Owner{}
	}
	s.lowFollowers[from] = m.owners[from]
}

// decideSpace decides whether the ensemble can go on. While it cannot, the learners are told each
// time, because some may be new.
func (m *Member) decideSpace() {
	s := &m.space.role
	s.nextDecision = m.now() + spaceInterval
	maps.DeleteFunc(s.lowFollowers,
		func(id proto.ServerID, link session.Owner) bool { return link != m.owners[id] })
	withSpace := m.committed.Voters().Clone()
	if m.now() >= s.joinedAt {
		withSpace = m.leader.InSync()
	}
	for id := range s.lowFollowers {
		withSpace.Remove(id)
	}
	if m.space.low {
		withSpace.Remove(m.o.ID)
	}
	before, anyLow := s.exhausted, m.space.low || len(s.lowFollowers) > 0
	s.exhausted = anyLow && !m.committed.Verifier().HasQuorum(withSpace)
	if s.exhausted || before {
		for i := range m.committed.Members {
			if id := m.committed.Members[i].ID; m.sharesSpace(id) {
				m.leader.Send(id, askPacket(spaceAsk(askEnsembleSpace, s.exhausted)))
			}
		}
	}
}
