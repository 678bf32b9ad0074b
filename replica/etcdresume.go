package replica

import (
	"math"

	"zebu/mvcc"
	"zebu/proto"
)

// An etcd write that is in flight when a role ends stays open until this server serves again. It is
// then answered with its true result, or with [mvcc.ErrNoLeader], which tells the caller to send it
// again, or with [mvcc.ErrUnknown]. It is executed at most once, for these reasons:
//
//   - Each attempt has its own cxid in a session that only this process uses. The transaction
//     contains both.
//   - The key space gets a transaction only while this server serves, or when service begins. In
//     between, transactions wait in memory. A truncation removes only transactions that wait. So
//     this server applies each committed write of its callers itself, and sees the result.
//   - A snapshot from the leader is the exception. It may contain a write, but not its result. So
//     the result of all open writes is unknown then.
//   - When service begins in a later epoch, the history has all transactions of earlier epochs that
//     will ever be committed. A write that is still open is not among them, and may be sent again.
//   - When service begins in the same epoch, only the link was broken. The leader may still have
//     the write, so it is not sent again. It is answered by its commit, or ends as unknown when a
//     later request of this server is committed.
//
// Reads and calls for leases can be repeated at any time. They end with the role, with
// [mvcc.ErrFenced].

// interruptWrites handles the open writes at the end of a role. A leadership transfer is followed
// by a leader at once, so they stay open then even without [MemberOptions].FastFailover. The result
// of a reconfiguration cannot be found later, because it is not evaluated in the key space.
func (k *keySpace) interruptWrites() {
	var open []*Call
	for _, c := range k.waitingForTxn {
		switch {
		case c.Kind == Propose && (k.keepsWrites || k.transferComplete):
			open = append(open, c)
		case k.transferComplete: // all that the leader has proposed is applied here
			k.finish(c, mvcc.ErrNoLeader)
		default:
			k.finish(c, mvcc.ErrUnknown)
		}
	}
	k.waitingForTxn = open
}

// resumeWrites handles the writes that are still open when service begins and the whole history has
// been applied.
func (r *Replica) resumeWrites() {
	k := &r.kv
	before := k.epoch
	k.epoch = r.epochStart.Epoch()
	switch {
	case len(k.waitingForTxn) == 0:
	case k.epoch > before:
		k.failWrites(mvcc.ErrNoLeader)
	default:
		// An empty transaction ends the wait for writes that the leader has never received.
		r.propose(&Call{Kind: Propose}, proto.OpError, nil)
	}
}

// failWrites ends all open writes.
func (k *keySpace) failWrites(err error) {
	for _, c := range k.waitingForTxn {
		k.finish(c, err)
	}
	k.waitingForTxn = nil
}

// takeWrite returns the open call that a committed transaction comes from, or nil. If older calls
// are still open, the leader has skipped them, and their result is unknown.
func (k *keySpace) takeWrite(s proto.SessionID, cxid int32) *Call {
	if s != k.session {
		return nil
	}
	for len(k.waitingForTxn) > 0 && k.waitingForTxn[0].cxid-cxid <= 0 { // cxids wrap around
		c := k.waitingForTxn[0]
		k.waitingForTxn[0] = nil
		k.waitingForTxn = k.waitingForTxn[1:]
		if c.cxid == cxid {
			return c
		}
		k.finish(c, mvcc.ErrUnknown)
	}
	return nil
}

// NeverSilent is the result of [Member.LeaderHeard] if silence says nothing about the leader.
const NeverSilent proto.Millis = math.MaxInt64

// LeaderHeard returns when this member has last heard from the leader with which it serves. It
// returns [NeverSilent] unless this member gets several pings a second: on the leader, on an
// observer, and under a leader without heartbeats.
func (m *Member) LeaderHeard() proto.Millis {
	pingsOften := m.o.FastFailover && m.peers.extensions[m.leaderID]&proto.ExtHeartbeats != 0
	if m.learner == nil || m.learner.Observer() || !pingsOften {
		return NeverSilent
	}
	return m.learner.LastHeard()
}
