package etcdcalls

import (
	"zebu/mvcc"
	"zebu/proto"
	"zebu/replica/internal/extension"
	"zebu/replica/internal/learners"
	"zebu/zab"
)

// CallKind says what a [Call] requests. For a call that a learner sends to its leader in an ASK
// packet, it is also the packet's kind.
type CallKind = int32

// The kinds of calls.
const (
	Propose            CallKind = 1                        // execute an etcd write
	ReadIndex                   = extension.AskReadIndex   // wait until a read is linearizable
	Renew                       = extension.AskKeepAlive   // keep a lease alive
	Remaining                   = extension.AskRemaining   // get the remaining time of a lease
	Reconfigure        CallKind = 5                        // add or remove members
	TransferLeadership CallKind = 6                        // make another voter the leader
	ClientURLs                  = extension.AskClientURLs  // get the members' etcd client URLs
	Order                       = extension.AskAdminAction // execute an admin action
)

// Call is a request of the etcd API, or an admin action. Once it has completed,
// [Dispatcher.TakeCalls] returns it.
type Call struct {
	Kind   CallKind
	Record []byte       // for Propose: the write, encoded by package mvcc
	Lease  mvcc.LeaseID // for Renew and Remaining: the lease
	// Joining and Leaving are the servers that a Reconfigure adds and removes, in the format of
	// ZooKeeper's reconfig request.
	Joining, Leaving string
	To               proto.ServerID // for TransferLeadership: the successor
	Handle           any            // the caller's own data; the replica does not change it
	// ForTree marks a ReadIndex for a read of znodes. It needs no etcd key space on any server.
	ForTree bool

	Result mvcc.Result // the result of a Propose
	// Value is the result of a lease call, in seconds. For Renew, it is the TTL, or 0 if there is
	// no such lease. For Remaining, it is the time left, or -1 if there is no such lease.
	Value  int64
	Config string // the new configuration after a Reconfigure
	// URLs is the result of ClientURLs. It has one line per known URL: the server's id, a space and
	// the URL.
	URLs string
	// Text is the encoded admin action of an Order call, and its encoded response once it
	// completes.
	Text string
	// Err says why the call has failed. After [mvcc.ErrNoLeader], the call has had no effect and
	// will have none, so it may be retried.
	Err  error
	Code proto.ErrCode // the error code of a Reconfigure

	cxid int32      // identifies the transaction of a write
	zxid proto.Zxid // a ReadIndex or Order call completes only once this zxid is applied
}

// remoteCaller is the Call.Handle of a learner's call on the leader. It holds the link to respond
// on, and the learner's request.
type remoteCaller struct {
	link *learners.Link
	ask  proto.Ask
}

// RemoteCall returns the call with which the leader handles a learner's ASK request.
func RemoteCall(from *learners.Link, a proto.Ask) *Call {
	caller := remoteCaller{from, a}
	return &Call{Kind: a.Kind, Lease: mvcc.LeaseID(a.Value), Text: a.Text, Handle: caller}
}

// RemoteLink returns the link on which a learner has asked for c, or nil if c is this server's own.
func RemoteLink(c *Call) *learners.Link {
	caller, _ := c.Handle.(remoteCaller)
	return caller.link
}

// Call starts to handle c. The leader of an ensemble does not pass ReadIndex calls to this method:
// replica.Member handles them, because they need a quorum's confirmation.
func (d *Dispatcher) Call(c *Call) {
	s := d.service
	switch {
	case s == nil || (d.store == nil && c.Kind != Order && !c.ForTree):
		d.Finish(c, mvcc.ErrNoLeader)
	case c.Kind == Propose:
		d.propose(c, proto.OpEtcd, c.Record)
	case c.Kind == Reconfigure:
		req := proto.ReconfigRequest{
			JoiningServers: []byte(c.Joining),
			LeavingServers: []byte(c.Leaving),
			CurConfigID:    -1,
		}
		d.propose(c, proto.OpReconfig, req.Append(nil))
	case s.role == Learner && c.Kind == ReadIndex:
		s.readers = append(s.readers, c)
	case s.role == Learner:
		d.askLeader(c.Kind, int64(c.Lease), []*Call{c})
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
	if RemoteLink(c) != nil {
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
		q, _ := c.Handle.(remoteCaller)
		if q.link.Open() && c.Err == nil {
			q.ask.Value, q.ask.Text = c.Value, c.URLs
			if c.Kind == Order {
				q.ask.Text = c.Text
			}
			answers = append(answers,
				zab.Message{To: q.link.ID, Packet: extension.AskPacket(q.ask)})
		}
	}
	d.remoteDone = nil
	return answers
}
