package sim

// endpoint is one side of a connection between two nodes, which are servers or clients. Messages
// arrive at the other end later and in order. When one end closes, the other one notices it later,
// and may miss the last messages.
type endpoint struct {
	w     *World
	node  int // the node of this end
	peer  *endpoint
	open  bool   // this end is open
	out   []sent // messages to the peer, in order
	stuck bool   // the first message waits until a cut is healed

	lastSentAt Time // when the peer has sent the last message that has arrived

	arriveFunc func() // the method value of arrive

	recv   func(m any) // handles an incoming message
	closed func()      // called once when the other end has closed, unless this one closed first
}

// sent is a message that has not arrived yet.
type sent struct {
	m    any
	from Time // when it was sent
	at   Time // time of arrival
}

// eof is the last message of a connection.
type eof struct{}

// connect makes a connection. The caller must set the handlers of both ends before it returns to
// the event loop.
func (w *World) connect(a, b int) (*endpoint, *endpoint) {
	ea := &endpoint{w: w, node: a, open: true}
	eb := &endpoint{w: w, node: b, open: true, peer: ea}
	ea.peer = eb
	ea.arriveFunc, eb.arriveFunc = ea.arrive, eb.arrive
	return ea, eb
}

// send sends a message to the other end.
func (e *endpoint) send(m any) {
	if e.open {
		e.push(m, 0)
	}
}

func (e *endpoint) push(m any, extra Time) {
	w := e.w
	at := w.now + w.latency(e.node, e.peer.node) + extra
	if n := len(e.out); n > 0 {
		at = max(at, e.out[n-1].at)
	}
	e.out = append(e.out, sent{m, w.now, at})
	if len(e.out) == 1 {
		e.schedule()
	}
}

func (e *endpoint) schedule() { e.w.at(e.out[0].at, e.arriveFunc) }

// arrive passes the first message to the other end.
func (e *endpoint) arrive() {
	if len(e.out) == 0 || e.out[0].at > e.w.now {
		return // the message has been lost
	}
	if e.w.cut[e.node][e.peer.node] {
		e.stuck = true
		e.w.stuck = append(e.w.stuck, e)
		return
	}
	m := e.out[0].m
	e.peer.lastSentAt = e.out[0].from
	e.out = withoutFirst(e.out)
	if len(e.out) > 0 {
		e.schedule()
	}
	p := e.peer
	if !p.open {
		return
	}
	if _, over := m.(eof); !over {
		p.recv(m)
		return
	}
	p.open = false
	p.lose(0)
	p.closed()
}

// withoutFirst returns a queue without its first element. If the queue is then empty, its memory is
// reused.
func withoutFirst[T any](q []T) []T {
	clear(q[:1])
	if len(q) == 1 {
		return q[:0]
	}
	return q[1:]
}

// close closes this end. If lossy is true, some messages that it has sent may be lost.
func (e *endpoint) close(lossy bool) {
	if !e.open {
		return
	}
	e.open = false
	if lossy && len(e.out) > 0 {
		e.lose(e.w.intn(len(e.out) + 1))
	}
	e.push(eof{}, 0)
}

// closeWithoutReset closes this end without notifying the other one.
func (e *endpoint) closeWithoutReset() {
	if !e.open {
		return
	}
	e.open = false
	switch {
	case e.w.cut[e.node][e.peer.node]: // the messages have not left the machine
		e.lose(0)
	case len(e.out) > 0:
		e.lose(e.w.intn(len(e.out) + 1))
	}
}

// lose drops all messages except the first n.
func (e *endpoint) lose(n int) {
	clear(e.out[n:])
	e.out = e.out[:n]
}

// latency returns a random latency for a message.
func (w *World) latency(from, to int) Time {
	l := w.o.Latency/2 + Time(w.intn(int(w.o.Latency)+1))
	if w.intn(64) == 0 {
		l *= 8
	}
	if factor, delay := w.slow[from][to], w.linkDelay(from, to); factor > 1 || delay > 0 {
		l = l*max(1, factor) + delay
		w.slowUntil = max(w.slowUntil, w.now+l)
	}
	return l
}

// Cut stops all messages from one node to another until Heal. The connections stay open.
func (w *World) Cut(from, to int) {
	w.tracef("cut %s > %s", w.name(from), w.name(to))
	w.cut[from][to] = true
}

// Heal ends a Cut.
func (w *World) Heal(from, to int) {
	if w.cut[from][to] {
		w.tracef("heal %s > %s", w.name(from), w.name(to))
	}
	w.cut[from][to] = false
	waiting := w.stuck
	w.stuck = nil
	for _, e := range waiting {
		if w.cut[e.node][e.peer.node] {
			w.stuck = append(w.stuck, e)
			continue
		}
		e.stuck = false
		if len(e.out) > 0 {
			for i := range e.out {
				e.out[i].at = max(e.out[i].at, w.now)
			}
			e.schedule()
		}
	}
}

// HealAll ends all cuts and makes all links fast again.
func (w *World) HealAll() {
	for i := range w.cut {
		for j := range w.cut[i] {
			w.slow[i][j] = 0
			if w.cut[i][j] {
				w.Heal(i, j)
			}
		}
	}
}

// Isolate cuts a server off from all other servers, in one or both directions.
func (w *World) Isolate(h *Host, in, out bool) {
	for _, o := range w.hosts {
		if o == h {
			continue
		}
		if in {
			w.Cut(o.node, h.node)
		}
		if out {
			w.Cut(h.node, o.node)
		}
	}
}
