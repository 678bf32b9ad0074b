package report

import (
	"fmt"
	"slices"

	"zebu/lab"
)

// Phase is a part of the time without a leader that can commit.
type Phase struct {
	Kind string     `json:"kind"` // see the constants below
	Name string     `json:"name"` // short name for the diagram
	Text string     `json:"text"` // description in one sentence
	From lab.Micros `json:"from"`
	To   lab.Micros `json:"to"`
}

// Kinds of phases:
//
//   - detect: no server has noticed the failure yet.
//   - elect: the servers elect a leader.
//   - discover: the new leader chooses an epoch that a quorum accepts (phase 1 of ZAB).
//   - establish: the new leader synchronises a quorum (phase 2 of ZAB), or commits the first
//     entry of its term (Raft).
//   - interrupted: the leader cannot commit, and then continues without an election.
//   - unfinished: the run ends without a leader.
const (
	detect      = "detect"
	elect       = "elect"
	discover    = "discover"
	establish   = "establish"
	interrupted = "interrupted"
	unfinished  = "unfinished"
)

// waiting is the name of [detect] if there was no leader before.
const waiting = "waiting"

func isLeader(role string) bool {
	return role == "leading" || role == "leader" || role == "primary"
}

func isLooking(role string) bool {
	return role == "looking" || role == "candidate" || role == "pre-candidate" || role == "scout" ||
		role == "view-change"
}

// takeover has the times at which the phases of an outage begin.
type takeover struct {
	leader                 int        // 0 if the old one continues
	electing               lab.Micros // -1 if no server has started an election
	elected, synchronising lab.Micros
}

// findTakeover finds the new leader in the events of an outage, and how it got there.
func findTakeover(r lab.Run, o lab.Outage) takeover {
	from, _ := slices.BinarySearchFunc(r.Events, o.From, compareTime)
	to, _ := slices.BinarySearchFunc(r.Events, o.To+1, compareTime)
	events, t := r.Events[from:to], takeover{electing: -1, elected: o.From}
	for _, e := range events {
		if e.Kind == lab.Serve && e.Name == "leads" && e.At == o.To {
			t.leader = e.Server
		}
	}
	leads := false // a PBFT primary can have its role before the outage begins
	for _, e := range events {
		if e.Kind == lab.Role && e.Server == t.leader {
			if isLeader(e.Name) && !leads {
				t.elected = e.At
			}
			leads = isLeader(e.Name)
		}
	}
	t.synchronising = t.elected
	for _, e := range slices.Backward(events) {
		switch {
		case e.Kind == lab.Role && isLooking(e.Name) && e.At <= t.elected:
			t.electing = e.At
		case e.Kind == lab.Sync && e.Server == t.leader && e.At >= t.elected &&
			family(r.Protocol) == lab.ZAB:
			t.synchronising = e.At
		}
	}
	return t
}

// phasesOf divides an outage of a run into phases.
func phasesOf(r lab.Run, o lab.Outage) (phases []Phase) {
	from := o.From
	add := func(kind, name, text string, to lab.Micros) {
		if to > from {
			text += " " + formatDuration(float64(to-from)) + "."
			phases = append(phases, Phase{Kind: kind, Name: name, Text: text, From: from, To: to})
			from = to
		}
	}
	if o.Unfinished {
		add(unfinished, "unfinished outage", "There is still no leader after", o.To)
		return phases
	}
	t := findTakeover(r, o)
	if t.leader == 0 {
		add(interrupted, "waiting for the same leader",
			"The leader continues without an election. It could not commit for", o.To)
		return phases
	}
	w, ok := phaseWords[family(r.Protocol)]
	if !ok {
		w = phaseWords[lab.Raft]
	}
	name, text, leader := "failure detection", w.detect, serverName(t.leader)
	if o.AfterQuorum {
		name, text = waiting, w.wait
	}
	if t.electing < 0 { // as when a PBFT primary restarts before it is missed
		add(elect, "takeover", "Until "+leader+" takes the lead:", t.elected)
	}
	add(detect, name, text, t.electing)
	add(elect, w.election, fmt.Sprintf(w.elect, leader), t.elected)
	add(discover, "discovery", fmt.Sprintf("Discovery (phase 1): a quorum sends its epochs to %s, "+
		"and promises not to follow a leader with an older epoch than the new one:", leader),
		t.synchronising)
	add(establish, w.short, fmt.Sprintf(w.establish, leader), o.To)
	return phases
}

// family returns the protocol of which a name is a variant or a system.
func family(protocol string) string {
	switch protocol {
	case lab.RaftPreVote, lab.Etcd:
		return lab.Raft
	case lab.ZooKeeper, lab.Zebu:
		return lab.ZAB
	}
	return protocol
}

func usesRaftTerms(protocol string) bool { return family(protocol) == lab.Raft }

// phaseWords has the texts for the phases of each protocol.
var phaseWords = map[string]struct{ election, detect, wait, elect, short, establish string }{
	lab.ZAB: {
		election: "election",
		detect:   "Until a server starts an election:",
		wait:     "Until a server starts an election:",
		elect: "Fast leader election: servers exchange votes until a quorum agrees on the " +
			"server with the newest history, %s:",
		short: "synchronisation",
		establish: "Synchronisation (phase 2): before %s may propose anything, a quorum must " +
			"have the same history on disk:",
	},
	lab.Paxos: {
		election: "phase 1",
		detect:   "Until a server misses the leader's heartbeats:",
		wait:     "Until a server times out:",
		elect: "Phase 1: a majority promises to reject lower ballots, and tells %s which values " +
			"it has accepted:",
	},
	lab.PBFT: {
		election: "view change",
		detect:   "Until a backup times out on a pending request:",
		wait:     "Until a backup times out on a pending request:",
		elect: "View change: a quorum sends the proofs of its prepared requests to the next " +
			"primary, %s:",
		short:     "waiting for a quorum",
		establish: "Until %s knows that a quorum is in its view:",
	},
	lab.Raft: {
		election: "election",
		detect:   "Until a server's election timeout expires:",
		wait:     "Until a server's election timeout expires:",
		elect:    "Election: candidates ask for votes until a majority has voted for %s:",
		short:    "first entry of the term",
		establish: "%s commits an empty entry of its term and all entries before it. It already " +
			"accepts commands:",
	},
}
