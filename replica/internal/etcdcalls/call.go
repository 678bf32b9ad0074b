package etcdcalls

import (
	"zebu/mvcc"
	"zebu/proto"
	"zebu/proto/adminaction"
	"zebu/replica/internal/extension"
	"zebu/replica/internal/learners"
	"zebu/zab"
)

// CallKind says what a [Call] of the etcd API requests. For a call that a learner sends to its
// leader in an ASK packet, it is also the packet's kind.
type CallKind = int32

// The kinds of calls.
const (
	Propose    CallKind = 1                       // execute an etcd write
	ReadIndex           = extension.AskReadIndex  // wait until a read is linearizable
	Renew               = extension.AskKeepAlive  // keep a lease alive
	Remaining           = extension.AskRemaining  // get the remaining time of a lease
	ClientURLs          = extension.AskClientURLs // get the members' etcd client URLs
)

// Call is a request whose caller waits for the result. Exactly one of Kind, Reconfig, Transfer and
// Admin is set. Once the call has completed, [Dispatcher.TakeCalls] returns it.
type Call struct {
	Kind     CallKind
	Reconfig *Reconfiguration
	Transfer *Transfer
	Admin    *AdminAction
	Caller   Caller // nil if nobody waits in this process

	Record []byte       // for Propose: the write, encoded by package mvcc
	Lease  mvcc.LeaseID // for Renew and Remaining: the lease
	// ForTree marks a ReadIndex for a read of znodes. It needs no etcd key space on any server.
	ForTree bool

	Result mvcc.Result // the result of a Propose
	// Value is the result of a lease call, in seconds. For Renew, it is the TTL, or 0 if there is
	// no such lease. For Remaining, it is the time left, or -1 if there is no such lease.
	Value int64
	URLs  map[proto.ServerID]string // the result of ClientURLs: the URLs that the leader knows
	// Err says why the call has failed. After [mvcc.ErrNoLeader], the call has had no effect and
	// will have none, so it may be retried.
	Err error

	cxid   int32         // identifies the transaction of a write
	zxid   proto.Zxid    // a ReadIndex or an admin action completes only once this zxid is applied
	remote *remoteCaller // nil for this server's own calls
}

// Reconfiguration adds and removes members. Its result is valid once its call has succeeded.
type Reconfiguration struct {
	Joining, Leaving string // in the format of ZooKeeper's reconfig request

	Code   proto.ErrCode // the result
	Config string        // the new configuration, if Code is OK
}

// Transfer makes the voter To the leader. For [proto.NoServer], the leader chooses its successor.
type Transfer struct{ To proto.ServerID }

// AdminAction sets or lifts a rate limit, or terminates a session. It needs no etcd key space.
type AdminAction struct {
	Request   adminaction.Request
	Malformed error              // on the leader: why a learner's Request could not be decoded
	Answer    adminaction.Answer // valid once the call has succeeded
}

// Caller waits for a call.
type Caller interface {
	// ReadLater leaves the values of a write's response to the caller, who reads them outside the
	// loop; see [mvcc.Store.StartApply].
	ReadLater(*mvcc.Values)
	// Answered is for the loop to call, after [Dispatcher.TakeCalls] has returned the call.
	Answered()
}

// remoteCaller is the learner for which the leader handles a call.
type remoteCaller struct {
	link *learners.Link // to respond on
	ask  proto.Ask
}

// RemoteCall returns the call with which the leader handles a learner's ASK request.
func RemoteCall(from *learners.Link, a proto.Ask) *Call {
	caller := &remoteCaller{from, a}
	if a.Kind == extension.AskAdminAction {
		req, err := adminaction.Decode[adminaction.Request](a.Text)
		return &Call{Admin: &AdminAction{Request: req, Malformed: err}, remote: caller}
	}
	return &Call{Kind: a.Kind, Lease: mvcc.LeaseID(a.Value), remote: caller}
}

// RemoteLink returns the link on which a learner has asked for c, or nil if c is this server's own.
func RemoteLink(c *Call) *learners.Link {
	if c.remote == nil {
		return nil
	}
	return c.remote.link
}

// Call starts to handle c. The leader of an ensemble does not pass ReadIndex calls to this method:
// replica.Member handles them, because they need a quorum's confirmation.
func (d *Dispatcher) Call(c *Call) {
	s := d.service
	switch {
	case s == nil || (d.store == nil && c.Admin == nil && !c.ForTree):
		d.Finish(c, mvcc.ErrNoLeader)
	case c.Kind == Propose:
		d.propose(c, proto.OpEtcd, c.Record)
	case c.Reconfig != nil:
		req := proto.ReconfigRequest{
			JoiningServers: []byte(c.Reconfig.Joining),
			LeavingServers: []byte(c.Reconfig.Leaving),
			CurConfigID:    -1,
		}
		d.propose(c, proto.OpReconfig, req.Append(nil))
	case s.role == Learner && c.Kind == ReadIndex:
		s.readers = append(s.readers, c)
	case s.role == Learner && c.Admin != nil:
		text := adminaction.Encode(c.Admin.Request)
		d.askLeader(proto.Ask{Kind: extension.AskAdminAction, Text: text}, c)
	case s.role == Learner:
		d.askLeader(proto.Ask{Kind: c.Kind, Value: int64(c.Lease)}, c)
	case c.Kind == ReadIndex: // on a standalone server, everything acknowledged is applied
		d.Finish(c, nil)
	case c.Kind == Renew:
		d.keepAlive(c)
	default:
		d.answerRemaining(c)
	}
}

// Finish completes a call. err is nil if it has succeeded.
func (d *Dispatcher) Finish(c *Call, err error) {
	c.Err = err
	if c.remote != nil {
		d.remoteDone = append(d.remoteDone, c)
		return
	}
	d.done = append(d.done, c)
}

// FinishAll fails each of the calls with err.
func (d *Dispatcher) FinishAll(calls []*Call, err error) {
	for _, c := range calls {
		d.Finish(c, err)
	}
}

// TakeCalls returns this server's calls that have completed since the previous TakeCalls.
func (d *Dispatcher) TakeCalls() []*Call {
	done := d.done
	d.done = nil
	return done
}

// HasRemoteAnswers reports whether a learner's call has completed, so that the leader should call
// [Dispatcher.TakeRemoteAnswers].
func (d *Dispatcher) HasRemoteAnswers() bool { return len(d.remoteDone) > 0 }

// TakeRemoteAnswers returns the responses to learners' successful calls. It drops a response if the
// request's link has closed: a restarted learner reuses request ids, and could mistake it for the
// response to a new request.
func (d *Dispatcher) TakeRemoteAnswers() (answers []zab.Message) {
	for _, c := range d.remoteDone {
		if q := c.remote; q.link.Open() && c.Err == nil {
			q.ask.Value, q.ask.Text = c.Value, extension.FormatURLs(c.URLs)
			if c.Admin != nil {
				q.ask.Text = adminaction.Encode(c.Admin.Answer)
			}
			answers = append(answers,
				zab.Message{To: q.link.ID, Packet: extension.AskPacket(q.ask)})
		}
	}
	d.remoteDone = nil
	return answers
}
