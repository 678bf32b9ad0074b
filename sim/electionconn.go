package sim

import "zebu/proto"

// electionConn is the election connection between two servers.
type electionConn struct {
	w    *World
	host [2]*Host
	end  [2]*endpoint // nil if that server has no connection
	busy bool         // an attempt to connect is scheduled
}

// hello is the first message on an election connection.
type hello struct{}

// dial tries to connect until it succeeds.
func (p *electionConn) dial() {
	if p.busy || (p.end[0] != nil && p.end[1] != nil) {
		return
	}
	p.busy = true
	p.w.after(p.w.o.Redial/2+Time(p.w.intn(int(p.w.o.Redial))), func() {
		p.busy = false
		p.attempt()
		p.dial()
	})
}

func (p *electionConn) attempt() {
	w := p.w
	a, b := p.host[0], p.host[1]
	// the server with the larger id opens the connection
	if w.cut[a.node][b.node] || w.cut[b.node][a.node] || !w.canConnect(b, a) {
		return
	}
	if !a.up || !b.up {
		for i, h := range p.host {
			if o := p.host[1-i]; h.up && !o.up && !o.off {
				h.input(func() { h.m.PeerDown(o.id) })
			}
		}
		return
	}
	for _, e := range p.end {
		if e != nil {
			e.close(true)
		}
	}
	p.end[0], p.end[1] = w.connect(a.node, b.node)
	for i := range p.end {
		p.join(i)
	}
}

// join sets up one side of a new connection.
func (p *electionConn) join(i int) {
	h, o, e := p.host[i], p.host[1-i], p.end[i]
	generation := h.generation
	e.recv = func(m any) {
		if h.generation != generation {
			return
		}
		h.input(func() {
			if n, ok := m.(*proto.Notification); ok {
				if err := h.m.HandleNotification(o.id, n); err != nil {
					p.w.recordFailure("server %d: notification from %d: %v", h.id, o.id, err)
				}
				return
			}
			h.m.PeerUp(o.id)
		})
	}
	e.closed = func() {
		if p.end[i] == e {
			p.end[i] = nil
			p.dial()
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
