package sim

import (
	"bytes"
	"fmt"
	"math"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/mvcc"
	"zebu/proto"
	"zebu/replica"
)

// etcdOp is one request of a user.
type etcdOp struct {
	user    *etcdUser
	kind    replica.CallKind
	request mvcc.Message // also set for reads; nil for Renew and Remaining
	call    *replica.Call
	origin  callOrigin

	started, ended int64 // times in the history; ended is 0 if the outcome is unknown
	response       mvcc.Message
	revision       int64 // the revision in the response
	dropped        bool  // the request was never proposed
	refused        error // why the request changed nothing

	isAnswered bool // its user may have stopped waiting before
	isRead     bool // the keys were read at readAt, with the result response or readErr
	readAt     proto.Zxid
	readErr    error

	unread *mvcc.Values // see [etcdOp.ReadLater]
}

// etcdUser sends requests of the etcd API, one after the other, to any server.
type etcdUser struct {
	w    *World
	id   int
	op   *etcdOp
	done int // number of responses
	idle bool
}

func (u *etcdUser) start() {
	u.w.after(Time(u.w.intn(int(Second))), u.sendRequest)
}

// longLease is the longest TTL of leases, in seconds.
const longLease = 10

// etcdTimeout is how long a user waits for a response.
const etcdTimeout = 5 * Second

// maxEtcdPause is the longest pause between two requests of a user. With more requests the history
// would be too long to check.
const maxEtcdPause = 300 * Millisecond

// sendRequest sends a request.
func (u *etcdUser) sendRequest() {
	w := u.w
	h := w.hosts[w.intn(len(w.hosts))]
	if u.idle || u.op != nil || w.failure != "" {
		return
	}
	if h.isSpare { // no user knows of it
		h = w.hosts[w.intn(w.o.Voters)]
	}
	if !h.up || h.m == nil || h.paused {
		u.start()
		return
	}
	op := &etcdOp{kind: replica.Propose}
	u.choose(op)
	u.send(h, op, mvcc.LeaseID(w.etcd.lease))
	w.after(etcdTimeout, func() { // the server may have crashed
		if u.op == op {
			u.op = nil
			u.start()
		}
	})
}

// send sends a request to a server. Only Renew and Remaining use the lease.
func (u *etcdUser) send(h *Host, op *etcdOp, lease mvcc.LeaseID) {
	c := &u.w.etcd
	u.op, op.user, op.started = op, u, c.tick()
	op.call = &replica.Call{Kind: op.kind, Caller: op, Lease: lease}
	if op.kind == replica.Propose {
		r := mvcc.NewRecord(op.request)
		r.User = fmt.Sprint(op.started) // tells equal requests apart
		var err error
		if op.call.Record, err = r.Encode(); err != nil {
			u.w.recordFailure("%v", err)
		}
	}
	if op.request != nil {
		c.ops = append(c.ops, op)
	}
	op.send(h)
}

// choose sets op to a random request.
func (u *etcdUser) choose(op *etcdOp) {
	w, c := u.w, &u.w.etcd
	key := []byte(fmt.Sprintf("k%d", w.intn(w.o.Keys)))
	switch n := w.intn(20); {
	// etcd's model needs to see the empty key space first
	case n < 5 || len(c.ops) < 2*len(w.users):
		op.kind, op.request = replica.ReadIndex, u.read(key)
	case n == 5:
		ttl := int64(1 + w.intn(3))
		if w.chance(2) {
			ttl = longLease
		}
		op.request = &pb.LeaseGrantRequest{ID: int64(c.next()), TTL: ttl}
	case n == 6 && c.lease != 0:
		op.kind = replica.Renew
	case n == 19 && c.lease != 0:
		op.kind = replica.Remaining
	case n == 7 && c.lease != 0:
		op.request = &pb.LeaseRevokeRequest{ID: c.lease}
	case n < 10 && c.lease != 0:
		op.request = &pb.PutRequest{Key: key, Value: c.value(), Lease: c.lease}
	case n < 12:
		op.request = &pb.DeleteRangeRequest{Key: key, PrevKv: n == 10}
	case n < 16:
		op.request = u.txn(key)
	case n == 16:
		op.request = &pb.CompactionRequest{Revision: c.seen - int64(w.intn(20))}
	default:
		op.request = &pb.PutRequest{Key: key, Value: c.value(), PrevKv: n == 17}
	}
}

// read returns a read of one key or several, at the current or an older revision.
func (u *etcdUser) read(key []byte) *pb.RangeRequest {
	w := u.w
	r := &pb.RangeRequest{Key: key}
	if w.chance(3) {
		r.Key, r.RangeEnd, r.Limit = []byte("k"), []byte("l"), int64(w.intn(4))
	}
	if w.etcd.seen > 1 && w.chance(3) {
		r.Revision = max(1, w.etcd.seen-int64(w.intn(8)))
	}
	return r
}

// txn returns a transaction that changes a key if it still has the known revision, and reads it
// otherwise. Kubernetes uses such transactions.
func (u *etcdUser) txn(key []byte) *pb.TxnRequest {
	w, c := u.w, &u.w.etcd
	get := &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: key}}
	q := &pb.TxnRequest{
		Compare: []*pb.Compare{{
			Key:         key,
			Target:      pb.Compare_MOD,
			Result:      pb.Compare_EQUAL,
			TargetUnion: &pb.Compare_ModRevision{ModRevision: c.acked[string(key)]},
		}},
		Failure: []*pb.RequestOp{{Request: get}},
	}
	if w.chance(4) {
		remove := &pb.RequestOp_RequestDeleteRange{
			RequestDeleteRange: &pb.DeleteRangeRequest{Key: key},
		}
		q.Success = []*pb.RequestOp{{Request: remove}}
		return q
	}
	put := func(key []byte) *pb.RequestOp {
		request := &pb.PutRequest{Key: key, Value: c.value()}
		return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: request}}
	}
	q.Success = []*pb.RequestOp{put(key)}
	other := fmt.Appendf(nil, "k%d", w.intn(w.o.Keys))
	if w.chance(2) && string(other) != string(key) {
		q.Success = append(q.Success, put(other))
	}
	return q
}

// answerEtcd passes the results of calls to the users.
func (h *Host) answerEtcd() {
	for _, c := range h.rep.TakeCalls() {
		if c.Caller != nil {
			c.Caller.Answered()
		}
	}
}

// Answered checks the result of the call, and passes it to its user.
func (op *etcdOp) Answered() {
	h := op.origin.host
	if op.unread != nil {
		if err := op.unread.Fill(func(int) error { return nil }); err != nil {
			h.w.recordFailure("server %d cannot complete a response: %v", h.id, err)
		}
		op.unread.Close()
	}
	h.w.etcd.checkOutcome(h, op)
	u := op.user
	if u == nil || u.op != op { // no user waits for the response
		return
	}
	h.finishEtcd(op)
	u.op = nil
	u.done++
	h.w.after(h.w.o.Think+Time(h.w.intn(int(maxEtcdPause))), u.sendRequest)
}

// sendEtcdEvents passes the responses of watches to their users.
func (h *Host) sendEtcdEvents() {
	for _, d := range h.rep.TakeEtcdWatchResponses() {
		h.w.etcd.received(h, d)
	}
}

// ReadLater postpones the reading of values, as a server does.
func (op *etcdOp) ReadLater(values *mvcc.Values) { op.unread = values }

// finishEtcd handles the result of a call. For a read it reads the key space after the read index.
func (h *Host) finishEtcd(op *etcdOp) {
	c := &h.w.etcd
	err := op.call.Err
	op.dropped, op.refused = err == mvcc.ErrNoLeader, op.call.Result.Err
	if err == nil {
		err = op.call.Result.Err
	}
	read, reads := op.request.(*pb.RangeRequest)
	switch {
	case err != nil:
	case reads:
		var resp *pb.RangeResponse
		if resp, err = h.rep.Etcd().Range(read); err == nil {
			op.response, op.revision = resp, resp.Header.Revision
		}
		op.isRead, op.readAt, op.readErr = true, h.rep.Applied(), err
	default:
		op.response, op.revision = op.call.Result.Response, op.call.Result.Revision
	}
	if err == nil || op.refused != nil {
		op.ended = c.tick()
	}
	if err != nil {
		h.w.check.count("etcd refusals")
		return
	}
	h.w.check.count("etcd answers")
	c.recordAnswer(op)
}

// recordAnswer records what users learn from a response. checkEtcd checks it.
func (c *etcdChecker) recordAnswer(op *etcdOp) {
	c.recordLeaseAnswer(op)
	c.seen = max(c.seen, op.revision)
	switch q := op.request.(type) {
	case *pb.LeaseGrantRequest:
		c.lease = q.ID
	case *pb.PutRequest:
		c.acked[string(q.Key)] = op.revision
	case *pb.RangeRequest:
		for _, kv := range op.response.(*pb.RangeResponse).Kvs {
			if q.Revision == 0 {
				c.acked[string(kv.Key)] = kv.ModRevision
			}
		}
	}
}

// etcdChecker checks the requests and responses of the etcd API.
type etcdChecker struct {
	w         *World
	lastID    int
	clock     int64            // gives every event of the history its own time
	seen      int64            // the newest revision that any user has seen
	acked     map[string]int64 // by key, a revision that a user has seen recently
	lease     int64            // the last one
	ops       []*etcdOp
	reconfigs []*etcdOp // the calls that change the members
	at        map[proto.Zxid]etcdState
	logged    map[proto.Zxid]int64 // time when a transaction was first in a log
	bodies    map[proto.Zxid][]byte
	zxids     map[string]proto.Zxid // by body
	first     *mvcc.Memory          // the key space with which the ensemble began

	loggedAt     map[proto.Zxid]Time // like logged, in virtual time
	leaseAnswers []leaseAnswer

	watchers []*etcdWatcher
	streams  map[mvcc.StreamID]*etcdWatcher
}

// etcdState is the state that must be the same on all servers at a zxid.
type etcdState struct {
	revision, size int64
	time           int64 // when the first server reached it
}

func (c *etcdChecker) init(w *World) {
	*c = etcdChecker{
		w:        w,
		acked:    map[string]int64{},
		at:       map[proto.Zxid]etcdState{},
		logged:   map[proto.Zxid]int64{},
		loggedAt: map[proto.Zxid]Time{},
		bodies:   map[proto.Zxid][]byte{},
		zxids:    map[string]proto.Zxid{},
		streams:  map[mvcc.StreamID]*etcdWatcher{},
		first:    new(mvcc.Memory),
	}
}

func (c *etcdChecker) next() int { c.lastID++; return c.lastID }

func (c *etcdChecker) tick() int64 { c.clock++; return c.clock }

func (c *etcdChecker) value() []byte { return []byte(fmt.Sprintf("v%d", c.next())) }

// log records an etcd transaction that a server is about to log.
func (c *etcdChecker) log(z proto.Zxid, record []byte) {
	if _, known := c.logged[z]; !known {
		c.logged[z], c.bodies[z] = c.tick(), bytes.Clone(record)
		c.loggedAt[z], c.zxids[string(record)] = c.w.now, z
	}
}

// checkState checks that all serving servers have the same revision and size at the same zxid.
func (c *etcdChecker) checkState(h *Host) {
	store := h.rep.Etcd()
	if store == nil || !h.m.Serving() || h.rep.EtcdWaiting() > 0 || h.w.keysMayDiffer {
		return
	}
	size := store.Size()
	if store.Compacting() {
		size = math.MinInt64
	}
	z := store.Applied()
	known, ok := c.at[z]
	switch {
	case !ok:
		known = etcdState{store.Revision(), size, c.tick()}
	case known.revision != store.Revision(), known.size != size && min(known.size, size) >= 0:
		h.w.recordFailure("server %d: etcd at %s: revision %d with %d bytes, "+
			"on other servers %d with %d",
			h.id, lazyZxid(z), store.Revision(), size, known.revision, known.size)
	}
	known.size = max(known.size, size)
	c.at[z] = known
}
