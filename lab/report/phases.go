package report

import (
	"fmt"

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
//   - unfinished: the run ends without a leader.
const (
	detect     = "detect"
	elect      = "elect"
	discover   = "discover"
	establish  = "establish"
	unfinished = "unfinished"
)

// waiting is the name of [detect] if there was no leader before.
const waiting = "waiting"

// Phases returns the phases before each leader of a run: until a server has started an election,
// until a leader was elected, and until it could commit.
func Phases(r lab.Run) []Phase {
	var phases []Phase
	p := roleTracker{
		run:           r,
		role:          map[int]string{},
		up:            map[int]bool{},
		elected:       map[int]lab.Micros{},
		firstSync:     map[int]lab.Micros{},
		lastFault:     -1,
		electionStart: -1,
	}
	for _, e := range r.Events {
		if e.Kind == lab.Serve && isLeader(p.role[e.Server]) {
			phases = append(phases, p.phases(e)...)
		}
		p.handleEvent(e)
	}
	if d := r.Measures.Leaderless; d > 0 {
		phases = append(phases, Phase{
			Kind: unfinished,
			Name: "unfinished outage",
			Text: "There is still no leader after " + formatDuration(float64(d)) + ".",
			From: r.Duration - d,
			To:   r.Duration,
		})
	}
	return phases
}

// roleTracker tracks the roles of servers in a run.
type roleTracker struct {
	run       lab.Run
	role      map[int]string
	up        map[int]bool       // servers whose process runs
	elected   map[int]lab.Micros // when a server was elected
	firstSync map[int]lab.Micros // when it first synchronised a learner after that
	leader    int                // the last server that could commit as leader; 0 if none
	// When the leader was lost, 0 before the first leader, -1 if there is a leader.
	leaderLostAt lab.Micros
	lastFault    lab.Micros // time of the last fault; -1 if there was none
	lastCommit   lab.Micros // when the leader last committed an entry
	// When the first server started the current election; -1 if there is none.
	electionStart lab.Micros
}

func isLeader(role string) bool {
	return role == "leading" || role == "leader" || role == "primary"
}

func isLooking(role string) bool {
	return role == "looking" || role == "candidate" || role == "pre-candidate" || role == "scout" ||
		role == "view-change"
}

func (t *roleTracker) handleEvent(e lab.Event) {
	switch e.Kind {
	case lab.Role:
		switch {
		case isLeader(e.Name) && !isLeader(t.role[e.Server]):
			t.elected[e.Server] = e.At
			delete(t.firstSync, e.Server)
		case isLooking(e.Name) && t.electionStart < 0:
			t.electionStart = e.At
		case e.Server == t.leader && isLeader(t.role[e.Server]) && t.leaderLostAt < 0 &&
			t.lastFault < 0:
			t.leaderLostAt = e.At // it stepped down
		}
		t.role[e.Server] = e.Name
		if e.Name != "down" {
			t.up[e.Server] = true
		}
	case lab.Partition, lab.SlowLink, lab.SlowDisk, lab.Clock, lab.Byzantine, lab.Pause:
		if t.electionStart < 0 {
			t.lastFault = e.At
		}
	case lab.Sync:
		if _, ok := t.firstSync[e.Server]; !ok {
			t.firstSync[e.Server] = e.At
		}
	case lab.Commit:
		if e.Server == t.leader {
			t.lastCommit = e.At
		}
	case lab.Restart:
		t.up[e.Server] = true
		if t.leaderLostAt >= 0 && len(t.up) == lab.Quorum(t.run.Protocol, t.run.Servers) {
			// This server completes a quorum. Before, no server could be elected.
			t.leader, t.leaderLostAt = 0, e.At
			if t.electionStart >= 0 {
				t.electionStart = e.At
			}
		}
	case lab.Crash:
		delete(t.role, e.Server)
		delete(t.up, e.Server)
		if e.Server == t.leader {
			t.leaderLostAt, t.electionStart = e.At, -1
		}
	case lab.Serve:
		if isLeader(t.role[e.Server]) {
			t.leader, t.leaderLostAt, t.lastFault, t.electionStart = e.Server, -1, -1, -1
		}
	}
}

// phases returns the phases that have ended with the event served.
func (t *roleTracker) phases(served lab.Event) []Phase {
	elected, ok := t.elected[served.Server]
	alreadyLeads := t.leader == served.Server && t.leaderLostAt < 0
	if !ok || alreadyLeads {
		return nil
	}
	began := t.leaderLostAt
	if began < 0 {
		// The old leader still runs, but there was a fault. It may have committed entries after
		// that.
		began = t.lastFault
		if began >= 0 && t.lastCommit > began {
			began = t.lastCommit
		}
	}
	if began < 0 {
		return nil
	}
	elected = max(elected, began) // a PBFT primary has its role before a quorum runs
	electionStart := t.electionStart
	if electionStart < began || electionStart > elected {
		electionStart = began
	}
	var phases []Phase
	add := func(kind, name, text string, from, to lab.Micros) {
		if to > from {
			phases = append(phases, Phase{
				Kind: kind,
				Name: name,
				Text: text + " " + formatDuration(float64(to-from)) + ".",
				From: from,
				To:   to,
			})
		}
	}
	w, ok := phaseWords[family(t.run.Protocol)]
	if !ok {
		w = phaseWords[lab.Raft]
	}
	name, text := "failure detection", w.detect
	if t.leader == 0 {
		name, text = waiting, w.wait
	}
	add(detect, name, text, began, electionStart)
	add(elect, w.election, fmt.Sprintf(w.elect, serverName(served.Server)), electionStart, elected)
	if first, ok := t.firstSync[served.Server]; ok && family(t.run.Protocol) == lab.ZAB {
		add(discover, "discovery", fmt.Sprintf("Discovery (phase 1): a quorum sends its epochs "+
			"to %s, and promises not to follow a leader with an older epoch than the new "+
			"one:", serverName(served.Server)), elected, first)
		elected = first
	}
	add(establish, w.short, fmt.Sprintf(w.establish, serverName(served.Server)), elected, served.At)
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
