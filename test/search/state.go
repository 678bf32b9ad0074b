package search

import (
	"fmt"

	"zebu/proto"
)

// state is a state of the whole ensemble. Arrays for pairs have the sender as their first index.
type state struct {
	servers [members]serverID
	packets [members][members]queueID // on quorum links; the end of a link is the input linkDown
	votes   [members][members]queueID // on election links
	open    [members][members]bool    // the sender has its end of a quorum link
	used    Bounds
	record  record
}

// world has the rules by which one state leads to the next.
type world struct {
	order   Order
	changes []Change
	network *network
	servers *servers
	copies  []disk // see [Script.Copy]
	trace   *trace // nil unless steps are being described
}

// newWorld returns a world, and the state in which all disks are empty and no server runs.
func newWorld(c Search) (*world, state) {
	c.Options.Timing = timing
	w := &world{order: c.Order, changes: c.Changes, network: newNetwork()}
	if w.changes == nil {
		w.changes = everyChange()
	}
	w.servers = &servers{
		options:       c.Options,
		network:       w.network,
		byFingerprint: map[fingerprint]serverID{},
	}
	s := state{record: record{configs: newLineage()}}
	for n := range node(members) {
		p := &process{node: n, disk: disk{committed: firstConfig}}
		s.servers[n] = w.servers.add(p, 0, input{})
	}
	return w, s
}

func (w *world) server(s *state, n node) *server { return w.servers.all[s.servers[n]] }

// feed passes an input to a server, and carries out the effects.
func (w *world) feed(s *state, n node, in input) error {
	r := w.servers.handle(s.servers[n], in)
	if w.trace != nil {
		w.trace.add(w.server(s, n), r)
	}
	if r.err != nil {
		return r.err
	}
	s.servers[n] = r.next
	for i := range r.effects {
		if err := w.carryOut(s, n, &r.effects[i]); err != nil {
			return fmt.Errorf("server %v %w", n, err)
		}
	}
	return w.checkServer(s, n)
}

func (w *world) carryOut(s *state, n node, e *effect) error {
	switch e.kind {
	case sendOnLink:
		w.sendOnLink(s, n, e.peer, e.input)
	case sendVote:
		w.sendVote(s, n, e.peer, e.input)
	case closeLink:
		w.closeLink(s, n, e.peer)
	case changeRole:
		w.closeLinks(s, n)
		switch e.role {
		case proto.Leading:
			s.used.Leaders++
		case proto.Following, proto.Observing:
			s.used.Followers++
		}
	case beginEpoch:
		return w.checkNewEpoch(s, n, e.zxid.Epoch())
	case propose:
		return s.record.propose(e.writes, e.zxid)
	case acknowledge:
		s.record.acknowledged |= e.writes
	case proposeConfig:
		return s.record.configs.propose(e.config, e.zxid)
	case saveProposal:
		return s.record.configs.checkSavedProposal(e.config, e.zxid)
	case commitConfig:
		return w.checkCommit(s, e.config)
	}
	return nil
}

func (w *world) sendOnLink(s *state, from, to node, in input) {
	q := &s.packets[from][to]
	if s.open[from][to] && s.open[to][from] && !w.network.endsWith(*q, linkDown) {
		*q = w.network.push(*q, in)
	}
}

// sendVote sends something on an election link. A notification replaces one that is still on its
// way, as it may in the transport.
func (w *world) sendVote(s *state, from, to node, in input) {
	if w.order == AnyLeader || !w.server(s, to).up {
		return
	}
	q := s.votes[from][to]
	if w.network.endsWith(q, recvVote) {
		q = w.network.queues[q].before
	}
	s.votes[from][to] = w.network.push(q, in)
}

// closeLink closes n's end of a link. What it has sent can still arrive.
func (w *world) closeLink(s *state, n, peer node) {
	w.sendOnLink(s, n, peer, input{kind: linkDown, peer: n})
	s.open[n][peer], s.packets[peer][n] = false, empty
}

func (w *world) closeLinks(s *state, n node) {
	for _, peer := range n.others() {
		w.closeLink(s, n, peer)
	}
}

// isLinked reports whether a link is open, and neither end is about to hear otherwise.
func (w *world) isLinked(s *state, a, b node) bool {
	return s.open[a][b] && s.open[b][a] && !w.network.endsWith(s.packets[a][b], linkDown)
}

// isDialing reports whether n follows a leader to which it has no link yet.
func (w *world) isDialing(s *state, n node) bool {
	server := w.server(s, n)
	return server.role == proto.Following && !s.open[n][server.leader]
}
