package search

import (
	"fmt"
	"slices"

	"zebu/proto"
)

// This file has the checks of configurations. Rules A and B are those of the argument in
// replica/internal/membership.

// maxChanges is how many reconfigurations a trace can have, with those of its script.
const maxChanges = 3

// outcome says what has become of a proposed configuration.
type outcome uint8

const (
	undecided outcome = iota
	committed
	failed // the leader of a later epoch has served without it
)

// proposal is what the checks remember of a configuration.
type proposal struct {
	version proto.Zxid
	voters  nodeSet
	base    uint8 // the index of the configuration that it changes
	outcome outcome
}

// lineage has the first configuration, and then all that leaders have proposed.
type lineage struct {
	all     [1 + maxChanges]proposal
	changes uint8 // the index of the last one
	newest  uint8 // the index of the newest committed one
}

func newLineage() (l lineage) {
	l.all[0] = proposal{voters: allNodes, outcome: committed}
	return l
}

// inForce returns the newest configuration that any server has committed.
func (l *lineage) inForce() *proposal { return &l.all[l.newest] }

// index returns the position of a configuration, or -1 if no leader has proposed it.
func (l *lineage) index(version proto.Zxid) int {
	if version.Counter() == 0 {
		return 0
	}
	return slices.IndexFunc(l.all[:], func(p proposal) bool { return p.version == version })
}

// propose records that a leader with the configuration base has proposed c.
func (l *lineage) propose(c *config, base proto.Zxid) error {
	if l.index(c.version) >= 0 {
		return fmt.Errorf("proposes a second configuration %s", zxidText(c.version))
	}
	l.changes++
	l.all[l.changes] = proposal{version: c.version, voters: c.voters, base: uint8(l.index(base))}
	return nil
}

// serve records that a leader serves. It has committed all that earlier epochs have left to it.
func (l *lineage) serve(e proto.Epoch) {
	for i := range l.changes + 1 {
		if p := &l.all[i]; p.outcome == undecided && p.version.Epoch() < e {
			p.outcome = failed
		}
	}
}

// checkSavedProposal checks rule A when a server begins to save a proposal, because it can crash as
// soon as that write is durable. saved is the version in its file of the committed configuration.
// A proposal that is committed already is safe with any file, since its own quorum is enough.
func (l *lineage) checkSavedProposal(c *config, saved proto.Zxid) error {
	at := l.index(c.version)
	if at < 0 || l.all[at].outcome != undecided {
		return nil
	}
	if base := l.all[l.all[at].base].version; base > saved {
		return fmt.Errorf("saves the proposal %v before configuration %s, which that changes",
			c, zxidText(base))
	}
	return nil
}

// checkCommit checks a configuration that a server puts into force. The committed ones must form
// one chain, and each must be durable on a quorum of its own voters and of those before it.
func (w *world) checkCommit(s *state, c *config) error {
	l := &s.record.configs
	at := l.index(c.version)
	if at < 0 {
		return fmt.Errorf("commits configuration %v, which no leader has proposed", c)
	}
	p, holders := &l.all[at], w.holdersOf(s, c.version)
	switch {
	case p.outcome == committed:
		return nil
	case p.outcome == failed:
		return fmt.Errorf("commits configuration %v, which has failed", c)
	case p.base != l.newest:
		return fmt.Errorf("commits configuration %v, which is no change of the one in force", c)
	case !holders.isQuorumOf(l.inForce().voters) || !holders.isQuorumOf(p.voters):
		return fmt.Errorf("commits configuration %v, which is durable only on %v", c, holders)
	}
	p.outcome, l.newest = committed, uint8(at)
	return nil
}

// holdersOf returns the servers whose history has reached the configuration with a version.
func (w *world) holdersOf(s *state, version proto.Zxid) (holders nodeSet) {
	for n := range node(members) {
		if w.server(s, n).logged.version >= version {
			holders |= n.set()
		}
	}
	return holders
}

// hasQuorum reports whether servers are a quorum of the configuration in this server's file, and of
// a newer one in its history.
func (s *server) hasQuorum(of nodeSet) bool {
	if s.logged.version > s.disk.committed.version && !of.isQuorumOf(s.logged.voters) {
		return false
	}
	return of.isQuorumOf(s.disk.committed.voters)
}

// mayLead reports whether a server would be a candidate in an election.
func (s *server) mayLead() bool { return s.disk.committed.voters.has(s.node) }

// mayFollow reports whether an election could make a server follow another. That one must lead, and
// must be a voter in the newer of their two configurations.
func (s *server) mayFollow(leader *server) bool {
	if s.disk.committed.version > leader.disk.committed.version {
		return leader.role == proto.Leading && s.disk.committed.voters.has(leader.node)
	}
	return leader.role == proto.Leading && leader.mayLead()
}

// checkConfigs compares the configurations of a member with its disk. In an election, that is
// rule B.
func (d *driver) checkConfigs() error {
	if d.replaying || !d.options.Reconfig {
		return nil
	}
	inForce, proposed := configOf(d.member.Config()), configOf(d.member.LastSeen())
	inFile, inHistory := d.disk.proposed.after(inForce), d.disk.lastChange().after(inForce)
	historyDecides := !d.disk.damaged && (proposed.isChange() || inHistory.isChange())
	switch {
	case inForce != d.disk.committed:
		return fmt.Errorf("has configuration %v, but its file has %v", inForce, d.disk.committed)
	case len(d.writes) == 0 && proposed != inFile:
		return fmt.Errorf("has the proposal %v, but its file has %v", proposed, inFile)
	case d.member.State() == proto.Looking && historyDecides && proposed != inHistory:
		return fmt.Errorf("votes with the proposal %v, but its history has %v", proposed, inHistory)
	case d.member.Serving() && proposed.isChange() && proposed.version.Epoch() != d.disk.current:
		return fmt.Errorf("serves in epoch %d, but %v is still proposed", d.disk.current, proposed)
	}
	return nil
}
