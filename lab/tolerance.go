package lab

import (
	"fmt"
	"slices"

	"zebu/lab/internal/pbft"
)

// Quorum returns how many servers a protocol needs to commit.
func Quorum(protocolName string, servers int) int {
	if protocolName == PBFT {
		return pbft.Quorum(servers)
	}
	return servers/2 + 1
}

func (w *world) quorum() int { return Quorum(w.protocol.Name(), w.sc.Servers) }

func (w *world) maxByzantine() int {
	if w.protocol.Name() == PBFT {
		return pbft.MaxFaulty(w.sc.Servers)
	}
	return 0
}

// usesSlots reports whether a protocol is built on [slotNode].
func usesSlots(protocolName string) bool { return protocolName == Paxos || protocolName == PBFT }

// Warnings returns what a user should know before a protocol runs a scenario: that it has too few
// servers for the faults, that it ignores lines, or that its reads are not its default ones.
func Warnings(sc *Scenario, protocolName string, seed uint64) []string {
	warnings := sc.warnings()
	if usesSlots(protocolName) && sc.changesVoters() {
		warnings = append(warnings, "membership is fixed, so add and remove steps have no effect")
	}
	if protocolName == ZooKeeper && sc.hasReaders(ReadQuorum) {
		warnings = append(warnings, "ZooKeeper has no quorum reads, so these run as in zab")
	}
	usual := newScenario("", "")
	hasOwnTimes := sc.Heartbeat != usual.Heartbeat || sc.Timeout != usual.Timeout
	s, isSystem := systems[protocolName]
	if hasOwnTimes && isSystem && sc.tuned[protocolName] == nil {
		warnings = append(warnings, "a system ignores the scenario's heartbeat and timeout: "+
			"use a tune line")
	}
	if !isSystem && len(sc.tuned) > 0 {
		warnings = append(warnings, "tune lines apply only to --protocols zookeeper,zebu,etcd")
	}
	if t := sc.tuned[protocolName][zebuTimeout]; t > 0 && t < minZebuTimeout {
		warnings = append(warnings, fmt.Sprintf("zebu raises %s to its minimum of %d", zebuTimeout,
			minZebuTimeout))
	}
	readsOtherwise := func(g Group) bool {
		return !g.Writers && s.Reads(g.Read) != s.Reads(s.reads)
	}
	if isSystem && slices.ContainsFunc(sc.Groups, readsOtherwise) {
		warnings = append(warnings, fmt.Sprintf("the scenario's read mode is not this system's "+
			"default, which is %s", s.reads))
	}
	if protocolName != PBFT {
		return warnings
	}
	n := sc.Servers
	switch faulty, byzantine := countFaults(sc, seed); {
	case byzantine > pbft.MaxFaulty(n):
		warnings = append(warnings, fmt.Sprintf("too few servers: with %d of %d Byzantine, PBFT "+
			"guarantees nothing; it needs 3f + 1 = %d servers for that", byzantine, n,
			3*byzantine+1))
	case n-faulty < pbft.Quorum(n):
		warnings = append(warnings, fmt.Sprintf("too few servers: with %d of %d faulty at the "+
			"same time, PBFT has no quorum of %d and waits; 3f + 1 = %d servers tolerate that",
			faulty, n, pbft.Quorum(n), 3*faulty+1))
	}
	return warnings
}

// warnings returns those that apply to every protocol.
func (sc *Scenario) warnings() (all []string) {
	if sc.isBlank {
		all = append(all, "the file has no commands, so the run has the default settings, and no "+
			"clients or faults")
	}
	for i := range sc.Steps {
		if st := &sc.Steps[i]; st.At >= sc.Duration {
			all = append(all, fmt.Sprintf("the run ends before %q: raise duration", st.Text))
		}
	}
	if sc.startsInOrder() {
		all = append(all, "the servers start in order and keep their ids, so renumbering them can "+
			"change the result")
	}
	return all
}

// countFaults returns the greatest number of servers that are faulty at the same time, and the
// number of Byzantine servers. Times at which all servers are down do not count. Steps name servers
// by their roles, so this runs the scenario up to the last step.
func countFaults(sc *Scenario, seed uint64) (faulty, byzantine int) {
	w := newWorld(sc.forSeed(seed), pbftProtocol{}, seed, false)
	w.start()
	for changes := 0; len(w.marks) < len(sc.Steps) && w.queue.Due(w.startTime+sc.Duration); {
		w.step()
		w.runUntil(w.now)
		if w.isExhausted() {
			break
		}
		if changes == len(w.marks)+w.stats.faults {
			continue
		}
		changes = len(w.marks) + w.stats.faults
		correct := slices.DeleteFunc(slices.Clone(w.initialVoters), func(id int) bool {
			return !w.servers[id-1].up || w.servers[id-1].byzantine != ""
		})
		// In a cold start, no protocol can work before a majority runs.
		n := w.largestConnected(correct)
		if n > sc.Servers/2 || (n > 0 && w.stats.faults > 0) {
			faulty = max(faulty, sc.Servers-n)
		}
	}
	return faulty, w.numByzantine()
}

// largestConnected returns the size of the largest subset of servers without a cut between them.
func (w *world) largestConnected(ids []int) int {
	if len(ids) == 0 {
		return 0
	}
	first, rest := ids[0], ids[1:]
	reachable := slices.DeleteFunc(slices.Clone(rest), func(id int) bool {
		return w.isCut(first, id) || w.isCut(id, first)
	})
	with := 1 + w.largestConnected(reachable)
	if len(reachable) == len(rest) {
		return with
	}
	return max(with, w.largestConnected(rest))
}
