package sim

import "zebu/proto"

// electionConn is the election connection between two servers.
type electionConn struct {
	w    *World
	host [2]*Host
	end  [2]*endpoint // nil if that server has no connection
	busy bool         // an attempt to connect is scheduled
	// beatAt is when each server last got a heartbeat on it; 0 if none has come.
	beatAt [2]Time
}

// deadAfter is how long the heartbeats on a connection may pause before it is replaced.
const deadAfter = 3 * Second

// hello is the first message on an election connection.
type hello struct{}

// dial tries to connect until it succeeds.
func (c *electionConn) dial() {
	if c.busy || (c.end[0] != nil && c.end[1] != nil) {
		return
	}
	c.busy = true
	c.w.after(c.w.o.Redial/2+Time(c.w.intn(int(c.w.o.Redial))), func() {
		c.busy = false
		c.attempt()
		c.dial()
	})
}

func (c *electionConn) attempt() {
	w := c.w
	a, b := c.host[0], c.host[1]
	// the server with the larger id opens the connection
	if w.cut[a.node][b.node] || w.cut[b.node][a.node] || !w.canConnect(b, a) {
		return
	}
	if !a.up || !b.up {
		for i, h := range c.host {
			if o := c.host[1-i]; h.up && !o.up && !o.off {
				h.input(func() { h.m.PeerDown(o.id) })
			}
		}
		return
	}
	for _, e := range c.end {
		if e != nil {
			e.close(true)
		}
	}
	c.end[0], c.end[1] = w.connect(a.node, b.node)
	for i := range c.end {
		c.join(i)
	}
}

// join sets up one side of a new connection.
func (c *electionConn) join(i int) {
	h, o, e := c.host[i], c.host[1-i], c.end[i]
	generation := h.generation
	c.beatAt[i] = 0
	if h.w.o.SlowFailover == 0 && !h.observer && !o.observer {
		c.beatAt[i] = c.w.now // heartbeats are expected
	}
	e.recv = func(m any) {
		if h.generation != generation {
			return
		}
		if _, ok := m.(*proto.Heartbeat); ok {
			c.beatAt[i] = c.w.now
		}
		h.input(func() {
			switch m := m.(type) {
			case *proto.Notification:
				if err := h.m.HandleNotification(o.id, m); err != nil {
					c.w.recordFailure("server %d: notification from %d: %v", h.id, o.id, err)
				}
			case *proto.Heartbeat:
				h.m.HandleHeartbeat(o.id, m)
			default:
				h.m.PeerUp(o.id)
			}
		})
	}
	e.closed = func() {
		if c.end[i] == e {
			c.end[i] = nil
			c.dial()
		}
	}
	e.send(hello{})
	if n := h.pendingVotes[o.index]; n != nil {
		h.pendingVotes[o.index] = nil
		e.send(n)
	}
}

// notify sends a notification. Without a connection, it keeps the last one until there is a
// connection.
func (h *Host) notify(to proto.ServerID, n proto.Notification) {
	o := h.w.host(to)
	p, i := h.w.electionConn(h, o)
	if e := p.end[i]; e != nil && e.open {
		e.send(&n)
		return
	}
	h.pendingVotes[o.index] = &n
}

// sendHeartbeat sends a heartbeat, if there is a connection. It replaces a dead one.
func (h *Host) sendHeartbeat(to proto.ServerID, b *proto.Heartbeat) {
	p, i := h.w.electionConn(h, h.w.host(to))
	switch e := p.end[i]; {
	case e == nil:
	case p.beatAt[i] != 0 && h.w.now-p.beatAt[i] > deadAfter:
		e.close(true)
		p.end[i] = nil
		p.dial()
	default:
		e.send(b)
	}
}

// closeElectionConns closes the election connections of a server.
func (h *Host) closeElectionConns(silent bool) {
	for _, o := range h.w.hosts {
		if o == h {
			continue
		}
		p, i := h.w.electionConn(h, o)
		if e := p.end[i]; e != nil {
			h.closeConn(e, silent)
			p.end[i] = nil
			p.dial()
		}
	}
}
