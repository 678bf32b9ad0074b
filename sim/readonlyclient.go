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

func (l *readOnlyClient) scheduleConnect() { l.w.after(Time(l.w.intn(int(Second))), l.connect) }

func (l *readOnlyClient) connect() {
	w := l.w
	defer l.scheduleConnect()
	if l.e != nil {
		l.e.close(true)
		l.e = nil
	}
	h := w.hosts[w.intn(len(w.hosts))]
	if !h.up || w.dismissed || w.cut[l.node][h.node] || w.cut[h.node][l.node] {
		return
	}
	here, there := w.connect(l.node, h.node)
	l.e, l.ready, l.last, l.xid = here, false, 0, 0
	here.recv = func(m any) {
		if l.e == here {
			l.receive(m.([]byte))
		}
	}
	here.closed = func() {
		if l.e == here {
			l.e = nil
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
func (l *readOnlyClient) receive(b []byte) {
	for len(b) > 0 && l.e != nil {
		d := proto.NewDecoder(b)
		n := d.Int32()
		frame := b[4 : 4+n]
		b = b[4+n:]
		if l.ready {
			l.checkReply(frame)
		} else {
			l.handleConnectResponse(frame)
		}
	}
}

// replyHeaderSize is the size of a server's answer if it cannot create a read-only session. It is a
// reply header instead of a ConnectResponse.
const replyHeaderSize = 16

func (l *readOnlyClient) handleConnectResponse(frame []byte) {
	if len(frame) == replyHeaderSize {
		l.w.check.count("read-only refused")
		return
	}
	d := proto.NewDecoder(frame)
	var r proto.ConnectResponse
	r.Decode(&d)
	if !r.ReadOnly { // the server has a leader
		l.send(proto.OpCloseSession, nil)
		return
	}
	l.w.check.count("read-only sessions")
	l.ready = true
	for k := range l.w.paths {
		body := proto.PathWatchRequest{Path: l.w.path(k)}
		l.send(proto.OpExists, body.Append(nil))
	}
	body := proto.SetDataRequest{Path: l.w.path(0), Data: []byte("no"), Version: -1}
	l.send(proto.OpSetData, body.Append(nil))
}

func (l *readOnlyClient) send(op proto.OpCode, body []byte) {
	l.xid++
	hdr := proto.RequestHeader{Xid: l.xid, Op: op}
	l.e.send(append(hdr.Append(nil), body...))
}

// checkReply compares the result of a read with the state at its zxid. That state need not be
// committed.
func (l *readOnlyClient) checkReply(frame []byte) {
	d := proto.NewDecoder(frame)
	var hdr proto.ReplyHeader
	hdr.Decode(&d)
	w := l.w
	key := int(hdr.Xid) - 1
	if key == len(w.paths) {
		if hdr.Err != proto.ErrNotReadOnly {
			w.recordFailure("a write without a leader: %v", hdr.Err)
		}
		return
	}
	s := w.check.states[w.check.lastTxnBefore(hdr.Zxid)]
	if s == nil || hdr.Zxid < l.last {
		w.recordFailure("read without a leader at %s, after %s",
			lazyZxid(hdr.Zxid), lazyZxid(l.last))
		return
	}
	l.last = hdr.Zxid
	n := &s.nodes[key]
	var st proto.Stat
	if hdr.Err == proto.OK {
		st.Decode(&d)
	}
	found := hdr.Err == proto.OK
	if found != n.exists || (found && (st.Mzxid != n.mzxid || st.EphemeralOwner != n.owner)) {
		w.recordFailure("read without a leader of %s at %s: %v, of %s, but it is %+v",
			w.path(key), lazyZxid(hdr.Zxid), hdr.Err, lazyZxid(st.Mzxid), *n)
	}
}
