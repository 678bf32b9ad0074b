package etcdcalls

import (
	"maps"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/mvcc"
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
// A new leader extends all leases in addition; see margin.go.

// LeaseCounts counts the operations on leases since the start. Only the leader counts renewals and
// expiries.
type LeaseCounts struct{ Granted, Revoked, Renewed, Expired int64 }

// LeaseCounts returns the counts of leases.
func (k *KeySpace) LeaseCounts() LeaseCounts { return k.leaseCounts }

// RestartLeases gives all leases the times that they get from a new leader.
func (k *KeySpace) RestartLeases() {
	k.failKeepAlives()
	k.service.lessor = mvcc.NewLessor(k.leaseTime(), k.store.Leases(), k.margin.at(k.now))
}

// ProcessPaused reports that this server has not run for a time. That time does not count against
// leases, because their keepalives have had to wait. A clock that stands still ends no lease early.
func (k *KeySpace) ProcessPaused(d proto.Millis) {
	if k.service != nil {
		k.service.stoppedFor += d
	}
}

// leaseTime returns the clock of the lessor.
func (k *KeySpace) leaseTime() proto.Millis { return k.now - k.service.stoppedFor }

// PauseLeases says whether the leader's keys may be wrong. It then proposes nothing on its own.
func (k *KeySpace) PauseLeases(paused bool) { k.service.leasesPaused = paused }

// LeasesPaused returns the argument of the last PauseLeases in this role.
func (k *KeySpace) LeasesPaused() bool { return k.service.leasesPaused }

// keepAlive handles a keepalive on the leader. If the lease has a checkpoint, it proposes to clear
// that first, so that no later leader starts from the old remaining time.
func (k *KeySpace) keepAlive(c *Call) {
	if k.renewLease(c) == mvcc.HasCheckpoint {
		k.awaitLeaseTxn(c)
		checkpoints := []*pb.LeaseCheckpoint{{ID: int64(c.Lease)}}
		k.proposeOwn(&pb.LeaseCheckpointRequest{Checkpoints: checkpoints})
	}
}

// renewLease answers a keepalive, or makes it wait for a transaction that has already been
// proposed. It does neither if a checkpoint must be cleared first.
func (k *KeySpace) renewLease(c *Call) mvcc.Renewal {
	ttl, outcome := k.service.lessor.Renew(k.leaseTime(), c.Lease)
	if outcome == mvcc.Renewed {
		k.leaseCounts.Renewed++
	}
	switch outcome {
	case mvcc.Renewed, mvcc.Missing:
		k.answerLease(c, ttl)
	case mvcc.Expired, mvcc.Clearing:
		k.awaitLeaseTxn(c)
	}
	return outcome
}

func (k *KeySpace) awaitLeaseTxn(c *Call) {
	pending := k.service.pendingKeepAlives
	pending[c.Lease] = append(pending[c.Lease], c)
}

// failKeepAlives ends the keepalives that wait for a transaction.
func (k *KeySpace) failKeepAlives() {
	s := k.service
	for _, id := range slices.Sorted(maps.Keys(s.pendingKeepAlives)) {
		k.FinishAll(s.pendingKeepAlives[id], mvcc.ErrFenced)
	}
	s.pendingKeepAlives = map[mvcc.LeaseID][]*Call{}
}

// updateLessor updates the leader's lease timers after a transaction that concerns leases.
// failure is the error in its result.
func (k *KeySpace) updateLessor(record []byte, failure error) error {
	lessor := k.service.lessor
	if lessor == nil {
		return nil
	}
	switch mvcc.Kind(record[0]) {
	case mvcc.KindLeaseGrant, mvcc.KindLeaseRevoke, mvcc.KindLeaseCheckpoint:
	default:
		return nil
	}
	rec, err := mvcc.DecodeRecord(record)
	if err != nil {
		return err
	}
	switch q := rec.Request.(type) {
	case *pb.LeaseGrantRequest:
		// The lease may exist even if the answer is that there is no more space.
		if _, granted := k.store.Lease(mvcc.LeaseID(q.ID)); granted {
			lessor.Granted(k.leaseTime(), mvcc.LeaseID(q.ID), q.TTL)
		}
	case *pb.LeaseRevokeRequest:
		if failure == nil {
			lessor.Revoked(mvcc.LeaseID(q.ID))
			k.reports.LeaseRevoked(mvcc.LeaseID(q.ID))
			k.renewAgain(mvcc.LeaseID(q.ID))
		}
	case *pb.LeaseCheckpointRequest:
		if failure != nil {
			break
		}
		for _, c := range q.Checkpoints {
			lessor.Checkpointed(k.leaseTime(), mvcc.LeaseID(c.ID), c.Remaining_TTL)
			k.renewAgain(mvcc.LeaseID(c.ID))
		}
	}
	return nil
}

// renewAgain continues the keepalives that have waited for a transaction on their lease. It must
// not propose anything, because it runs while transactions are applied. There is no need to: what
// the keepalives wait for has already been proposed.
func (k *KeySpace) renewAgain(id mvcc.LeaseID) {
	waiting := k.service.pendingKeepAlives[id]
	delete(k.service.pendingKeepAlives, id)
	for _, c := range waiting {
		if k.renewLease(c) == mvcc.HasCheckpoint {
			k.Finish(c, mvcc.ErrFenced)
		}
	}
}

// answerRemaining answers with the remaining time of a lease. It leaves out what exceeds the TTL,
// because the next leader may extend leases by less than this one has.
func (k *KeySpace) answerRemaining(c *Call) {
	left := k.service.lessor.Remaining(k.leaseTime(), c.Lease)
	if lease, ok := k.store.Lease(c.Lease); ok {
		left = min(left, lease.TTL)
	}
	k.answerLease(c, left)
}

// answerLease answers a call for a lease. A member must first confirm that it still leads.
func (k *KeySpace) answerLease(c *Call, seconds int64) {
	c.Value = seconds
	if k.service.role == Standalone {
		k.Finish(c, nil)
		return
	}
	k.service.leaseAnswers = append(k.service.leaseAnswers, c)
}

// TakeLeaseAnswers returns the new answers about leases. The caller passes each to
// [KeySpace.Confirmed] when a quorum has confirmed that this server leads.
func (k *KeySpace) TakeLeaseAnswers() []*Call {
	s := k.service
	if s == nil {
		return nil
	}
	answers := s.leaseAnswers
	s.leaseAnswers = nil
	return answers
}
