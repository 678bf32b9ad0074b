package search

import (
	"fmt"
	"strings"

	"zebu/proto"
	"zebu/zab"
)

// trace describes steps for people. Each step has a number, and one line for each input.
type trace struct {
	world    *world
	text     strings.Builder
	steps    int
	numbered bool // the current step has a line already
	limit    int  // the last step that is shown, or 0 for all
}

func (t *trace) begin(st step) {
	t.steps++
	t.numbered = false
	switch st.kind {
	case stepBreak:
		t.line(fmt.Sprintf("the link between %v and %v breaks", st.node, st.peer))
	case stepReset:
		t.line(fmt.Sprintf("the last packets from %v to %v are lost", st.peer, st.node))
	}
}

func (t *trace) line(text string) {
	switch {
	case t.limit != 0 && t.steps > t.limit:
	case t.numbered:
		fmt.Fprintf(&t.text, "     %s\n", text)
	default:
		fmt.Fprintf(&t.text, "%3d. %s\n", t.steps, text)
	}
	t.numbered = true
}

// add describes what a server does with an input.
func (t *trace) add(s *server, r *result) {
	parts := []string{fmt.Sprintf("%v %s", s.node, t.input(s, r.input))}
	for _, e := range r.effects {
		isIgnoredVote := e.kind == sendVote && t.world.order == AnyLeader
		if !isIgnoredVote && e.kind != saveProposal {
			parts = append(parts, t.effect(e))
		}
	}
	t.line(strings.Join(parts, "; "))
}

func (t *trace) input(s *server, in input) string {
	switch in.kind {
	case start:
		return "starts"
	case crash:
		return "crashes"
	case wipe:
		return "crashes and loses its disk"
	case damage:
		return "crashes and loses its history"
	case finishWrite:
		return "has written " + writeText(s.nextWrite)
	case clientWrite:
		return fmt.Sprintf("gets %v from a client", only(int(in.value)))
	case clientData:
		return "is asked to change the tree"
	case clientChange:
		return fmt.Sprintf("is asked to make %v %v", in.peer, Status(in.value))
	case passTime:
		return fmt.Sprintf("waits for %d ms", in.value)
	case silence:
		return "hears nothing for a long time"
	case assignLeader:
		return "ends its election"
	case linkUp:
		return fmt.Sprintf("has a link to %v", in.peer)
	case linkDown:
		return fmt.Sprintf("has no link to %v", in.peer)
	case peerUp:
		return fmt.Sprintf("has an election link to %v", in.peer)
	case peerDown:
		return fmt.Sprintf("notices that %v is down", in.peer)
	}
	return fmt.Sprintf("gets %s from %v", t.message(in), in.peer)
}

func (t *trace) message(in input) string {
	network := t.world.network
	switch in.kind {
	case recvVote:
		v := network.votes.values[in.value]
		return fmt.Sprintf("%v(leader %d, round %d, epoch %d, zxid %s)",
			v.State, v.Leader, v.Round, v.PeerEpoch, zxidText(v.Zxid))
	case recvSnapshot:
		return fmt.Sprintf("a snapshot with %v", network.snapshots.values[in.value].writes)
	}
	p := network.packets.values[in.value]
	if p.Zxid < 0 {
		return p.Type.String()
	}
	return fmt.Sprintf("%v %s", p.Type, zxidText(p.Zxid))
}

func (t *trace) effect(e effect) string {
	switch e.kind {
	case sendOnLink, sendVote:
		return fmt.Sprintf("sends %s to %v", t.message(e.input), e.peer)
	case closeLink:
		return fmt.Sprintf("closes the link to %v", e.peer)
	case beginEpoch:
		return fmt.Sprintf("begins epoch %d", e.zxid.Epoch())
	case propose:
		if e.writes == 0 {
			return "proposes " + zxidText(e.zxid)
		}
		return fmt.Sprintf("proposes %v as %s", e.writes, zxidText(e.zxid))
	case acknowledge:
		return fmt.Sprintf("acknowledges %v to its client", e.writes)
	case proposeConfig:
		return fmt.Sprint("that is configuration ", e.config)
	case commitConfig:
		return fmt.Sprint("saves as committed the configuration ", e.config)
	}
	return roleText(e.role, e.peer)
}

func roleText(role proto.PeerState, leader node) string {
	switch role {
	case proto.Leading:
		return "leads"
	case proto.Following:
		return fmt.Sprintf("follows %v", leader)
	case proto.Observing:
		return fmt.Sprintf("observes %v", leader)
	}
	return "has no role"
}

func writeText(w *zab.Write) string {
	switch w.Kind {
	case zab.AppendTxn:
		return "transaction " + zxidText(w.Txn.Zxid)
	case zab.AcceptEpoch:
		return fmt.Sprint("acceptedEpoch ", w.Epoch)
	case zab.EnterEpoch:
		return fmt.Sprint("currentEpoch ", w.Epoch)
	case zab.Truncate:
		return "the truncation to " + zxidText(w.Zxid)
	case zab.InstallSnapshot:
		return "the snapshot " + zxidText(w.Zxid)
	}
	return fmt.Sprint("the proposal ", parseConfig(string(w.Config)))
}

func (t *trace) state(title string, s *state) {
	fmt.Fprintln(&t.text, title)
	for n := range node(members) {
		server := t.world.server(s, n)
		status := roleText(server.role, server.leader)
		switch {
		case !server.up:
			status = "is down"
		case server.serving:
			status += fmt.Sprintf(" and serves %v", server.applied)
		}
		fmt.Fprintf(&t.text, "     %v %s; its disk has %v\n", n, status, &server.disk)
	}
}

// failure returns err with the trace and its last state.
func (t *trace) failure(s *state, err error) error {
	t.state("At last:", s)
	return fmt.Errorf("%w\n%s", err, t.text.String())
}
