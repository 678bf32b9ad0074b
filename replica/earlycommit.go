package replica

import (
	"zebu/mvcc"
	"zebu/proto"
	"zebu/zab"
	"zebu/znode"
)

// With early commit, a follower can apply a transaction before its leader does. zab/earlycommit.go
// explains why that is safe. Its rules 6 to 10 are for this package.

// DisableEarlyCommit makes a leader use only ordinary commits on a learner's current link. Call it
// after [Member.Recv] has handled the first packet of that link.
func (m *Member) DisableEarlyCommit(id proto.ServerID) {
	if m.leader != nil {
		m.leader.DisableEarlyCommit(id)
	}
}

// EarlyCommitBlocker is [zab.Leader.EarlyCommitBlocker]. It is [proto.NoServer] unless this server
// leads.
func (m *Member) EarlyCommitBlocker() proto.ServerID {
	if m.leader == nil {
		return proto.NoServer
	}
	return m.leader.EarlyCommitBlocker()
}

// Precommitted returns the last transaction that a follower of this server may have applied early.
// It is 0 unless this server leads.
func (m *Member) Precommitted() proto.Zxid {
	if m.leader == nil {
		return 0
	}
	return m.leader.Precommitted()
}

// learnerExtensions returns the extensions that this server announces as a learner. It omits early
// commit if this server can serve observers, because they would get ahead of the leader too.
func (m *Member) learnerExtensions() proto.Extensions {
	if m.o.ObserverCache > 0 {
		return m.peers.Own() &^ proto.ExtEarlyCommit
	}
	return m.peers.Own()
}

// needsOrdinaryCommit reports whether a request is excluded from early commit. Only etcd writes
// other than puts, deletes and txns are, such as the revocation of a lease. The leader responds to
// keepalives from its own applied state, so a follower must not apply a lease change first.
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

// ready returns the output of the ZAB leader, and records in the replica how far followers may have
// committed early.
func (l *leaderRole) ready(r *Replica) zab.Ready {
	z := l.Ready()
	if r.planning != nil {
		r.planning.precommitted = l.Precommitted()
	}
	return z
}

// followerMayBeAhead reports whether a follower may have applied transactions that this leader has
// not, because of early commit.
func (r *Replica) followerMayBeAhead() bool { return r.planning.precommitted > r.Applied() }
