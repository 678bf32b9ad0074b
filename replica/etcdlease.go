package replica

import (
	"zebu/proto"
)

// A lease never ends before the time that its client was told. That time is the TTL in an answer,
// counted from the moment at which the client sent its request.
//
//   - The leader that answers a keepalive has set the expiry after the request arrived. It does not
//     renew a lease whose revocation it may have proposed. A revocation counts only in the epoch
//     that has proposed it.
//   - The answer is held back until a quorum has confirmed, after the request was sent, that this
//     server still leads. So each later leader begins after the request was sent.
//   - A new leader gives each lease its full TTL from its own beginning. If the lease has a
//     checkpoint, it gives it the time that was left then. A keepalive is answered only when no
//     checkpoint from before it can count any more.
//
// So no clock decides whether a leader may answer: this holds for a leader whose machine was
// suspended, too. The remaining time of a lease, and the answer that there is no such lease, are
// confirmed in the same way.
//
// A new leader extends all leases in addition. That gives clients time to reach it, and covers the
// time that an answer takes to its client. Leaders of older releases ask no quorum, but end their
// role within SyncLimit and a tick after they have lost it. So the extension is longer than that.

// leaseExtraTicks is the least extension of leases after a change of leader, in ticks.
const leaseExtraTicks = 5

// leaseExtension returns how much longer leases last after a change of leader.
func (r *Replica) leaseExtension() proto.Millis {
	return proto.Millis(max(leaseExtraTicks, r.opt.SyncLimit+2)) * r.opt.Tick
}

// answerRemaining answers with the remaining time of a lease. It leaves out what exceeds the TTL,
// because the next leader may extend leases by less than this one has.
func (r *Replica) answerRemaining(c *Call) {
	left := r.kv.lessor.Remaining(r.now.Mono, c.Lease)
	if lease, ok := r.kv.store.Lease(c.Lease); ok {
		left = min(left, lease.TTL)
	}
	r.answerLease(c, left)
}

// answerLease answers a call for a lease. A member must first confirm that it still leads.
func (r *Replica) answerLease(c *Call, seconds int64) {
	c.Value = seconds
	if r.standalone {
		r.kv.finish(c, nil)
		return
	}
	r.kv.leaseAnswers = append(r.kv.leaseAnswers, c)
}

// confirmLeaseAnswers asks a quorum to confirm the new answers about leases, once for all of them.
func (m *Member) confirmLeaseAnswers() {
	k := &m.r.kv
	var ticket uint64
	for _, c := range k.leaseAnswers {
		if q, remote := c.Handle.(remoteCaller); remote && m.leader.ConfirmedBy(q.from) {
			k.finish(c, nil)
			continue
		}
		if ticket == 0 {
			ticket = m.leader.Confirm()
		}
		m.readers = append(m.readers, pendingReadPoint{ticket, c})
	}
	clear(k.leaseAnswers)
	k.leaseAnswers = k.leaseAnswers[:0]
}
