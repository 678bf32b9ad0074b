package sim

import (
	"bytes"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/mvcc"
	"zebu/proto"
	"zebu/replica"
)

// This file checks what users of the etcd API are promised about changes of leader: a write is
// executed at most once, gets its true result, and does not fail without need. A lease lasts as
// long as its user was told.

// callOrigin is the state of a server when it got a call.
type callOrigin struct {
	at         Time
	host       *Host
	generation int
	role       int // the number of role changes
	epoch      proto.Epoch
	store      *mvcc.Store
	// firstWrite means that no etcd write has been applied before, so the leader may refuse it.
	firstWrite bool
}

// send passes a call to a server.
func (op *etcdOp) send(h *Host) {
	h.input(func() {
		_, epoch := h.m.Epochs()
		op.origin = callOrigin{
			at:         h.w.now,
			host:       h,
			generation: h.generation,
			role:       h.roleChanges,
			epoch:      epoch,
			store:      h.rep.Etcd(),
			firstWrite: !h.w.etcd.applied && !h.w.o.allEtcd,
		}
		h.m.Call(op.call)
	})
}

// servesLaterEpoch reports whether the process that got the call serves in a later epoch now.
func (o *callOrigin) servesLaterEpoch() bool {
	if o.host == nil || o.host.generation != o.generation {
		return false
	}
	_, epoch := o.host.m.Epochs()
	return o.host.m.Serving() && epoch > o.epoch
}

// service stands for the roles in which a server has served in one epoch.
type service struct {
	host  *Host
	epoch proto.Epoch
}

// recordService records the role of a server that serves.
func (c *etcdChecker) recordService(h *Host) {
	if len(c.w.users) > 0 && h.m != nil && h.m.Serving() {
		_, epoch := h.m.Epochs()
		c.lastRole[service{h, epoch}] = h.roleChanges
	}
}

// checkUnanswered checks a call for which its user has stopped waiting.
func (c *etcdChecker) checkUnanswered(op *etcdOp) {
	if op.origin.servesLaterEpoch() {
		c.w.recordFailure("server %d has not answered a call from epoch %d",
			op.origin.host.id, op.origin.epoch)
	}
}

// checkOutcome checks that a write has an unknown result only if the server cannot know it: after a
// snapshot, or after it has returned to the same leader, which may still have had the write.
func (c *etcdChecker) checkOutcome(h *Host, op *etcdOp) {
	if op.kind != replica.Propose || op.origin.host == nil {
		return
	}
	_, epoch := h.m.Epochs()
	switch err := op.call.Err; {
	case err == nil && epoch > op.origin.epoch:
		c.w.check.count("etcd writes found after an election")
	case err == mvcc.ErrNoLeader && epoch > op.origin.epoch:
		c.w.check.count("etcd writes to repeat after an election")
	case err != mvcc.ErrUnknown || !h.memberOptions().FastFailover || op.origin.firstWrite:
	case h.rep.Etcd() != op.origin.store:
		c.w.check.count("etcd results hidden by a snapshot")
	case c.lastRole[service{h, op.origin.epoch}] > op.origin.role:
		c.w.check.count("etcd writes lost with a link")
	default:
		c.w.recordFailure("server %d says that the result of a write from epoch %d is unknown",
			h.id, op.origin.epoch)
	}
}

// checkWrites compares the users' writes with the results of the committed transactions. Equal
// requests cannot be told apart, so they are counted.
func (w *World) checkWrites(results []mvcc.Result) {
	committed := map[string][]mvcc.Result{}
	for i, z := range w.committedEtcd() {
		record := string(w.etcd.bodies[z])
		committed[record] = append(committed[record], results[i])
	}
	attempts := map[string]int{}
	for _, op := range w.etcd.ops {
		if op.kind == replica.Propose && op.call.Err != mvcc.ErrNoLeader {
			attempts[string(op.call.Record)]++
		}
	}
	for _, op := range w.etcd.ops {
		if op.kind != replica.Propose {
			continue
		}
		outcomes, tries := committed[string(op.call.Record)], attempts[string(op.call.Record)]
		same := func(r mvcc.Result) bool { return w.sameResult(&r, &op.call.Result) }
		switch {
		case len(outcomes) > tries:
			w.recordFailure("%T %v was executed %d times, but %d attempts could have had an effect",
				op.request, op.request, len(outcomes), tries)
		case op.ended != 0 && !slices.ContainsFunc(outcomes, same):
			w.recordFailure("%T %v was answered with %+v, but its result is one of %+v",
				op.request, op.request, op.call.Result, outcomes)
		}
	}
}

func (w *World) sameResult(a, b *mvcc.Result) bool {
	if a.Response == nil || b.Response == nil {
		return a.Response == b.Response && a.Err == b.Err
	}
	return a.Revision == b.Revision && bytes.Equal(w.marshal(a.Response), w.marshal(b.Response))
}

// leaseAnswer is what a user has been told about a lease that has been granted.
type leaseAnswer struct {
	lease   int64
	exists  bool
	seconds int64
	sent    Time // when the request was sent
	at      Time
}

// recordLeaseAnswer records a successful response if it is about the time of a lease.
func (c *etcdChecker) recordLeaseAnswer(op *etcdOp) {
	a := leaseAnswer{
		lease:   int64(op.call.Lease),
		seconds: op.call.Value,
		sent:    op.origin.at,
		at:      c.w.now,
	}
	grant, granted := op.response.(*pb.LeaseGrantResponse)
	switch {
	case granted:
		a.lease, a.exists, a.seconds = grant.ID, true, grant.TTL
	case op.kind == replica.Renew:
		a.exists = a.seconds > 0
	case op.kind == replica.Remaining:
		a.exists = a.seconds >= 0
	default:
		return
	}
	c.leaseAnswers = append(c.leaseAnswers, a)
}

// fastestSecond is how long a second takes at least on the clock of a server.
const fastestSecond = 940 * Millisecond

// checkLeases checks that no lease has expired before the time that a user was told, and that no
// user was told that a lease is gone before it was revoked.
func (w *World) checkLeases(results []mvcc.Result) {
	type end struct {
		at      Time // when the revocation was proposed
		expired bool
	}
	ends := map[int64]end{}
	for i, z := range w.committedEtcd() {
		r, err := mvcc.DecodeRecord(w.etcd.bodies[z])
		if q, ok := r.Request.(*pb.LeaseRevokeRequest); err == nil && ok && results[i].Err == nil {
			ends[q.ID] = end{w.etcd.loggedAt[z], r.IsInternal()}
		}
	}
	for _, a := range w.etcd.leaseAnswers {
		e, ended := ends[a.lease]
		switch {
		case !a.exists && (!ended || e.at > a.at):
			w.recordFailure("at %v a user was told that lease %d is gone, but it was not",
				a.at, a.lease)
		case e.expired && a.seconds > 0 && e.at < a.sent+Time(a.seconds)*fastestSecond:
			w.recordFailure("lease %d has expired at %v, but a request from %v was told %d s",
				a.lease, e.at, a.sent, a.seconds)
		}
	}
}
