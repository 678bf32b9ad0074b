package lab

import (
	"encoding/binary"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"zebu/proto"
)

// ByzantineFault is a way in which a server breaks its protocol. The server runs the normal code,
// and the simulation changes what it sends. The fault lasts until the run ends, also after a
// restart.
type ByzantineFault string

// Byzantine faults. They are also steps of scenarios.
const (
	// Equivocate sends half of the correct servers the previous write in place of each write. All
	// Byzantine servers choose the same half.
	Equivocate ByzantineFault = "equivocate"
	// Forge replaces each write with a command that no client has sent.
	Forge ByzantineFault = "forge"
	// Mute sends nothing to servers or clients, but keeps the connections open.
	Mute ByzantineFault = "mute"
)

var byzantineFaults = []ByzantineFault{Equivocate, Forge, Mute}

// fakeCommand is the number of the command that [Forge] invents.
const fakeCommand = -1

// faultInjector is a protocol whose messages a Byzantine server can change.
type faultInjector interface {
	// corrupt returns a copy of a message's body in which each command is replaced.
	corrupt(body any, replace func(cmd int) int) any
}

// HasByzantineFaults reports whether a step of the scenario makes a server Byzantine.
func (sc *Scenario) HasByzantineFaults() bool {
	return slices.ContainsFunc(sc.Steps, func(s Step) bool {
		return slices.Contains(byzantineFaults, ByzantineFault(s.Verb))
	})
}

func byzantineVerb(how ByzantineFault) verb {
	return verb{string(how), func(w *world, a *args) string {
		w.makeByzantine(a.left, how)
		return formatServers(a.left)
	}}
}

func (w *world) makeByzantine(ids []int, how ByzantineFault) {
	w.stats.countFault(w, len(ids) > 0)
	for _, id := range ids {
		s := w.servers[id-1]
		s.byzantine = how
		w.record(Event{Kind: Byzantine, Server: id, Epoch: s.epoch, Index: -1, Name: string(how)})
	}
}

func (w *world) numByzantine() int {
	n := 0
	for _, s := range w.servers {
		if s.byzantine != "" {
			n++
		}
	}
	return n
}

// rejects reports whether the protocol refuses to commit for a Byzantine leader. Only PBFT does,
// and not if more servers equivocate with the leader than it tolerates.
func (w *world) rejects(leader *Server) bool {
	if leader.byzantine == "" || w.protocol.Name() != PBFT {
		return false
	}
	alike := 0
	for _, s := range w.servers {
		if s.byzantine == leader.byzantine {
			alike++
		}
	}
	return leader.byzantine != Equivocate || alike <= w.maxByzantine()
}

// tooManyByzantine reports whether the protocol's guarantees no longer apply. Mute servers do not
// count: to the others they look like crashed servers, which never endanger safety.
func (w *world) tooManyByzantine() bool {
	n := 0
	for _, s := range w.servers {
		if s.corrupted {
			n++
		}
	}
	return n > w.maxByzantine()
}

// getsOtherWrite reports whether a server is in the upper half of the correct servers.
func (w *world) getsOtherWrite(id int) bool {
	isByzantine := func(id int) bool { return w.servers[id-1].byzantine != "" }
	correct := slices.DeleteFunc(slices.Clone(w.initialVoters), isByzantine)
	return slices.Contains(correct[len(correct)/2:], id)
}

// corrupt returns the message that a Byzantine server sends in place of m.
func (s *Server) corrupt(to int, m *Message) *Message {
	p, ok := s.w.protocol.(faultInjector)
	if !ok || (s.byzantine == Equivocate && !s.w.getsOtherWrite(to)) {
		return m
	}
	changed := *m
	changed.Body = p.corrupt(m.Body, func(cmd int) int {
		if c := s.w.writes.command(cmd); c == nil || c.Op != "write" {
			return cmd
		}
		other, name := fakeCommand, "a forged command"
		if s.byzantine == Equivocate {
			other = s.w.writes.previousWrite(cmd)
			name = fmt.Sprintf("write %d", other)
		}
		if other != cmd {
			s.corrupted, changed.corrupted = true, true
			changed.Note = fmt.Sprintf("false content: %s in place of write %d", name, cmd)
		}
		return other
	})
	return &changed
}

// replaceCommand returns a copy of an entry's data with another command.
func replaceCommand(data []byte, replace func(int) int) []byte {
	if cmd := commandOf(data); cmd != 0 {
		data = slices.Clone(data)
		binary.BigEndian.PutUint64(data, uint64(replace(cmd)))
	}
	return data
}

func (zabProtocol) corrupt(body any, replace func(int) int) any {
	p, ok := body.(*zabPacket)
	if !ok || (p.Type != proto.PacketProposal && p.Type != proto.PacketRequest) {
		return body
	}
	changed := *p
	changed.Data = replaceCommand(p.Data, replace)
	return &changed
}

func (zebuProtocol) corrupt(body any, replace func(int) int) any {
	p, ok := body.(*zabPacket)
	if !ok {
		return body
	}
	at := payloadAt
	if p.Type == proto.PacketRequest {
		at -= 16 // its header has no zxid and no time
	} else if p.Type != proto.PacketProposal || zebuCommand(p.Data) == 0 {
		return body
	}
	changed, at := *p, min(at, len(p.Data))
	changed.Data = slices.Concat(p.Data[:at], replaceCommand(p.Data[at:], replace))
	return &changed
}

func (raftProtocol) corrupt(body any, replace func(int) int) any {
	m := *body.(*raftpb.Message)
	if m.Type != raftpb.MsgApp && m.Type != raftpb.MsgProp {
		return body
	}
	m.Entries = slices.Clone(m.Entries)
	for i := range m.Entries {
		if e := &m.Entries[i]; e.Type == raftpb.EntryNormal {
			e.Data = replaceCommand(e.Data, replace)
		}
	}
	return &m
}
