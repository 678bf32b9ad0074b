package lab

import (
	"cmp"
	"slices"

	"zebu/proto"
)

// pipe carries messages from one server to another, in order.
type pipe struct {
	w           *world
	from, to    int
	link        *Link // nil for messages of [Server.Send]
	lastArrival Micros
	unackedAt   Micros   // of the first transmission during a cut of the other direction
	held        []packet // messages that wait at the sender because the link is cut
	connects    [2]int   // the generations that its last connection joined, if link is nil
}

// packet is a message in transit. If m is nil, it is the end of a connection.
type packet struct {
	m          *Message
	generation int // identifies the sender's process
	hops       int // see [world]
}

// Send sends a message to another server. Messages to the same server arrive in order, unless they
// are lost.
func (s *Server) Send(to int, m *Message) {
	if to < 1 || to > len(s.w.servers) || to == s.id {
		return
	}
	s.w.pipes[s.id-1][to-1].send(s, m)
}

// send transmits a message, or holds it back if there is a cut.
func (p *pipe) send(s *Server, m *Message) {
	w := p.w
	if s.byzantine == Mute && m != nil {
		p.notifySender(packet{m, s.generation, w.hops + 1}, false)
		return
	}
	if m != nil {
		if s.byzantine != "" {
			m = s.corrupt(p.to, m)
		}
		w.lastMessageID++
		m.id = w.lastMessageID
		w.stats.countMessage(w, m.Bytes)
		w.record(Event{
			Kind:   Send,
			Server: p.from,
			Peer:   p.to,
			Epoch:  m.Epoch,
			Index:  m.Index,
			Name:   m.Name,
			Msg:    m.id,
			Bytes:  m.Bytes,
			Note:   m.Note,
		})
		s.cpuFreeAt = max(w.now, s.cpuFreeAt) + sendCost
	}
	pk := packet{m, s.generation, w.hops + 1}
	switch since, blocked := p.blockedSince(); {
	case !blocked:
		p.transmit(s, pk)
	case p.link == nil && w.now-since > w.connTimeout():
		p.recordLoss(pk)
	default:
		p.held = append(p.held, pk)
	}
}

// blockedSince returns the time of the cut that blocks the pipe. Systems use TCP, which also stops
// sending new data when the first acknowledgement is overdue. So an idle connection delivers once.
func (p *pipe) blockedSince() (since Micros, blocked bool) {
	w := p.w
	if w.isCut(p.from, p.to) {
		return w.cutAt[p.from-1][p.to-1], true
	}
	since = w.cutAt[p.to-1][p.from-1]
	isOverdue := p.unackedAt >= since && w.now-p.unackedAt > retransmitTimeout
	return since, w.runsSystem() && w.isCut(p.to, p.from) && isOverdue
}

// transmit schedules the arrival of a packet, which never overtakes an earlier one.
func (p *pipe) transmit(s *Server, pk packet) {
	w := p.w
	bytes := 40
	if pk.m != nil {
		bytes = pk.m.Bytes + frameBytes
	}
	if w.isCut(p.to, p.from) && p.unackedAt < w.cutAt[p.to-1][p.from-1] {
		p.unackedAt = w.now
	}
	s.wireFreeAt = max(w.now, s.wireFreeAt) + Micros(bytes/wireBytesPerMicro)
	at := max(p.lastArrival, s.wireFreeAt+w.latency(p.from, p.to))
	p.lastArrival = at
	w.at(at, func() { p.arrive(pk) })
}

// arrive passes a message to the receiver when its processor is free.
func (p *pipe) arrive(pk packet) {
	s := p.w.servers[p.to-1]
	switch {
	case pk.m == nil:
		if p.link != nil {
			s.run(func() { p.link.handlePeerClose(s) })
		}
		return
	case !s.up, p.link != nil && !p.link.isOpen(s):
		p.recordLoss(pk)
		return
	}
	generation := s.generation
	start := max(p.w.now, s.cpuFreeAt)
	s.cpuFreeAt = start + recvCost
	deliver := func() {
		if s.generation != generation || (p.link != nil && !p.link.isOpen(s)) {
			p.recordLoss(pk)
			return
		}
		p.receive(s, pk)
	}
	if start == p.w.now {
		s.unpaused(deliver)
		return
	}
	p.w.at(start, func() { s.unpaused(deliver) })
}

func (p *pipe) receive(s *Server, pk packet) {
	m := pk.m
	e := p.event(Recv, m)
	e.Note = m.Note
	p.w.record(e)
	p.notifySender(pk, true)
	p.w.hops = pk.hops
	if p.link == nil {
		s.node.Recv(p.from, m)
	} else {
		s.node.(Linked).LinkRecv(p.link, m)
	}
	p.w.stats.received(p.w, s)
}

func (p *pipe) recordLoss(pk packet) {
	if pk.m == nil {
		return
	}
	p.w.record(p.event(Lost, pk.m))
	p.notifySender(pk, false)
}

// event describes what has happened to a message at the receiver's end.
func (p *pipe) event(kind Kind, m *Message) Event {
	return Event{
		Kind:   kind,
		Server: p.to,
		Peer:   p.from,
		Epoch:  m.Epoch,
		Index:  m.Index,
		Name:   m.Name,
		Msg:    m.id,
		Bytes:  m.Bytes,
	}
}

// notifySender tells the sender's process whether a message has arrived.
func (p *pipe) notifySender(pk packet, arrived bool) {
	if pk.m.Sent == nil {
		return
	}
	from := p.w.servers[p.from-1]
	p.w.after(0, func() {
		if from.generation == pk.generation {
			from.run(func() { pk.m.Sent(arrived) })
		}
	})
}

// release transmits the messages that a cut has held back, unless another one still does.
func (p *pipe) release() {
	if _, blocked := p.blockedSince(); blocked {
		return
	}
	held := p.held
	p.held = nil
	s := p.w.servers[p.from-1]
	for _, pk := range held {
		if pk.generation != s.generation {
			p.recordLoss(pk)
		} else {
			p.transmit(s, pk)
		}
	}
}

// drop drops the messages that are held back.
func (p *pipe) drop() {
	held := p.held
	p.held = nil
	for _, pk := range held {
		p.recordLoss(pk)
	}
}

// dropHeld drops all messages that were held back in a machine that has crashed.
func (w *world) dropHeld(from int) {
	for _, p := range w.pipes[from-1] {
		p.drop()
	}
}

// Link is a connection that one server has opened to another.
type Link struct {
	w          *world
	ends       [2]*Server // the server that has opened the connection, and the other one
	generation [2]int
	endOpen    [2]bool // whether each end is open
	forward    *pipe
	back       *pipe
	Greeted    bool           // set by the accepting node when it has received the first message
	unacked    []sentProposal // of ZooKeeper's leader
}

// Peer returns the server at the other end.
func (l *Link) Peer(s *Server) int { return l.ends[1-l.side(s)].id }

func (l *Link) side(s *Server) int {
	if l.ends[0] == s {
		return 0
	}
	return 1
}

func (l *Link) isOpen(s *Server) bool {
	i := l.side(s)
	return l.endOpen[i] && l.generation[i] == s.generation
}

func (l *Link) out(s *Server) *pipe {
	if l.side(s) == 0 {
		return l.forward
	}
	return l.back
}

// Send sends a message, if this end of the connection is open.
func (l *Link) Send(s *Server, m *Message) {
	if l.isOpen(s) {
		l.out(s).send(s, m)
	}
}

// Close closes this end of the connection. The other end is closed after it has received all
// messages in transit.
func (l *Link) Close(s *Server) {
	if i := l.side(s); l.endOpen[i] {
		l.endOpen[i] = false
		l.removeFrom(s)
		l.out(s).send(s, nil)
	}
}

// closeLocalEnd closes this end without informing the other one, even after a restart. Only a
// timeout of the protocol closes the other end.
func (l *Link) closeLocalEnd(s *Server) {
	l.endOpen[l.side(s)] = false
	l.removeFrom(s)
	l.out(s).drop()
}

// handlePeerClose closes this end because the other one has been closed.
func (l *Link) handlePeerClose(s *Server) {
	if l.isOpen(s) {
		l.endOpen[l.side(s)] = false
		l.removeFrom(s)
		s.node.(Linked).LinkClosed(l)
	}
}

func (l *Link) removeFrom(s *Server) {
	if at := slices.Index(s.links, l); at >= 0 {
		s.links = slices.Delete(s.links, at, at+1)
	}
}

// Dial opens a connection to another server and calls Linked. It retries until the server's clock
// has reached the given time, and then calls LinkFailed. It stops without a call when wanted
// returns false.
func (s *Server) Dial(to int, until Micros, wanted func() bool) { s.dial(to, until, nil, wanted) }

// dial is Dial with a limited number of waits after refused attempts, unless redials is nil.
func (s *Server) dial(to int, until Micros, redials []proto.Millis, wanted func() bool) {
	w := s.w
	o := w.servers[to-1]
	s.after(w.latency(s.id, to), func() {
		n, ok := o.node.(Linked)
		refused := redials != nil && w.reaches(s.id, to)
		switch {
		case !wanted():
		case o.up && ok && n.Accepts() && !w.isCut(s.id, to) && !w.isCut(to, s.id):
			l := &Link{
				w:          w,
				ends:       [2]*Server{s, o},
				generation: [2]int{s.generation, o.generation},
				endOpen:    [2]bool{true, true},
			}
			l.forward = &pipe{w: w, from: s.id, to: to, link: l}
			l.back = &pipe{w: w, from: to, to: s.id, link: l}
			s.links, o.links = append(s.links, l), append(o.links, l)
			s.after(w.latency(to, s.id), func() { s.node.(Linked).Linked(l) })
		case s.Clock() >= until, refused && len(redials) == 0:
			s.node.(Linked).LinkFailed(to)
		case refused:
			wait := w.latency(to, s.id) + Micros(redials[0])*Millisecond
			s.after(wait, func() { s.dial(to, until, redials[1:], wanted) })
		default:
			s.after(reconnectInterval, func() { s.dial(to, until, redials, wanted) })
		}
	})
}

// notifyPeers tells each of two servers whether the other accepts connections, after about one
// reconnectInterval. A machine without power sends nothing, so it is not reported as down.
func (w *world) notifyPeers(a, b *Server) {
	genA, genB := a.generation, b.generation
	w.after(reconnectInterval/2+Micros(w.random.net.Int64N(int64(reconnectInterval))), func() {
		switch {
		case a.generation != genA || b.generation != genB || w.isCut(a.id, b.id) ||
			w.isCut(b.id, a.id):
		case a.up && b.up:
			w.pipes[a.id-1][b.id-1].connects = [2]int{genA, genB}
			w.pipes[b.id-1][a.id-1].connects = [2]int{genB, genA}
			a.run(func() { a.node.PeerUp(b.id) })
			b.run(func() { b.node.PeerUp(a.id) })
		case a.up && !b.hostDown:
			a.run(func() { a.node.PeerDown(b.id) })
		case b.up && !a.hostDown:
			b.run(func() { b.node.PeerDown(a.id) })
		}
	})
}

// latency returns a random time for a message: four fifths of the mean, plus an exponentially
// distributed time with a mean of one fifth. The second part is at most ten times the mean.
func (w *world) latency(from, to int) Micros {
	mean := w.meanTime(w.sc.Latency, w.delayFactor[from-1][to-1])
	return mean*4/5 + min(Micros(w.random.net.ExpFloat64()*float64(mean)/5), 10*mean)
}

// roundTrip returns the mean time of a message and its response.
func (w *world) roundTrip(a, b int) Micros {
	there, back := w.delayFactor[a-1][b-1], w.delayFactor[b-1][a-1]
	return scale(w.sc.Latency, there) + scale(w.sc.Latency, back)
}

func (w *world) isCut(from, to int) bool { return w.cuts[from-1][to-1] > 0 }

// cut stops all messages from one server to another. Cuts are counted: each must be healed.
func (w *world) cut(from, to int) {
	w.cuts[from-1][to-1]++
	if w.cuts[from-1][to-1] == 1 {
		w.cutAt[from-1][to-1] = w.now
		w.record(Event{Kind: Partition, Server: from, Peer: to, Index: -1})
		w.after(w.connTimeout(), func() { w.expireConn(from, to) })
	}
}

// connTimeout returns how long a cut may block the messages of [Server.Send] before their
// connection breaks. A bare protocol has the timeout after which ZAB closes a [Link].
func (w *world) connTimeout() Micros { return cmp.Or(w.system.connTimeout, w.sc.Timeout) }

// expireConn ends the connection between two servers if the cut has lasted too long.
func (w *world) expireConn(from, to int) {
	if !w.isCut(from, to) || w.now-w.cutAt[from-1][to-1] < w.connTimeout() {
		return
	}
	p := w.pipes[from-1][to-1]
	p.connects = [2]int{}
	p.drop()
	s := w.servers[from-1]
	s.run(func() { s.node.PeerLost(to) })
}

// restoreLink removes one cut.
func (w *world) restoreLink(from, to int) {
	if !w.isCut(from, to) {
		return
	}
	w.cuts[from-1][to-1]--
	if w.cuts[from-1][to-1] > 0 {
		return
	}
	w.record(Event{Kind: Heal, Server: from, Peer: to, Index: -1})
	w.healed = true
	w.faultEnded()
	a, b := w.servers[from-1], w.servers[to-1]
	there, back := w.pipes[from-1][to-1], w.pipes[to-1][from-1]
	broken := there.connects != [2]int{a.generation, b.generation}
	if broken {
		there.drop()
		back.drop()
	}
	there.release()
	back.release()
	for _, l := range slices.Concat(a.links, b.links) {
		if (l.ends[0] == a && l.ends[1] == b) || (l.ends[0] == b && l.ends[1] == a) {
			l.out(a).release()
			l.out(b).release()
		}
	}
	if broken {
		w.notifyPeers(a, b)
	}
}
