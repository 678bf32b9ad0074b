package sim

import "zebu/proto"

// readOnlyClient is a client that also accepts read-only sessions, at a server without a leader
// (readonlymode.enabled). From time to time it connects, reads all nodes and tries to write.
type readOnlyClient struct {
	w     *World
	node  int
	e     *endpoint
	ready bool
	last  proto.Zxid // the last zxid seen on this connection
	xid   int32
}

func (c *readOnlyClient) scheduleConnect() { c.w.after(Time(c.w.intn(int(Second))), c.connect) }

func (c *readOnlyClient) connect() {
	w := c.w
	defer c.scheduleConnect()
	if c.e != nil {
		c.e.close(true)
		c.e = nil
	}
	h := w.hosts[w.intn(len(w.hosts))]
	if !h.up || w.dismissed || w.cut[c.node][h.node] || w.cut[h.node][c.node] {
		return
	}
	here, there := w.connect(c.node, h.node)
	c.e, c.ready, c.last, c.xid = here, false, 0, 0
	here.recv = func(m any) {
		if c.e == here {
			c.receive(m.([]byte))
		}
	}
	here.closed = func() {
		if c.e == here {
			c.e = nil
		}
	}
	h.accept(there)
	here.send(&proto.ConnectRequest{
		Timeout:     w.o.SessionTimeout,
		Passwd:      []byte{},
		HasReadOnly: true,
		ReadOnly:    true,
	})
}

// receive handles data from a server.
func (c *readOnlyClient) receive(b []byte) {
	for len(b) > 0 && c.e != nil {
		d := proto.NewDecoder(b)
		n := d.Int32()
		frame := b[4 : 4+n]
		b = b[4+n:]
		if c.ready {
			c.checkReply(frame)
		} else {
			c.handleConnectResponse(frame)
		}
	}
}

// replyHeaderSize is the size of a server's answer if it cannot create a read-only session. It is a
// reply header instead of a ConnectResponse.
const replyHeaderSize = 16

func (c *readOnlyClient) handleConnectResponse(frame []byte) {
	if len(frame) == replyHeaderSize {
		c.w.check.count("read-only refused")
		return
	}
	d := proto.NewDecoder(frame)
	var r proto.ConnectResponse
	r.Decode(&d)
	if !r.ReadOnly { // the server has a leader
		c.send(proto.OpCloseSession, nil)
		return
	}
	c.w.check.count("read-only sessions")
	c.ready = true
	for k := range c.w.paths {
		body := proto.PathWatchRequest{Path: c.w.path(k)}
		c.send(proto.OpExists, body.Append(nil))
	}
	body := proto.SetDataRequest{Path: c.w.path(0), Data: []byte("no"), Version: -1}
	c.send(proto.OpSetData, body.Append(nil))
}

func (c *readOnlyClient) send(op proto.OpCode, body []byte) {
	c.xid++
	hdr := proto.RequestHeader{Xid: c.xid, Op: op}
	c.e.send(append(hdr.Append(nil), body...))
}

// checkReply compares the result of a read with the state at its zxid. That state need not be
// committed.
func (c *readOnlyClient) checkReply(frame []byte) {
	d := proto.NewDecoder(frame)
	var hdr proto.ReplyHeader
	hdr.Decode(&d)
	w := c.w
	key := int(hdr.Xid) - 1
	if key == len(w.paths) {
		if hdr.Err != proto.ErrNotReadOnly {
			w.recordFailure("a write without a leader: %v", hdr.Err)
		}
		return
	}
	s := w.check.states[w.check.lastTxnBefore(hdr.Zxid)]
	if s == nil || hdr.Zxid < c.last {
		w.recordFailure("read without a leader at %s, after %s",
			lazyZxid(hdr.Zxid), lazyZxid(c.last))
		return
	}
	c.last = hdr.Zxid
	want := s.read(w, super, 0, &request{op: proto.OpExists, key: key})
	if why := want.difference(hdr.Err, d.Rest()); why != "" {
		w.recordFailure("read without a leader of %s at %s: %s",
			w.path(key), lazyZxid(hdr.Zxid), why)
	}
}
