package sim

import (
	"encoding/binary"
	"slices"

	"zebu/proto"
	"zebu/replica"
)

// clientConn is the server's side of a client connection.
type clientConn struct {
	h  *Host
	e  *endpoint
	rc replica.Conn

	inbox        []replica.Request // received but not yet passed to the member
	inFlight     int               // requests for the member that have no reply yet
	lastReceived Time
	// lastSeen is lastReceived by the server's clock. The replica has been told of touchedAt.
	lastSeen, touchedAt proto.Millis

	promise connPromise

	resumption resumption
}

// accept accepts a client connection.
func (h *Host) accept(e *endpoint) {
	c := &clientConn{h: h, e: e}
	c.rc.Handle, c.rc.IDs = c, identities[h.w.userAt(e.peer.node)]
	h.clients = append(h.clients, c)
	generation := h.generation
	e.recv = func(m any) {
		switch {
		case h.generation != generation:
		case h.paused:
			h.input(func() { c.receive(m) })
		case h.advanceClock():
			c.receive(m)
			h.scheduleRun()
		}
	}
	e.closed = func() {
		if h.generation == generation {
			h.input(func() { c.onClose() })
		}
	}
}

func (c *clientConn) forget() {
	for i, o := range c.h.clients {
		if o == c {
			c.h.clients = append(c.h.clients[:i], c.h.clients[i+1:]...)
			return
		}
	}
}

func (c *clientConn) onClose() {
	c.forget()
	c.submit()
	c.h.withOutputs(func() { c.h.rep.Disconnect(&c.rc) })
}

// submit passes the requests in the inbox to the member.
func (c *clientConn) submit() {
	for i := range c.inbox {
		body := c.inbox[i].Body
		c.promise.unanswered = append(c.promise.unanswered, submitted{c.inbox[i].Xid, c.h.w.now})
		c.h.m.Submit(&c.rc, &c.inbox[i])
		overwrite(body)
		c.inbox[i] = replica.Request{}
	}
	c.inbox = c.inbox[:0]
}

func (c *clientConn) close() {
	c.forget()
	c.e.close(false)
}

// receive handles a ConnectRequest or another request.
func (c *clientConn) receive(m any) {
	if !c.e.open {
		return
	}
	h, now := c.h, c.h.mono()
	c.lastReceived, c.lastSeen = h.w.now, now
	if req, ok := m.(*proto.ConnectRequest); ok {
		c.recordHandshake(req)
		if req.SessionID != 0 && !c.promise.resumesLocal && h.role == proto.Leading {
			c.resumption = resumption{h.early.precommitted, h.roleChanges}
		}
		h.withOutputs(func() { h.rep.Connect(&c.rc, req, now) })
		overwrite(req.Passwd)
		return
	}
	d := proto.NewDecoder(m.([]byte))
	var hdr proto.RequestHeader
	hdr.Decode(&d)
	if d.Err() != nil {
		h.w.recordFailure("request: %v", d.Err())
		return
	}
	req := replica.Request{Xid: hdr.Xid, Op: hdr.Op, Body: d.Rest(), IDs: c.rc.IDs, At: now}
	if !replica.ReaderMayServe(hdr.Op, c.inFlight == 0) || !h.rep.MayAnswer(&c.rc, now) {
		c.inFlight++
		c.inbox = append(c.inbox, req)
		switch {
		case len(c.inbox) > 1: // an earlier request has scheduled submit
		case h.w.chance(8):
			h.later(Time(h.w.intn(int(h.w.o.Turn+h.w.o.Latency))), func() { h.input(c.submit) })
		default:
			c.submit()
		}
		return
	}
	out, fx := h.rep.Read(&c.rc, &req, nil)
	if fx.Watch.Path != "" {
		h.rep.Register(&c.rc, fx.Watch)
	}
	overwrite(req.Body)
	c.send(out, !fx.Close)
	if fx.Close {
		h.withOutputs(func() { h.rep.Disconnect(&c.rc) })
		c.close()
	}
}

// touchSessions tells the replica which clients have sent something since the last time.
func (h *Host) touchSessions() {
	h.touchedAt = h.mono()
	for _, c := range h.clients {
		if c.lastSeen != c.touchedAt {
			c.touchedAt = c.lastSeen
			h.rep.Touch(&c.rc, c.lastSeen)
		}
	}
}

// overwrite destroys a buffer that a server would reuse, so that a missing copy has an effect.
func overwrite(b []byte) {
	for i := range b {
		b[i] = 0xdb
	}
}

// send sends a message to the client. staysOpen is false if the server closes the connection next.
func (c *clientConn) send(frame []byte, staysOpen bool) {
	if len(frame) == 0 {
		return
	}
	if staysOpen {
		d := proto.NewDecoder(frame[4:])
		isEvent := d.Int32() == proto.XidWatcherEvent
		c.h.w.check.checkSent(c, isEvent)
		c.recordSent(isEvent)
		c.checkResumed()
	}
	c.e.send(frame)
}

// sendOutputs sends the outputs of a replica to its clients.
func sendOutputs(outs []replica.Output, buf []byte) {
	for i := range outs {
		o := &outs[i]
		closes := slices.ContainsFunc(outs[i:], func(later replica.Output) bool {
			return later.Close && later.Conn == o.Conn
		})
		c := o.Conn.Handle.(*clientConn)
		if o.Reply && o.Op != proto.OpCreateSession {
			c.inFlight--
		}
		c.checkOutput(o)
		c.send(slices.Clone(buf[o.Start:o.End]), !closes)
		for _, run := range o.Events {
			for rest := run.Frames; len(rest) > 0; {
				size := 4 + binary.BigEndian.Uint32(rest)
				c.send(slices.Clone(rest[:size]), !closes)
				rest = rest[size:]
			}
		}
		if o.Close {
			c.close()
		}
	}
}
