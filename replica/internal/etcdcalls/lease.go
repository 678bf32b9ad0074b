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
func (d *Dispatcher) LeaseCounts() LeaseCounts { return d.leaseCounts }

// RestartLeases gives all leases the times that they get from a new leader.
func (d *Dispatcher) RestartLeases() {
	d.failKeepAlives()
	d.service.lessor = mvcc.NewLessor(d.leaseTime(), d.store.Leases(), d.margin.at(d.now))
}

// ProcessPaused reports that this server has not run for a time. That time does not count against
// leases, because their keepalives have had to wait. A clock that stands still ends no lease early.
func (d *Dispatcher) ProcessPaused(pause proto.Millis) {
	if d.service != nil {
		d.service.stoppedFor += pause
	}
}

// leaseTime returns the clock of the lessor.
func (d *Dispatcher) leaseTime() proto.Millis { return d.now - d.service.stoppedFor }

// PauseLeases says whether the leader's keys may be wrong. It then proposes nothing on its own.
func (d *Dispatcher) PauseLeases(paused bool) { d.service.leasesPaused = paused }

// LeasesPaused returns the argument of the last PauseLeases in this role.
func (d *Dispatcher) LeasesPaused() bool { return d.service.leasesPaused }

// keepAlive handles a keepalive on the leader. If the lease has a checkpoint, it proposes to clear
// that first, so that no later leader starts from the old remaining time.
func (d *Dispatcher) keepAlive(c *Call) {
	if d.renewLease(c) == mvcc.HasCheckpoint {
		d.awaitLeaseTxn(c)
		checkpoints := []*pb.LeaseCheckpoint{{ID: int64(c.Lease)}}
		d.proposeOwn(&pb.LeaseCheckpointRequest{Checkpoints: checkpoints})
	}
}

// renewLease answers a keepalive, or makes it wait for a transaction that has already been
// proposed. It does neither if a checkpoint must be cleared first.
func (d *Dispatcher) renewLease(c *Call) mvcc.Renewal {
	ttl, outcome := d.service.lessor.Renew(d.leaseTime(), c.Lease)
	if outcome == mvcc.Renewed {
		d.leaseCounts.Renewed++
	}
	switch outcome {
	case mvcc.Renewed, mvcc.Missing:
		d.answerLease(c, ttl)
	case mvcc.Expired, mvcc.Clearing:
		d.awaitLeaseTxn(c)
	}
	return outcome
}

func (d *Dispatcher) awaitLeaseTxn(c *Call) {
	pending := d.service.pendingKeepAlives
	pending[c.Lease] = append(pending[c.Lease], c)
}

// failKeepAlives ends the keepalives that wait for a transaction.
func (d *Dispatcher) failKeepAlives() {
	s := d.service
	for _, id := range slices.Sorted(maps.Keys(s.pendingKeepAlives)) {
		d.FinishAll(s.pendingKeepAlives[id], mvcc.ErrFenced)
	}
	s.pendingKeepAlives = map[mvcc.LeaseID][]*Call{}
}

// updateLessor updates the leader's lease timers after a transaction that concerns leases.
// failure is the error in its result.
func (d *Dispatcher) updateLessor(record []byte, failure error) error {
	lessor := d.service.lessor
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
		if _, granted := d.store.Lease(mvcc.LeaseID(q.ID)); granted {
			lessor.Granted(d.leaseTime(), mvcc.LeaseID(q.ID), q.TTL)
		}
	case *pb.LeaseRevokeRequest:
		if failure == nil {
			lessor.Revoked(mvcc.LeaseID(q.ID))
			d.reports.LeaseRevoked(mvcc.LeaseID(q.ID))
			d.renewAgain(mvcc.LeaseID(q.ID))
		}
	case *pb.LeaseCheckpointRequest:
		if failure != nil {
			break
		}
		for _, c := range q.Checkpoints {
			lessor.Checkpointed(d.leaseTime(), mvcc.LeaseID(c.ID), c.Remaining_TTL)
			d.renewAgain(mvcc.LeaseID(c.ID))
		}
	}
	return nil
}

// renewAgain continues the keepalives that have waited for a transaction on their lease. It must
// not propose anything, because it runs while transactions are applied. There is no need to: what
// the keepalives wait for has already been proposed.
func (d *Dispatcher) renewAgain(id mvcc.LeaseID) {
	waiting := d.service.pendingKeepAlives[id]
	delete(d.service.pendingKeepAlives, id)
	for _, c := range waiting {
		if d.renewLease(c) == mvcc.HasCheckpoint {
			d.Finish(c, mvcc.ErrFenced)
		}
	}
}

// answerRemaining answers with the remaining time of a lease. It leaves out what exceeds the TTL,
// because the next leader may extend leases by less than this one has.
func (d *Dispatcher) answerRemaining(c *Call) {
	left := d.service.lessor.Remaining(d.leaseTime(), c.Lease)
	if lease, ok := d.store.Lease(c.Lease); ok {
		left = min(left, lease.TTL)
	}
	d.answerLease(c, left)
}

// answerLease answers a call for a lease. A member must first confirm that it still leads.
func (d *Dispatcher) answerLease(c *Call, seconds int64) {
	c.Value = seconds
	if d.service.role == Standalone {
		d.Finish(c, nil)
		return
	}
	d.service.leaseAnswers = append(d.service.leaseAnswers, c)
}

// TakeLeaseAnswers returns the new answers about leases. The caller passes each to
// [Dispatcher.Confirmed] when a quorum has confirmed that this server leads.
func (d *Dispatcher) TakeLeaseAnswers() []*Call {
	s := d.service
	if s == nil {
		return nil
	}
	answers := s.leaseAnswers
	s.leaseAnswers = nil
	return answers
}
