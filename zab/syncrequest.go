package zab

import (
	"slices"

	"zebu/proto"
)

// A SYNC packet has no id. A learner takes it for the answer to its oldest sync request, and
// expects it after the commits of all its earlier requests, and before those of its later ones.

// unconfirmedSync is a sync request that waits until a quorum has confirmed this leader.
type unconfirmedSync struct {
	id       proto.ServerID
	after    proto.Zxid // the answer then waits for this commit
	ticket   uint64
	proposed proto.Zxid // the last proposal before the request
}

// Sync answers a sync request of a learner, or of this server itself, as ZooKeeper does: when
// everything proposed before it has been committed, even if another server leads by now. The caller
// must call it in the order of the requests (docs/protocol/zab.md#broadcast).
func (l *Leader) Sync(id proto.ServerID) {
	if l.phase == broadcasting {
		l.answerSync(id, l.lastProposed)
	}
}

// SyncConfirmed answers a learner's sync request so that a read after it is linearizable. It waits
// for a quorum's confirmation, for what any follower may have applied early, and for the proposal
// after, which must not precede the learner's earlier requests. The caller must call it in the
// order of the requests.
func (l *Leader) SyncConfirmed(id proto.ServerID, after proto.Zxid) {
	if l.phase != broadcasting {
		return
	}
	after = max(after, l.precommits.last)
	if l.ConfirmedBy(id) {
		l.answerSync(id, after)
		return
	}
	// Confirm can succeed at once, so the request is queued first.
	s := unconfirmedSync{id, after, l.quorumCheck.issued + 1, l.lastProposed}
	l.syncs = append(l.syncs, s)
	l.Confirm()
}

// releaseSyncs answers the oldest waiting sync requests, as long as they are confirmed.
func (l *Leader) releaseSyncs(isConfirmed func(unconfirmedSync) bool) {
	n := 0
	for ; n < len(l.syncs) && isConfirmed(l.syncs[n]); n++ {
		l.answerSync(l.syncs[n].id, l.syncs[n].after)
	}
	l.syncs = slices.Delete(l.syncs, 0, n)
}

// answerSync sends SYNC when the proposals up to z are committed.
func (l *Leader) answerSync(id proto.ServerID, z proto.Zxid) {
	sync := proto.QuorumPacket{Type: proto.PacketSync}
	if z <= l.applied {
		l.respond(id, sync)
	} else {
		l.respondAfter(z, id, sync)
	}
}
