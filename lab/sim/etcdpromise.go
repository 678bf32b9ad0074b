package sim

import (
	"bytes"
	"fmt"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/mvcc"
	"zebu/proto"
	"zebu/quorum"
	"zebu/replica"
)

// This file checks what users of the etcd API are promised about changes of leader: a write is
// executed at most once, gets its true result, and does not fail without need. A lease lasts as
// long as its user was told.

// callOrigin is the state of a server when it got a call.
type callOrigin struct {
	at        Time
	host      *Host
	role      int // the number of role changes
	epoch     proto.Epoch
	store     *mvcc.Store
	committed proto.Zxid // the last one of the ensemble
	serving   bool
	// firstWrite means that the key space is empty, so the leader may refuse a write. It is empty
	// again when all leases have ended without a key, and a snapshot then hides their transactions.
	firstWrite bool
}

// send passes a call to a server.
func (op *etcdOp) send(h *Host) {
	h.input(func() {
		_, epoch := h.m.Epochs()
		op.origin = callOrigin{
			at:         h.w.now,
			host:       h,
			role:       h.roleChanges,
			epoch:      epoch,
			store:      h.rep.Etcd(),
			committed:  h.w.check.lastCommitted(),
			serving:    h.m.Serving() && h.service.role == h.roleChanges,
			firstWrite: (h.rep.Etcd() == nil || h.rep.Etcd().Empty()) && !h.w.o.allEtcd,
		}
		h.openCalls = append(h.openCalls, op)
		h.m.Call(op.call)
	})
}

// administer passes a call of an operator to a server. Only the checks wait for its answer.
func (h *Host) administer(call *replica.Call) *etcdOp {
	op := &etcdOp{kind: call.Kind, call: call}
	call.Caller = op
	if call.Reconfig != nil {
		h.w.etcd.reconfigs = append(h.w.etcd.reconfigs, op)
	}
	op.send(h)
	return op
}

// name describes the call for a failure.
func (op *etcdOp) name() string {
	switch c := op.call; {
	case c.Reconfig != nil:
		return "a reconfiguration"
	case c.Transfer != nil:
		return "a leadership transfer"
	case c.Admin != nil:
		return "an admin action"
	}
	return fmt.Sprint("a call of kind ", op.kind)
}

// checkOpenCalls checks that a server's calls still have something to wait for. Only a write can
// outlast the role in which it was sent, and no call outlasts its epoch or its transaction.
func (h *Host) checkOpenCalls() {
	_, epoch := h.m.Epochs()
	for _, op := range h.openCalls {
		z, isLogged := h.w.etcd.zxids[string(op.call.Record)]
		isApplied := isLogged && h.w.check.isCommitted[z] && z <= h.rep.Applied()
		isOwed := h.m.Serving() && (epoch > op.origin.epoch || isApplied)
		if op.kind != replica.Propose {
			isOwed = !h.m.Serving() || h.roleChanges != op.origin.role
		}
		if isOwed {
			h.w.recordFailure("server %d does not answer %s from %v in epoch %d",
				h.id, op.name(), op.origin.at, op.origin.epoch)
		}
	}
}

// checkCallsEnd checks that all calls are answered, when there are no more faults.
func (w *World) checkCallsEnd() {
	waits := func(h *Host) bool { return len(h.openCalls) > 0 }
	allAnswered := func() bool { return !slices.ContainsFunc(w.members(), waits) }
	if !w.Await(w.recoveryTimeout(), allAnswered) {
		w.recordFailure("an etcd call is never answered: %s", w.describe())
	}
}

// checkOutcome checks that a call is answered once, and fails only if it must.
func (c *etcdChecker) checkOutcome(h *Host, op *etcdOp) {
	i := slices.Index(h.openCalls, op)
	if i < 0 {
		c.w.recordFailure("server %d answers %s twice", h.id, op.name())
		return
	}
	h.openCalls, op.isAnswered = slices.Delete(h.openCalls, i, i+1), true
	err := op.call.Err
	if err != nil && !c.mayFail(h, op) {
		c.w.recordFailure("server %d ends %s from epoch %d without need: %v",
			h.id, op.name(), op.origin.epoch, err)
	}
	switch _, epoch := h.m.Epochs(); {
	case op.kind != replica.Propose:
	case epoch > op.origin.epoch && err == nil:
		c.w.check.count("etcd writes found after an election")
	case epoch > op.origin.epoch && err == mvcc.ErrNoLeader:
		c.w.check.count("etcd writes to repeat after an election")
	case op.origin.serving && h.m.Serving() && err == mvcc.ErrNoLeader:
		c.w.check.count("etcd writes lost with a link")
	}
	isAboutLease := op.kind == replica.Renew || op.kind == replica.Remaining
	if (isAboutLease || op.kind == replica.ReadIndex) && err == nil {
		h.checkConfirmed("a call", op.origin.at)
	}
	if op.call.Reconfig != nil && err == nil {
		c.checkReconfiguration(h, op)
	}
	if op.kind == replica.ReadIndex && err == nil && h.rep.Applied() < op.origin.committed {
		c.w.recordFailure("server %d allows a read at %s, want at least %s",
			h.id, lazyZxid(h.rep.Applied()), lazyZxid(op.origin.committed))
	}
}

// checkReconfiguration checks that a change of the members is answered with its configuration, if
// it has succeeded.
func (c *etcdChecker) checkReconfiguration(h *Host, op *etcdOp) {
	check := &c.w.check
	for z := h.rep.Applied(); op.call.Reconfig.Code == proto.OK; z = check.previous(z) {
		z = check.lastReconfig(z, op.origin.committed)
		if z == 0 {
			c.w.recordFailure("server %d reports the configuration %q, but no transaction has it",
				h.id, op.call.Reconfig.Config)
		}
		if z == 0 || check.txns[z].config.String() == op.call.Reconfig.Config {
			return
		}
	}
}

// checkRefusedReconfigs checks that each committed change of the members comes from a call that has
// not been refused. With etcd's flags, no ZooKeeper client asks for one.
func (w *World) checkRefusedReconfigs() {
	calls := slices.Clone(w.etcd.reconfigs)
	before := w.config
	for _, z := range w.check.committed {
		x := w.check.txns[z]
		if !w.o.allEtcd || x.config == nil {
			continue
		}
		isPromoted := func(m quorum.Member) bool {
			return m.AwaitsPromotion() && x.config.Voters().Has(m.ID)
		}
		isLeadersOwn := slices.ContainsFunc(before.Members, isPromoted)
		before = x.config
		if isLeadersOwn {
			continue
		}
		i := slices.IndexFunc(calls, func(op *etcdOp) bool {
			server := proto.ServerID(uint64(x.hdr.ClientID) >> 56) // a session id begins with it
			isRefused := op.call.Reconfig.Code != proto.OK ||
				(op.call.Err != nil && op.call.Err != mvcc.ErrUnknown)
			return !isRefused && op.origin.epoch == z.Epoch() && op.origin.host.id == server
		})
		if i < 0 {
			w.recordFailure("%s changes the members, but that call was refused", lazyZxid(z))
			return
		}
		calls = slices.Delete(calls, i, i+1)
	}
}

// mayFail reports whether a server has a reason for the error of a call. A write has an unknown
// result only if the server cannot know it, which is after a snapshot.
func (c *etcdChecker) mayFail(h *Host, op *etcdOp) bool {
	o, isWrite := &op.origin, op.kind == replica.Propose || op.call.Reconfig != nil
	isInterrupted := !o.serving || !h.m.Serving() || h.roleChanges != o.role
	switch op.call.Err {
	case mvcc.ErrNoLeader:
		return isInterrupted || (op.call.Transfer != nil && h.role != proto.Leading)
	case mvcc.ErrFenced:
		return isInterrupted && !isWrite
	case mvcc.ErrMixedEnsemble:
		return o.firstWrite && op.kind == replica.Propose
	case mvcc.ErrKeysDiffer:
		return c.w.keysMayDiffer
	case mvcc.ErrUnknown:
	default:
		return op.call.Transfer != nil // it has many reasons of its own
	}
	switch {
	case !isWrite || !isInterrupted:
		return false
	case !h.memberOptions().FastFailover || op.call.Reconfig != nil:
	case h.rep.Etcd() != o.store:
		c.w.check.count("etcd results hidden by a snapshot")
	default:
		return false
	}
	return true
}

// checkWrites compares the users' writes with the results of the committed transactions. None is
// executed twice, and a refused one never.
func (w *World) checkWrites(results []mvcc.Result) {
	committed := map[string][]mvcc.Result{}
	for i, z := range w.committedEtcd() {
		record := string(w.etcd.bodies[z])
		committed[record] = append(committed[record], results[i])
	}
	for _, op := range w.etcd.ops {
		outcomes, err := committed[string(op.call.Record)], op.call.Err
		switch {
		case op.kind != replica.Propose:
		case len(outcomes) > 1:
			w.recordFailure("%T %v was executed %d times", op.request, op.request, len(outcomes))
		case !op.isAnswered || err == mvcc.ErrUnknown:
		case err != nil && len(outcomes) > 0:
			w.recordFailure("%T %v was refused with %q, but executed", op.request, op.request, err)
		case err == nil && (len(outcomes) == 0 || !w.sameResult(&outcomes[0], &op.call.Result)):
			w.recordFailure("%T %v: got %+v, want %+v",
				op.request, op.request, op.call.Result, outcomes)
		}
	}
}

func (w *World) sameResult(a, b *mvcc.Result) bool {
	return a.Err == b.Err && a.Revision == b.Revision && w.sameMessage(a.Response, b.Response)
}

func (w *World) sameMessage(a, b mvcc.Message) bool {
	if a == nil || b == nil {
		return a == b
	}
	return bytes.Equal(w.marshal(a), w.marshal(b))
}

// leaseAnswer is what a user has been told about a lease that has been granted.
type leaseAnswer struct {
	lease     int64
	exists    bool
	seconds   int64
	isRenewal bool
	committed proto.Zxid // the last one when the request was sent
	sent      Time       // when the request was sent
	at        Time
}

// recordLeaseAnswer records a successful response if it is about the time of a lease.
func (c *etcdChecker) recordLeaseAnswer(op *etcdOp) {
	a := leaseAnswer{
		lease:     int64(op.call.Lease),
		seconds:   op.call.Value,
		isRenewal: op.kind == replica.Renew,
		committed: op.origin.committed,
		sent:      op.origin.at,
		at:        c.w.now,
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

// leaseLife is what the committed transactions say about a lease.
type leaseLife struct {
	ttl     int64
	end     proto.Zxid // its revocation, or 0
	expired bool
}

func (w *World) leaseLives(results []mvcc.Result) map[int64]leaseLife {
	lives := map[int64]leaseLife{}
	for i, z := range w.committedEtcd() {
		r, err := mvcc.DecodeRecord(w.etcd.bodies[z])
		if err != nil || results[i].Err != nil {
			continue
		}
		switch q := r.Request.(type) {
		case *pb.LeaseGrantRequest:
			lives[q.ID] = leaseLife{ttl: q.TTL}
		case *pb.LeaseRevokeRequest:
			lives[q.ID] = leaseLife{lives[q.ID].ttl, z, r.IsInternal()}
		}
	}
	return lives
}

// checkLeases checks the answers about leases. A lease exists until its revocation. It does not
// expire before the time that a user was told, and no later answer takes that time back.
func (w *World) checkLeases(results []mvcc.Result) {
	lives := w.leaseLives(results)
	promises := map[int64]leaseAnswer{} // the last grant or renewal
	for _, a := range w.etcd.leaseAnswers {
		l, p := lives[a.lease], promises[a.lease]
		endedAt := w.etcd.loggedAt[l.end]
		switch {
		case !a.exists && (l.end == 0 || endedAt > a.at):
			w.recordFailure("at %v a user was told that lease %d is gone, but it was not",
				a.at, a.lease)
		case !a.exists:
		case l.end != 0 && l.end <= a.committed:
			w.recordFailure("at %v a user was told that lease %d exists, but %s has revoked it",
				a.at, a.lease, lazyZxid(l.end))
		case a.seconds > l.ttl || (a.isRenewal && a.seconds != l.ttl):
			w.recordFailure("at %v a user was told %d s for lease %d, whose TTL is %d s",
				a.at, a.seconds, a.lease, l.ttl)
		case l.expired && a.seconds > 0 && endedAt < a.sent+Time(a.seconds)*fastestSecond:
			w.recordFailure("lease %d has expired at %v, but a request from %v was told %d s",
				a.lease, endedAt, a.sent, a.seconds)
		case p.at < a.sent && a.at < p.sent+Time(p.seconds-a.seconds-1)*fastestSecond:
			w.recordFailure("at %v a user was told %d s for lease %d, but %d s at %v",
				a.at, a.seconds, a.lease, p.seconds, p.at)
		case a.seconds == l.ttl:
			promises[a.lease] = a
		}
	}
}
