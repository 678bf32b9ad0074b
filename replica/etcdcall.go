package replica

import (
	"cmp"
	"fmt"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/mvcc"
	"zebu/proto"
	"zebu/session"
)

// CallKind is the kind of a [Call]. Its numbers are used in [proto.Ask].
type CallKind int32

// Kinds of calls.
const (
	Propose     CallKind = 1 + iota // a mutation
	ReadPoint                       // everything committed anywhere before the call is applied here
	Renew                           // keeps a lease alive
	Remaining                       // the remaining time of a lease
	Reconfigure                     // changes the configuration of the ensemble
	// TransferLeadership transfers leadership. It is only for [Member.Call] on the leader, and is
	// answered when the leader's role ends.
	TransferLeadership
	ClientURLs // the URLs of all servers' etcd APIs; only for [Member.Call]
)

// Call is a request of the etcd API to the ensemble. The caller passes it to [Member.Call], or to
// [Replica.Call] on a standalone server. When it is answered, [Replica.TakeCalls] returns it.
type Call struct {
	Kind   CallKind
	Record []byte       // Propose proposes this record of package mvcc
	Lease  mvcc.LeaseID // Renew and Remaining use it
	// Joining and Leaving are for Reconfigure, as in a reconfig request.
	Joining, Leaving string
	To               proto.ServerID // TransferLeadership makes this server the leader
	Handle           any            // belongs to the caller

	Result mvcc.Result // Propose sets it
	// Value is the lease's TTL in seconds for Renew, or 0 if there is no such lease. For Remaining,
	// it is the remaining time in seconds, or -1 if there is no such lease.
	Value  int64
	Config string // Reconfigure sets it to the new configuration
	// URLs is for ClientURLs. It has a line for each known URL: the server's id, a space and the
	// URL.
	URLs string
	// Err says why there is no answer. After [mvcc.ErrNoLeader] the call has had no effect and will
	// have none, so it may be repeated.
	Err  error
	Code proto.ErrCode // Reconfigure sets it

	cxid int32
	zxid proto.Zxid // a ReadPoint is answered when this zxid is applied
}

// ask is a question to the leader.
type ask struct {
	id    int64
	calls []*Call
}

// remoteCaller is the Handle of a call from another server.
type remoteCaller struct {
	from  proto.ServerID
	owner session.Owner // the link on which the question came
	ask   proto.Ask
}

func (k *keySpace) finish(c *Call, err error) {
	c.Err = err
	if _, remote := c.Handle.(remoteCaller); remote {
		k.remoteResults = append(k.remoteResults, c)
		return
	}
	k.done = append(k.done, c)
}

// TakeCalls returns the calls that have been answered since the last time.
func (r *Replica) TakeCalls() []*Call {
	done := r.kv.done
	r.kv.done = nil
	return done
}

// Call handles a call. Like Submit, it plans transactions but does not change the state.
func (r *Replica) Call(c *Call) {
	k := &r.kv
	hasLeader := r.role == leading || r.role == forwarding
	switch {
	case k.store == nil || !hasLeader:
		k.finish(c, mvcc.ErrNoLeader)
	case c.Kind == Propose:
		r.propose(c, proto.OpEtcd, c.Record)
	case c.Kind == Reconfigure:
		req := proto.ReconfigRequest{
			JoiningServers: []byte(c.Joining),
			LeavingServers: []byte(c.Leaving),
			CurConfigID:    -1,
		}
		r.propose(c, proto.OpReconfig, req.Append(nil))
	case r.role == forwarding && c.Kind == ReadPoint:
		k.readers = append(k.readers, c)
	case r.role == forwarding:
		r.askLeader(c.Kind, int64(c.Lease), []*Call{c})
	case c.Kind == ReadPoint: // on a standalone server, everything acknowledged is applied
		k.finish(c, nil)
	case c.Kind == Renew:
		r.keepAlive(c)
	default:
		r.answerRemaining(c)
	}
}

// gatewayIDs are the identities of requests from an etcd gateway, which has already checked the
// client's permissions. The first one marks such requests for the leader. No client can have it,
// because there is no such authentication scheme.
var gatewayIDs = []proto.ID{{Scheme: "zebu", ID: "etcd"}, {Scheme: "super"}}

// propose proposes an operation, through the leader if that is another server.
func (r *Replica) propose(c *Call, op proto.OpCode, body []byte) {
	k := &r.kv
	k.cxid++
	c.cxid = k.cxid
	k.waitingForTxn = append(k.waitingForTxn, c)
	if r.role == leading {
		r.plan(nil, 0, k.session, &Request{Xid: c.cxid, Op: op, Body: body, IDs: gatewayIDs})
		return
	}
	f := proto.ForwardedRequest{Session: k.session, Cxid: c.cxid, Op: op, Body: body}
	p := proto.QuorumPacket{
		Type:     proto.PacketRequest,
		Zxid:     -1,
		Data:     f.Append(nil),
		AuthInfo: gatewayIDs,
	}
	r.leaderRequests.packets = append(r.leaderRequests.packets, p)
}

// answerCall answers the call that the transaction just applied comes from.
func (r *Replica) answerCall(hdr *proto.TxnHeader) {
	k := &r.kv
	if r.role != leading && r.role != forwarding {
		return // the key space gets the transaction when service begins
	}
	switch c := k.takeWrite(hdr.ClientID, hdr.Cxid); {
	case c == nil:
	case c.Kind == Reconfigure:
		c.Config, c.Code = string(r.res.Config), r.res.Err
		k.finish(c, nil)
	case hdr.Type != proto.OpEtcd:
		k.finish(c, mvcc.ErrMixedEnsemble)
	default:
		c.Result = k.result
		k.finish(c, nil)
	}
}

// keepAlive handles a keepalive on the leader. If the lease has a checkpoint, it proposes to clear
// that first, so that no later leader starts from the old remaining time.
func (r *Replica) keepAlive(c *Call) {
	if r.renewLease(c) == mvcc.HasCheckpoint {
		r.kv.pendingKeepAlives[c.Lease] = append(r.kv.pendingKeepAlives[c.Lease], c)
		checkpoints := []*pb.LeaseCheckpoint{{ID: int64(c.Lease)}}
		r.proposeEtcd(&pb.LeaseCheckpointRequest{Checkpoints: checkpoints})
	}
}

// renewLease answers a keepalive, or makes it wait for a transaction that has already been
// proposed. It does neither if a checkpoint must be cleared first.
func (r *Replica) renewLease(c *Call) mvcc.Renewal {
	k := &r.kv
	ttl, outcome := k.lessor.Renew(r.now.Mono, c.Lease)
	if outcome == mvcc.Renewed {
		k.leases.Renewed++
	}
	switch outcome {
	case mvcc.Renewed, mvcc.Missing:
		r.answerLease(c, ttl)
	case mvcc.Expired, mvcc.Clearing:
		k.pendingKeepAlives[c.Lease] = append(k.pendingKeepAlives[c.Lease], c)
	}
	return outcome
}

// askLeader sends the leader a question.
func (r *Replica) askLeader(kind CallKind, value int64, calls []*Call) {
	k := &r.kv
	k.lastAsk++
	k.asks = append(k.asks, ask{k.lastAsk, calls})
	a := proto.Ask{Kind: int32(kind), ID: k.lastAsk, Value: value}
	if kind == ClientURLs {
		a.Text = k.url
	}
	r.leaderRequests.packets = append(r.leaderRequests.packets, askPacket(a))
}

// askReadPoint asks the leader for a read point. It asks once for all calls that have arrived
// while the previous question was pending, so the number of questions does not grow with the load.
// The leader answers each question as long as it leads.
func (r *Replica) askReadPoint() {
	if k := &r.kv; len(k.readers) > 0 && k.readPointAsk == 0 {
		r.askLeader(ReadPoint, 0, k.readers)
		k.readers, k.readPointAsk = nil, k.lastAsk
	}
}

// handleAnswer handles the leader's answer to a question.
func (r *Replica) handleAnswer(a proto.Ask) {
	k := &r.kv
	if a.ID == k.readPointAsk {
		k.readPointAsk = 0
	}
	i, found := slices.BinarySearchFunc(k.asks, a.ID, func(q ask, id int64) int {
		return cmp.Compare(q.id, id)
	})
	if !found {
		return
	}
	calls := k.asks[i].calls
	k.asks[i].calls = nil
	for len(k.asks) > 0 && k.asks[0].calls == nil {
		k.asks = k.asks[1:]
	}
	for _, c := range calls {
		if c.Kind == ReadPoint {
			r.finishAt(c, proto.Zxid(a.Value))
			continue
		}
		c.Value, c.URLs = a.Value, a.Text
		k.finish(c, nil)
	}
}

// finishAt answers a call when transaction z has been applied.
func (r *Replica) finishAt(c *Call, z proto.Zxid) {
	c.zxid = z
	if z <= r.applied {
		r.kv.finish(c, nil)
		return
	}
	r.kv.waitingForZxid = append(r.kv.waitingForZxid, c)
}

// finishAppliedReads answers the calls whose transaction has been applied now.
func (r *Replica) finishAppliedReads() {
	k := &r.kv
	if len(k.waitingForZxid) == 0 {
		return
	}
	left := k.waitingForZxid[:0]
	for _, c := range k.waitingForZxid {
		if c.zxid <= r.applied {
			k.finish(c, nil)
		} else {
			left = append(left, c)
		}
	}
	clear(k.waitingForZxid[len(left):])
	k.waitingForZxid = left
}

// Call handles a call; see [Replica.Call].
func (m *Member) Call(c *Call) {
	if m.holdCall(c) {
		return
	}
	switch {
	case c.Kind == TransferLeadership:
		m.transferLeadership(c)
	case c.Kind == Propose && m.r.role == leading && !m.allServeEtcd():
		m.r.kv.finish(c, mvcc.ErrMixedEnsemble)
	case c.Kind == Reconfigure && m.r.role == leading:
		m.updatePlanner()
		m.r.Call(c)
	case m.r.role == forwarding && !m.peers.servesEtcd(m.leaderID):
		m.r.kv.finish(c, mvcc.ErrMixedEnsemble)
	case c.Kind == ClientURLs && m.r.role == leading:
		c.URLs = m.clientURLs()
		m.r.kv.finish(c, nil)
	case c.Kind == ReadPoint && m.r.role == leading:
		m.readers = append(m.readers, pendingReadPoint{m.leader.Confirm(), c})
	default:
		m.r.Call(c)
	}
}

// pendingReadPoint is a call for a read point or for a lease. It waits for the confirmation that
// this server still leads.
type pendingReadPoint struct {
	ticket uint64
	call   *Call
}

// readPoint returns the zxid of the last transaction that has been committed here, applied or not.
func (m *Member) readPoint() proto.Zxid {
	z := m.r.applied
	for i := range m.toDeliver.queue {
		if d := &m.toDeliver.queue[i]; d.Txn.Zxid > z {
			z = d.Txn.Zxid
		}
	}
	return z
}

// answerReaders answers the calls that have waited for a confirmation, up to the given ticket.
func (m *Member) answerReaders(ticket uint64) {
	z := m.readPoint()
	n := 0
	for ; n < len(m.readers) && m.readers[n].ticket <= ticket; n++ {
		c := m.readers[n].call
		if c.Kind != ReadPoint {
			m.r.kv.finish(c, nil)
			continue
		}
		c.Value = int64(z)
		// The other server waits until z is applied there.
		if _, remote := c.Handle.(remoteCaller); remote {
			m.r.kv.finish(c, nil)
			continue
		}
		m.r.finishAt(c, z)
	}
	m.readers = append(m.readers[:0], m.readers[n:]...)
}

// failReaders ends the calls that waited for a confirmation.
func (m *Member) failReaders() {
	for i := range m.readers {
		m.r.kv.finish(m.readers[i].call, mvcc.ErrFenced)
	}
	m.readers = nil
}

// handleAsk handles a question from another server.
func (m *Member) handleAsk(from proto.ServerID, data []byte) error {
	a, err := proto.DecodeAsk(data)
	if err != nil {
		return err
	}
	if a.Kind == askForDigest || a.Kind == askSameDigest || a.Kind == askOtherDigest {
		m.handleKeyReport(from, a)
		return nil
	}
	if a.Kind == askOwnSpace {
		m.handleSpaceReport(from, a)
		return nil
	}
	caller := remoteCaller{from, m.owners[from], a}
	c := &Call{Kind: CallKind(a.Kind), Lease: mvcc.LeaseID(a.Value), Handle: caller}
	switch c.Kind {
	case ClientURLs:
		m.peers.urls[from] = a.Text
		m.Call(c)
		return nil
	case ReadPoint, Renew, Remaining:
		if c.Kind == ReadPoint && m.leader.ConfirmedBy(from) {
			c.Value = int64(m.readPoint())
			m.r.kv.finish(c, nil)
			return nil
		}
		m.Call(c)
		return nil
	}
	return fmt.Errorf("unknown question %d", a.Kind)
}

// planForwardedEtcd plans a mutation that a learner has forwarded. A mutation that cannot be
// applied must not get into the log.
func (m *Member) planForwardedEtcd(f *proto.ForwardedRequest) error {
	if _, err := mvcc.DecodeRecord(f.Body); err != nil {
		return err
	}
	op := proto.OpEtcd
	if !m.r.opt.Etcd || !m.allServeEtcd() {
		op = proto.OpError
	}
	m.r.plan(nil, 0, f.Session, &Request{Xid: f.Cxid, Op: op, Body: f.Body})
	return nil
}

// answerAsks sends the finished answers to the questions of other servers. It skips those whose
// link has been closed or replaced, because a restarted server uses the same ids again.
func (m *Member) answerAsks() {
	k := &m.r.kv
	for _, c := range k.remoteResults {
		q, _ := c.Handle.(remoteCaller)
		if m.leader == nil || m.owners[q.from] != q.owner || c.Err != nil {
			continue
		}
		q.ask.Value, q.ask.Text = c.Value, c.URLs
		m.leader.Send(q.from, askPacket(q.ask))
	}
	k.remoteResults = nil
}

// snapshotFor returns the current state for a learner.
func (m *Member) snapshotFor(to proto.ServerID) Snapshot {
	s := Snapshot{To: to, Image: m.r.Image()}
	if store := m.r.kv.store; store != nil && m.SharesEtcd(to) {
		s.Etcd, s.Tail = true, m.r.EtcdTail()
		for b := store.ForceTake(); b != nil; b = store.ForceTake() {
			s.Marks = append(s.Marks, b)
		}
	}
	return s
}
