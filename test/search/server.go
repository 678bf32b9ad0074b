package search

import (
	"fmt"
	"slices"

	"zebu/proto"
	"zebu/quorum/recovery"
	"zebu/replica"
	"zebu/zab"
)

// serverID is an index in servers.all.
type serverID uint32

// server stands for all processes with one fingerprint, or for a disk without a process. It never
// changes, except that results are added.
type server struct {
	node        node
	disk        disk
	onDisk      writeSet
	logged      config // the last change in its history, if any
	up          bool
	looking     bool // is in an election
	abstains    bool
	serving     bool
	readOnly    bool
	hasProposal bool            // of a configuration, in memory
	replaced    bool            // a change has named another leader, and the role has not ended yet
	role        proto.PeerState // Following for an observer too
	leader      node            // unless role is Looking
	applied     writeSet        // in memory
	nextWrite   *zab.Write      // nil if the disk is idle
	report      recovery.Report
	hasTimer    bool         // a timer is set
	timer       proto.Millis // the time until it fires

	// The process can be made again by passing input to parent.
	parent      serverID
	input       input
	fingerprint fingerprint

	results []result
}

// result is what a server does with an input.
type result struct {
	input   input
	next    serverID
	effects []effect
	err     error // a check has failed, and next is not set
}

// servers are all servers that a search has met.
type servers struct {
	options       replica.MemberOptions
	network       *network
	all           []*server
	byFingerprint map[fingerprint]serverID
	fingerprinter fingerprinter
	replays       int
	// last is the process of each node that has handled an input last. It saves a replay if the
	// next input is for the same server.
	last [members]struct {
		id      serverID
		process *process
	}
}

// verifyEvery says how often a replay is compared with the original.
const verifyEvery = 64

// handle returns what a server does with an input.
func (ss *servers) handle(id serverID, in input) *result {
	s := ss.all[id]
	for i := range s.results {
		if s.results[i].input == in {
			return &s.results[i]
		}
	}
	s.results = append(s.results, ss.compute(id, in))
	return &s.results[len(s.results)-1]
}

func (ss *servers) compute(id serverID, in input) result {
	s := ss.all[id]
	if in.kind == crash || in.kind == damage || in.kind == wipe {
		p := &process{node: s.node, disk: s.disk}
		if in.kind == wipe {
			p.disk.wipe()
		}
		if in.kind == damage {
			p.disk.damage()
		}
		return result{input: in, next: ss.add(p, id, in)}
	}
	last := &ss.last[s.node]
	p := last.process
	if p == nil || last.id != id {
		p = ss.replay(id)
		ss.verify(p, s)
	}
	last.process = nil
	d := driver{process: p, options: &ss.options, network: ss.network}
	if err := d.handle(in); err != nil {
		return result{input: in, effects: d.effects, err: fmt.Errorf("server %v %w", s.node, err)}
	}
	last.id, last.process = ss.add(p, id, in), p
	return result{input: in, next: last.id, effects: slices.Clip(d.effects)}
}

// replay returns a new process of a server.
func (ss *servers) replay(id serverID) *process {
	s := ss.all[id]
	if !s.up {
		return &process{node: s.node, disk: s.disk}
	}
	p := ss.replay(s.parent)
	d := driver{process: p, options: &ss.options, network: ss.network, replaying: true}
	if err := d.handle(s.input); err != nil {
		panic(fmt.Sprintf("search: the cores are not deterministic: server %v %v", s.node, err))
	}
	return p
}

func (ss *servers) verify(p *process, s *server) {
	ss.replays++
	if ss.replays%verifyEvery == 0 && ss.fingerprinter.of(p) != s.fingerprint {
		panic("search: the cores are not deterministic: the same inputs have led to another state")
	}
}

// add returns the server that stands for a process.
func (ss *servers) add(p *process, parent serverID, in input) serverID {
	f := ss.fingerprinter.of(p)
	if id, ok := ss.byFingerprint[f]; ok {
		return id
	}
	s := &server{
		node:        p.node,
		disk:        p.disk,
		onDisk:      p.disk.writes(),
		logged:      p.disk.lastChange(),
		role:        p.role,
		leader:      nodeOf(p.leader),
		hasTimer:    p.wake != 0,
		timer:       max(0, p.wake-p.now),
		parent:      parent,
		input:       in,
		fingerprint: f,
	}
	if m := p.member; m != nil {
		s.up, s.looking = true, m.State() == proto.Looking
		s.abstains, s.serving, s.applied = m.Lost() || p.disk.wiped, m.Serving(), p.applied()
		s.readOnly, s.replaced = m.ReadOnly(), m.ChangesRole()
		s.hasProposal, s.report = m.LastSeen() != nil, m.Report()
	}
	if s.role == proto.Observing {
		s.role = proto.Following
	}
	if len(p.writes) > 0 {
		w := p.writes[0]
		w.Txn.Data = nil // it would keep the memory of the process
		s.nextWrite = &w
	}
	id := serverID(len(ss.all))
	ss.all = append(ss.all, s)
	ss.byFingerprint[f] = id
	return id
}
