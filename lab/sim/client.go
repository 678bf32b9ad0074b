package sim

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"zebu/proto"
	"zebu/replica"
	"zebu/session"
)

// client sends requests in one session after the other. It connects to any server.
type client struct {
	w     *World
	index int
	node  int
	tries int // number of attempts to connect

	e                  *endpoint
	ready              bool // the session is established
	committedAtConnect int  // number of committed transactions when the client connected
	session            proto.SessionID
	passwd             []byte
	last               proto.Zxid // the newest zxid that the session has seen
	lastWrite          proto.Zxid // the session's last write
	lastReply          Time
	xid                int32
	pending            []request
	watches            []oneTimeWatch       // by key; the last one is for the root's children
	persistentWatches  []persistentWatch    // by key; the last one is for the root's children
	recursiveWatch     persistentWatch      // on the root
	compared           int                  // committed transactions whose events are known, or -1
	owed               []owedEvent          // of the last one of them
	oldEvents          []proto.WatcherEvent // have come before the reply to setWatches
	// The client has left a server that may still take over its session.
	mayBeTakenOver bool
	// The server at which the client has left writes or syncs, until a later one succeeds.
	leftWritesAt *Host
	hasLock      bool // the client has the lock
	// The client has asked to end the session. The server may know that before it is logged.
	closing           bool
	token             proto.Zxid // the czxid of the lock's node
	versions          []int32    // the last version seen, by key
	sequentialNodes   []string   // the session's sequential nodes
	user              user
	sentWrongPassword bool // the client has sent a wrong password
	values            int
	lastServer        int  // the server of the last attempt
	reconnectAtOnce   bool // the client tries the next server at once
	requestScheduled  bool
	idle              bool // the client sends no more requests
	stopped           bool // the client does not connect either
	// The client sends only requests that must succeed.
	onlySafeRequests bool
	preferredServer  int   // the preferred server, or -1
	onlyServer       *Host // the client tries no other server; usually nil

	keeperConn *endpoint // the last connection that was offered Keeper's writes

	steady *steadyClient // replaces the random behaviour in a comparison; otherwise nil

	done            int // number of answered requests
	expired         int // number of expired sessions
	lostConnections int // number of lost connections
}

// request is a request without a reply so far.
type request struct {
	xid       int32
	op        proto.OpCode
	key       int
	value     string
	version   int32
	watch     bool
	kind      proto.WatcherType
	acl       acl
	mode      proto.CreateMode
	steps     []action   // the operations of a multi
	write     *sentWrite // nil unless it may change the clients' nodes
	afterSync bool       // the read must return at least the state at minZxid
	minZxid   proto.Zxid // the last one that was committed when the request was sent
	call      Time
}

func newClient(w *World, index int) *client {
	n := w.o.paths()
	return &client{
		w:                 w,
		index:             index,
		node:              w.o.Voters + w.o.Observers + index,
		watches:           make([]oneTimeWatch, n+1),
		versions:          make([]int32, n),
		lastServer:        -1,
		preferredServer:   -1,
		persistentWatches: make([]persistentWatch, n+1),
		user:              w.o.userOf(index),
	}
}

func (c *client) start() { c.w.after(Time(c.w.intn(int(Second))), c.connect) }

// connect connects to a random server. If there are several, it does not take the one of the last
// attempt.
func (c *client) connect() {
	w := c.w
	if c.e != nil || c.stopped {
		return
	}
	at := w.intn(len(w.hosts))
	if n := len(w.hosts); at == c.lastServer && n > 1 {
		at = (at + 1 + w.intn(n-1)) % n
	}
	if c.preferredServer >= 0 && (w.awaitsCommit || !w.chance(8)) {
		at = c.preferredServer
	}
	if c.onlyServer != nil {
		at = c.onlyServer.index
	}
	c.lastServer = at
	h := w.hosts[at]
	c.tries++
	try := c.tries
	w.after(w.latency(c.node, h.node), func() {
		if try != c.tries {
			return
		}
		if !h.up || w.cut[c.node][h.node] || w.cut[h.node][c.node] {
			c.retry()
			return
		}
		here, there := w.connect(c.node, h.node)
		c.e, c.ready, c.lastReply, c.committedAtConnect = here, false, w.now, len(w.check.committed)
		here.recv = func(m any) {
			if c.e == here {
				c.receive(m.([]byte))
			}
		}
		here.closed = func() {
			if c.e == here {
				c.disconnect("closed")
			}
		}
		h.accept(there)
		here.send(&proto.ConnectRequest{
			LastZxidSeen: c.last,
			Timeout:      c.timeout(),
			SessionID:    c.session,
			Passwd:       c.password(),
			HasReadOnly:  true,
		})
		c.checkTimeout(here)
		// Sometimes a client leaves before its session is established at this server. The
		// server may still take over the session later.
		if w.chance(2) && !c.onlySafeRequests && !c.idle {
			w.after(4*w.o.Latency+3*w.o.Fsync+2*w.o.Turn+Time(w.intn(int(20*w.o.Latency))), func() {
				if c.e == here && !c.ready {
					c.reconnectAtOnce = true
					c.disconnect("timed out")
				}
			})
		}
	})
}

// timeout returns the session timeout that the client asks for, in milliseconds.
func (c *client) timeout() int32 {
	if c.steady != nil {
		return int32(c.steady.sessionTimeout / Millisecond)
	}
	return c.w.o.SessionTimeout
}

func (c *client) retry() {
	if c.steady != nil {
		c.steady.tryNextServer()
		return
	}
	if c.reconnectAtOnce {
		c.reconnectAtOnce = false
		c.w.after(Time(c.w.intn(int(c.w.o.Latency))), c.connect)
		return
	}
	c.w.after(20*Millisecond+Time(c.w.intn(int(300*Millisecond))), c.connect)
}

// checkTimeout sends pings, and closes the connection if the server does not answer.
func (c *client) checkTimeout(e *endpoint) {
	if c.steady != nil {
		c.steady.watchConnection(e)
		return
	}
	w := c.w
	timeout := Time(w.o.SessionTimeout) * Millisecond
	w.after(timeout/3, func() {
		if c.e != e {
			return
		}
		if w.now-c.lastReply > timeout*2/3 {
			c.disconnect("silence")
			return
		}
		if c.ready {
			hdr := proto.RequestHeader{Xid: proto.XidPing, Op: proto.OpPing}
			e.send(hdr.Append(nil))
		}
		c.checkTimeout(e)
	})
}

func (r request) needsLeader() bool { return replica.IsWrite(r.op) || r.op == proto.OpSync }

// disconnect closes the connection. The outcome of pending requests is unknown.
func (c *client) disconnect(why string) {
	c.lostConnections++
	if c.steady != nil {
		c.steady.countLosses()
	}
	c.w.tracef("client %d leaves server %d: %s", c.index, c.e.peer.node+1, why)
	c.e.close(true)
	c.mayBeTakenOver = c.mayBeTakenOver || (!c.ready && c.session != 0 && !c.sentWrongPassword)
	if slices.ContainsFunc(c.pending, request.needsLeader) {
		c.leftWritesAt = c.w.hosts[c.e.peer.node]
	}
	c.e, c.ready, c.sentWrongPassword = nil, false, false
	c.registerPersistentWatches(false)
	c.compared, c.owed, c.oldEvents = -1, nil, nil
	for i := range c.pending {
		c.w.check.recordUnknown(c, &c.pending[i])
	}
	c.pending = c.pending[:0]
	c.retry()
}

// resetSession resets the client after its session has expired or was closed.
func (c *client) resetSession() {
	c.session, c.passwd, c.last, c.lastWrite = 0, nil, 0, 0
	clear(c.watches)
	clear(c.persistentWatches)
	c.recursiveWatch, c.mayBeTakenOver, c.leftWritesAt = persistentWatch{}, false, nil
	c.hasLock, c.closing, c.sequentialNodes = false, false, nil
}

// password returns the password for the session. Sometimes it returns a wrong one, which the server
// must refuse.
func (c *client) password() []byte {
	p := append([]byte(nil), c.passwd...)
	if c.session == 0 || c.onlySafeRequests || c.idle || !c.w.chance(8) || c.mayHaveLostKey() {
		return p
	}
	c.sentWrongPassword = true
	if derived := session.Password(c.session); session.IsMarked(c.session) && c.w.chance(2) {
		return derived[:]
	}
	switch c.w.intn(4) {
	case 0:
		return nil
	case 1:
		return make([]byte, len(p))
	case 2:
		return p[:len(p)-1]
	}
	p[c.w.intn(len(p))] ^= 1 << c.w.intn(8)
	return p
}

// receive handles data from a server. It may contain several messages.
func (c *client) receive(b []byte) {
	c.lastReply = c.w.now
	for len(b) > 0 && c.e != nil {
		d := proto.NewDecoder(b)
		n := d.Int32()
		frame := b[4 : 4+n]
		b = b[4+n:]
		if c.ready {
			c.handleMessage(frame)
		} else {
			c.handleConnectResponse(frame)
		}
	}
}

// handleConnectResponse handles the answer to a ConnectRequest.
func (c *client) handleConnectResponse(frame []byte) {
	d := proto.NewDecoder(frame)
	var r proto.ConnectResponse
	r.Decode(&d)
	w := c.w
	if err := d.Err(); err != nil {
		w.recordFailure("client %d got an answer that is no ConnectResponse: %v", c.index, err)
		return
	}
	w.addToHash(uint64(c.node), uint64(r.SessionID))
	if c.sentWrongPassword {
		if r.Timeout != 0 {
			w.recordFailure("client %d: server %d resumed session %v after a wrong password",
				c.index, c.e.peer.node+1, c.session)
		}
		w.check.count("wrong passwords refused")
		c.reconnectAtOnce = true
		c.disconnect("had sent a wrong password")
		return
	}
	if r.Timeout == 0 {
		w.tracef("client %d: session %v has expired", c.index, c.session)
		w.check.checkSessionExpired(c)
		w.check.count("sessions expired")
		c.expired++
		c.resetSession()
		c.disconnect("expired")
		return
	}
	id := cmp.Or(c.session, r.SessionID)
	passwd := c.wantedPassword(id, r.Passwd)
	want := proto.ConnectResponse{
		Timeout:     negotiate(c.timeout()),
		SessionID:   id,
		Passwd:      passwd,
		HasReadOnly: true,
	}
	if !bytes.Equal(frame, want.Append(nil)) {
		w.recordFailure("client %d: got the session %+v, want %+v", c.index, r, want)
	}
	w.tracef("client %d: session %v at server %d", c.index, r.SessionID, c.e.peer.node+1)
	c.session, c.passwd, c.ready = r.SessionID, append([]byte(nil), r.Passwd...), true
	if c.steady != nil {
		c.steady.onSession()
	}
	c.resetWatches()
	c.scheduleRequest()
}

// The limits of the servers for session timeouts, in milliseconds.
const minSessionTimeout, maxSessionTimeout = 100, 60_000

// negotiate returns the timeout that a session must get.
func negotiate(wanted int32) int32 { return min(max(wanted, minSessionTimeout), maxSessionTimeout) }

// negotiatedTimeout returns the timeout of a session whose client has none of its own.
func (o *Options) negotiatedTimeout() int32 { return negotiate(o.SessionTimeout) }

// path returns the path of a key. The first keys are persistent nodes, then come the clients'
// ephemeral nodes, then a few special ones, and the root.
func (w *World) path(key int) string { return w.paths[key] }

// The special nodes, whose keys come after those of the clients' ephemeral nodes.
const (
	lockNode        = iota
	container       // its only child is created and deleted
	containerChild  // that child
	ttlNode         // removed after timeToLive without a write
	multiParent     // multis create and delete its children
	multiChild      // one of its children
	numSpecialNodes // number of special nodes
	timeToLive      = 700 * proto.Millis(1)
)

// paths returns the number of nodes that clients use.
func (o *Options) paths() int { return o.Keys + o.Clients + numSpecialNodes }

// key returns the key of a special node.
func (o *Options) key(own int) int { return o.Keys + o.Clients + own }

func (o *Options) path(key int) string {
	switch {
	case key < o.Keys:
		return fmt.Sprintf("/k%d", key)
	case key < o.Keys+o.Clients:
		return fmt.Sprintf("/e%d", key-o.Keys)
	}
	return [numSpecialNodes]string{"/lock", "/c", "/c/x", "/t", "/s", "/s/x"}[key-o.Keys-o.Clients]
}

// scheduleRequest sends requests from time to time, with at most Options.Pipeline without a reply.
func (c *client) scheduleRequest() {
	if c.requestScheduled {
		return
	}
	c.requestScheduled = true
	think := c.w.thinkTime()
	c.w.after(think/2+Time(c.w.intn(int(think)+1)), func() {
		c.requestScheduled = false
		if !c.ready || c.idle {
			return
		}
		if len(c.pending) < c.w.o.Pipeline {
			c.sendRandomRequest()
		}
		c.scheduleRequest()
	})
}

// sendRandomRequest sends a random request.
func (c *client) sendRandomRequest() {
	w := c.w
	key := w.intn(w.o.Keys)
	if w.o.Locking && w.chance(6) {
		c.lock()
		return
	}
	if w.o.ACLs && w.chance(12) {
		c.useACL(key)
		return
	}
	if w.o.Keeper != 0 && w.chance(6) {
		c.useKeeper()
		return
	}
	switch w.intn(18) {
	case 0, 1, 2:
		c.get(key, w.chance(2), false)
	case 3:
		c.exists(key, w.chance(2))
	case 4:
		c.exists(w.o.Keys+w.intn(w.o.paths()-w.o.Keys), w.chance(2))
	case 5, 6, 7:
		c.set(key, -1)
	case 8, 9:
		c.set(key, c.versions[key])
	case 10, 11:
		c.create(key, proto.Persistent)
	case 12:
		switch {
		case w.o.Reaping && w.chance(2):
			c.changeContainerOrTTLNode()
		case w.o.Following && w.chance(2):
			c.addPersistentWatch()
		default:
			c.remove(key)
		}
	case 13:
		if own := w.o.Keys + c.index; w.chance(3) {
			c.remove(own)
		} else {
			c.create(own, proto.Ephemeral)
		}
	case 14:
		c.sync(key)
	case 15:
		if w.chance(2) {
			c.multi(key, w.intn(w.o.Keys))
		} else {
			c.changeChildren()
		}
	case 16:
		c.useWatches()
	default:
		if w.chance(20) && !c.onlySafeRequests {
			c.close()
		} else {
			c.sync(key)
		}
	}
}

// close closes the session. Sometimes the client still sends requests after that.
func (c *client) close() {
	c.send(request{op: proto.OpCloseSession}, nil)
	if e, own := c.e, c.w.o.Keys+c.index; c.w.chance(2) {
		for range 1 + c.w.intn(3) {
			c.w.after(Time(c.w.intn(int(6*c.w.o.Latency+2*c.w.o.Fsync))), func() {
				if c.e == e {
					c.create(own, proto.Ephemeral)
				}
			})
		}
	}
}

func (c *client) newValue() string {
	c.values++
	return fmt.Sprintf("%d.%d", c.index, c.values)
}

func (c *client) get(key int, watch, fresh bool) {
	body := proto.PathWatchRequest{Path: c.w.path(key), Watch: watch}
	c.send(request{op: proto.OpGetData, key: key, watch: watch, afterSync: fresh}, body.Append(nil))
}

func (c *client) exists(key int, watch bool) {
	body := proto.PathWatchRequest{Path: c.w.path(key), Watch: watch}
	c.send(request{op: proto.OpExists, key: key, watch: watch}, body.Append(nil))
}

// lock tries to take the lock, waits until it is free, uses the resource behind it, or releases it.
func (c *client) lock() {
	key := c.w.o.key(lockNode)
	switch {
	case c.hasLock && c.w.chance(3):
		c.remove(key)
	case c.hasLock:
		c.w.check.useLock(c)
	// another client has it, and an event will report its release
	case c.watches[key].set && c.watches[key].exists:
	case c.w.chance(2):
		c.create(key, proto.Ephemeral)
	default:
		c.exists(key, true)
	}
}

// sync sends a sync and then reads a node.
func (c *client) sync(key int) {
	body := proto.PathRequest{Path: c.w.path(key)}
	c.send(request{op: proto.OpSync, key: key}, body.Append(nil))
	c.get(key, false, true)
}

func (c *client) send(r request, body []byte) {
	c.xid++
	r.xid, r.minZxid, r.call = c.xid, c.w.check.lastCommitted(), c.w.now
	c.closing = c.closing || r.op == proto.OpCloseSession
	if replica.IsWrite(r.op) && r.op != proto.OpCloseSession && r.op != proto.OpReconfig {
		c.w.check.recordWrite(c, &r)
	}
	c.pending = append(c.pending, r)
	hdr := proto.RequestHeader{Xid: r.xid, Op: r.op}
	c.e.send(append(hdr.Append(nil), body...))
}

// handleMessage handles a reply or an event.
func (c *client) handleMessage(frame []byte) {
	d := proto.NewDecoder(frame)
	var hdr proto.ReplyHeader
	hdr.Decode(&d)
	c.w.addToHash(uint64(c.node), uint64(uint32(hdr.Xid)),
		uint64(hdr.Zxid), uint64(uint32(hdr.Err)))
	switch hdr.Xid {
	case proto.XidPing:
		c.w.check.checkPing(c, &hdr, d.Rest())
		return
	case proto.XidWatcherEvent:
		c.w.check.checkEvent(c, &hdr, d.Rest())
		return
	}
	if len(c.pending) == 0 || c.pending[0].xid != hdr.Xid {
		c.w.recordFailure("client %d: reply to %d is out of order", c.index, hdr.Xid)
		return
	}
	r := c.pending[0]
	c.pending = append(c.pending[:0], c.pending[1:]...)
	if d.Err() != nil {
		c.w.recordFailure("client %d: reply to %v: %v", c.index, r.op, d.Err())
		return
	}
	if r.op == opReadFlags {
		c.handleFlags(&hdr, &d)
		return
	}
	c.done++
	if c.steady != nil {
		c.steady.onReply(&r, hdr.Err)
	}
	if r.needsLeader() && hdr.Err == proto.OK {
		c.leftWritesAt = nil
	}
	c.w.check.recordAnswered(c, r.xid)
	c.w.check.checkReply(c, &r, &hdr, d.Rest())
	if r.op == proto.OpCloseSession && hdr.Err == proto.OK {
		c.resetSession()
		c.disconnect("session closed")
	}
}
