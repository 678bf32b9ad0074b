package replica

import (
	"zebu/mvcc"
	"zebu/proto"
	"zebu/zab"
	"zebu/znode"
)

// With early commit, a follower can be ahead of its leader. zab/earlycommit.go has the safety
// argument, and lists the duties of this package.

// DisableEarlyCommit makes a leader use only ordinary commits on the current link of a learner. The
// learner's first packet must have been passed in.
func (m *Member) DisableEarlyCommit(id proto.ServerID) {
	if m.leader != nil {
		m.leader.DisableEarlyCommit(id)
	}
}

// Precommitted returns the last transaction that a follower of this server may have applied early.
// It is 0 unless this server leads.
func (m *Member) Precommitted() proto.Zxid {
	if m.leader == nil {
		return 0
	}
	return m.leader.Precommitted()
}

// learnerExtensions returns what this server supports as a learner. One that can serve observers
// does not commit early.
func (m *Member) learnerExtensions() proto.Extensions {
	if m.o.ObserverCache > 0 {
		return m.peers.Own() &^ proto.ExtEarlyCommit
	}
	return m.peers.Own()
}

// needsOrdinaryCommit reports whether the leader must apply a request before any other server. It
// answers keepalives from the leases that it has applied, without a read index. So of etcd's
// requests, only those that write keys are committed early.
func needsOrdinaryCommit(req *znode.Request) bool {
	if req.Op != proto.OpEtcd || len(req.Body) == 0 {
		return false
	}
	switch mvcc.Kind(req.Body[0]) {
	case mvcc.KindPut, mvcc.KindDeleteRange, mvcc.KindTxn:
		return false
	}
	return true
}

// ready returns the output of the leader, and tells the replica what that precommits.
func (l *leaderRole) ready(r *Replica) zab.Ready {
	z := l.Ready()
	if r.planning != nil {
		r.planning.precommitted = l.Precommitted()
	}
	return z
}

// followerMayBeAhead reports on a leader whether a follower may have applied more than it has.
func (r *Replica) followerMayBeAhead() bool { return r.planning.precommitted > r.Applied() }
