package search

import "zebu/proto"

type stepKind uint8

const (
	// Steps that happen without a fault, a client or a timeout.
	stepPacket  stepKind = iota // node receives the next packet from peer
	stepDisk                    // node finishes its oldest write
	stepConnect                 // node connects to its leader
	stepVote                    // node receives what is next on the election link from peer

	stepReset   // node notices that peer has closed the link, and loses the packets on their way
	stepAssign  // node ends its election with peer as the leader
	stepWrite   // a client of node writes
	stepTimer   // the next timer of node fires
	stepSilence // node hears nothing until its role ends
	stepGiveUp  // node stops dialing
	stepBreak   // the link between node and peer breaks
	stepCrash
	stepDamage
	stepWipe
	stepStart

	// A client of node asks to change the status of peer. These have the order of [Status].
	stepMakeVoter
	stepMakeObserver
	stepRemove
)

// step leads from one state to the next.
type step struct {
	kind       stepKind
	node, peer node
}

// appendZabSteps appends the steps that quorum links and disks have to do.
func (w *world) appendZabSteps(steps []step, s *state) []step {
	for n := range node(members) {
		server := w.server(s, n)
		if server.nextWrite != nil {
			steps = append(steps, step{kind: stepDisk, node: n})
		}
		if w.isDialing(s, n) && w.server(s, server.leader).role == proto.Leading {
			steps = append(steps, step{stepConnect, n, server.leader})
		}
		for _, peer := range n.others() {
			if s.packets[peer][n] != empty {
				steps = append(steps, step{stepPacket, n, peer})
			}
		}
	}
	return steps
}

// appendVoteSteps appends the steps that election links have to do.
func appendVoteSteps(steps []step, s *state) []step {
	for n := range node(members) {
		for _, peer := range n.others() {
			if s.votes[peer][n] != empty {
				steps = append(steps, step{stepVote, n, peer})
			}
		}
	}
	return steps
}

// appendSteps appends all steps that are possible within the bounds. Only whether a step begins a
// role is not known before it is taken.
func (w *world) appendSteps(steps []step, s *state, b *Bounds) []step {
	before := len(steps)
	steps = w.appendZabSteps(steps, s)
	if w.order == VotesOnly && len(steps) > before {
		return steps[:before+1]
	}
	steps = appendVoteSteps(steps, s)
	for n := range node(members) {
		if !w.server(s, n).up {
			steps = append(steps, step{kind: stepStart, node: n})
			continue
		}
		steps = w.appendChoices(steps, s, b, n)
		steps = w.appendChanges(steps, s, b, n)
		steps = w.appendFaults(steps, s, b, n)
	}
	return steps
}

// appendChoices appends the writes, timeouts and assigned leaders of one server.
func (w *world) appendChoices(steps []step, s *state, b *Bounds, n node) []step {
	server := w.server(s, n)
	mayWrite := s.used.Forwarded < b.Forwarded
	if server.role == proto.Leading {
		mayWrite = s.used.Writes < b.Writes
	}
	if server.serving && mayWrite {
		steps = append(steps, step{kind: stepWrite, node: n})
	}
	if server.looking && w.order == AnyLeader {
		if s.used.Leaders < b.Leaders && !server.abstains && server.mayLead() {
			steps = append(steps, step{stepAssign, n, n})
		}
		for _, peer := range n.others() {
			if s.used.Followers < b.Followers && server.mayFollow(w.server(s, peer)) {
				steps = append(steps, step{stepAssign, n, peer})
			}
		}
		return steps
	}
	switch {
	case s.used.Timeouts == b.Timeouts:
	case w.isDialing(s, n):
		steps = append(steps, step{stepGiveUp, n, server.leader})
	case server.hasTimer:
		steps = append(steps, step{kind: stepTimer, node: n})
		if server.role != proto.Looking && server.disk.committed.voters != n.set() {
			steps = append(steps, step{kind: stepSilence, node: n})
		}
	}
	return steps
}

// appendChanges appends the reconfigurations of a leader that has no other one under way.
func (w *world) appendChanges(steps []step, s *state, b *Bounds, n node) []step {
	server := w.server(s, n)
	leads := server.serving && server.role == proto.Leading
	if !leads || server.hasProposal || s.used.Reconfigs == b.Reconfigs {
		return steps
	}
	for _, ch := range w.changes {
		if ch.appliesTo(server.disk.committed) {
			steps = append(steps, ch.step(n))
		}
	}
	return steps
}

func (w *world) appendFaults(steps []step, s *state, b *Bounds, n node) []step {
	for _, peer := range n.others() {
		q := s.packets[peer][n]
		if w.network.endsWith(q, linkDown) && w.network.queues[q].before != empty {
			steps = append(steps, step{stepReset, n, peer})
		}
		if s.used.Breaks < b.Breaks && n < peer && w.isLinked(s, n, peer) {
			steps = append(steps, step{stepBreak, n, peer})
		}
	}
	if s.used.Crashes < b.Crashes {
		steps = append(steps, step{kind: stepCrash, node: n})
	}
	if s.used.Wipes < b.Wipes {
		steps = append(steps, step{kind: stepWipe, node: n})
	}
	if s.used.Damages < b.Damages {
		steps = append(steps, step{kind: stepDamage, node: n})
	}
	return steps
}

// take changes s by one step. An error means that a check has failed.
func (w *world) take(s *state, st step) error {
	if w.trace != nil {
		w.trace.begin(st)
	}
	if err := w.change(s, st); err != nil {
		return err
	}
	return w.checkDisks(s)
}

func (w *world) change(s *state, st step) error {
	n, peer := st.node, st.peer
	switch st.kind {
	case stepPacket:
		return w.receive(s, n, &s.packets[peer][n])
	case stepVote:
		return w.receive(s, n, &s.votes[peer][n])
	case stepDisk:
		return w.feed(s, n, input{kind: finishWrite})
	case stepConnect:
		return w.connect(s, n, peer)
	case stepReset:
		s.packets[peer][n] = w.network.push(empty, input{kind: linkDown, peer: peer})
		return w.receive(s, n, &s.packets[peer][n])
	case stepAssign:
		return w.assign(s, n, peer)
	case stepMakeVoter, stepMakeObserver, stepRemove:
		s.used.Reconfigs++
		return w.feed(s, n, input{clientChange, peer, int32(st.kind - stepMakeVoter)})
	case stepWrite:
		return w.write(s, n)
	case stepTimer:
		s.used.Timeouts++
		return w.feed(s, n, input{kind: passTime, value: int32(w.server(s, n).timer)})
	case stepSilence:
		s.used.Timeouts++
		return w.feed(s, n, input{kind: silence})
	case stepGiveUp:
		s.used.Timeouts++
		return w.feed(s, n, input{kind: linkDown, peer: peer})
	case stepBreak:
		s.used.Breaks++
		s.packets[peer][n] = w.network.push(empty, input{kind: linkDown, peer: peer})
		s.packets[n][peer] = w.network.push(empty, input{kind: linkDown, peer: n})
		return nil
	case stepCrash:
		s.used.Crashes++
		return w.stop(s, n, crash)
	case stepWipe:
		s.used.Wipes++
		return w.stop(s, n, wipe)
	case stepDamage:
		s.used.Damages++
		return w.stop(s, n, damage)
	}
	return w.start(s, n)
}

func (w *world) receive(s *state, n node, q *queueID) error {
	in := w.network.queues[*q].first
	*q = w.network.queues[*q].rest
	if in.kind == linkDown {
		w.closeLink(s, n, in.peer)
	}
	return w.feed(s, n, in)
}

// assign ends the election of n. A learner connects in the same step.
func (w *world) assign(s *state, n, leader node) error {
	c := w.network.configIndex(w.server(s, leader).disk.committed)
	if err := w.feed(s, n, input{assignLeader, leader, c}); err != nil || n == leader {
		return err
	}
	return w.connect(s, n, leader)
}

// connect opens a link, which replaces an older one. A leader learns of a link from its first
// packet, so that packet arrives in the same step.
func (w *world) connect(s *state, n, leader node) error {
	s.open[n][leader], s.packets[n][leader] = true, empty
	s.open[leader][n], s.packets[leader][n] = true, empty
	if err := w.feed(s, n, input{kind: linkUp, peer: leader}); err != nil {
		return err
	}
	if err := w.feed(s, leader, input{kind: linkUp, peer: n}); err != nil {
		return err
	}
	if s.packets[n][leader] == empty {
		return nil
	}
	return w.receive(s, leader, &s.packets[n][leader])
}

func (w *world) write(s *state, n node) error {
	if w.server(s, n).role == proto.Leading {
		s.used.Writes++
	} else {
		s.used.Forwarded++
	}
	s.record.writes++
	return w.feed(s, n, input{kind: clientWrite, value: int32(s.record.writes - 1)})
}

// stop ends a process. The others may hear of it at any later time, which covers a loss of power.
// Without elections, a server that is down acts like one that does nothing, so it starts at once.
func (w *world) stop(s *state, n node, how inputKind) error {
	if err := w.feed(s, n, input{kind: how}); err != nil {
		return err
	}
	w.closeLinks(s, n)
	if w.order == AnyLeader {
		return w.start(s, n)
	}
	for _, peer := range n.others() {
		s.votes[peer][n], s.votes[n][peer] = empty, empty
		w.sendVote(s, n, peer, input{kind: peerDown, peer: n})
	}
	return nil
}

// start starts a process. The others hear of the new election links before its first vote.
func (w *world) start(s *state, n node) error {
	for _, peer := range n.others() {
		s.votes[n][peer] = empty
		w.sendVote(s, n, peer, input{kind: peerUp, peer: n})
	}
	if err := w.feed(s, n, input{kind: start}); err != nil {
		return err
	}
	for _, peer := range n.others() {
		if w.server(s, peer).up {
			w.sendVote(s, peer, n, input{kind: peerUp, peer: peer})
		}
	}
	return nil
}
