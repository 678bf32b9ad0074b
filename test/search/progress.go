package search

import (
	"errors"
	"math"

	"zebu/proto"
)

// A run without faults has rounds. In each, all links and disks do one step. Time passes when they
// have nothing to do, and after busyRounds, because servers can keep each other busy until a
// timeout ends that.
const (
	maxRounds  = 400
	busyRounds = 40
)

var errNoProgress = errors.New("from here on nothing fails, but a running server never serves")

// checkProgress continues from s in one fair order without faults. If a quorum runs, its servers
// must come to serve. Then the others start, and all must serve.
func (w *world) checkProgress(s state) error {
	if s.record.isEdited {
		return nil
	}
	if s.record.isVoid {
		return w.settle(&s) // the operator may be needed; see [Disaster]
	}
	if err := w.runUntilServing(&s); err != nil {
		return err
	}
	for n := range node(members) {
		if w.server(&s, n).up {
			continue
		}
		if err := w.take(&s, step{kind: stepStart, node: n}); err != nil {
			return err
		}
	}
	return w.runUntilServing(&s)
}

func (w *world) runUntilServing(s *state) error {
	for round := 1; round <= maxRounds; round++ {
		busy, err := w.runRound(s)
		switch {
		case err != nil:
			return err
		case !busy && !w.lacksService(s):
			return w.checkRest(s)
		case !busy || round%busyRounds == 0:
			if err := w.passTime(s); err != nil {
				return err
			}
		}
	}
	return errNoProgress
}

// runRound lets each link and disk do one step. It returns false if none has anything to do.
func (w *world) runRound(s *state) (busy bool, err error) {
	pending := func() []step { return appendVoteSteps(w.appendZabSteps(nil, s), s) }
	for _, st := range pending() {
		for _, possible := range pending() {
			if possible != st {
				continue
			}
			busy = true
			if err := w.take(s, st); err != nil {
				return false, err
			}
		}
	}
	return busy, nil
}

// lacksService reports whether a running server does not serve, although a quorum can vote. That
// must be a quorum of the configuration in force, and of those that the running servers have.
// Their earlier voters must be able to consent.
func (w *world) lacksService(s *state) bool {
	var voting nodeSet
	running := w.those(s, isUp).ids()
	waiting := false
	for n := range node(members) {
		server := w.server(s, n)
		if server.up && !server.abstains {
			voting |= n.set()
		}
		waiting = waiting || (server.up && !server.serving)
	}
	for n := range node(members) {
		server := w.server(s, n)
		hasConsent := server.report.Earlier.HasQuorums(running)
		if voting.has(n) && (!server.hasQuorum(voting) || !hasConsent) {
			return false
		}
	}
	return waiting && voting.isQuorumOf(s.record.configs.inForce().voters)
}

// passTime moves all clocks by the same time, until the first timer fires. Servers that still dial
// give up.
func (w *world) passTime(s *state) error {
	wait := proto.Millis(math.MaxInt32)
	for n := range node(members) {
		server := w.server(s, n)
		if w.isDialing(s, n) && !w.server(s, server.leader).isAboutToDecide() {
			return w.take(s, step{stepGiveUp, n, server.leader})
		}
		if server.hasTimer {
			wait = min(wait, server.timer)
		}
	}
	if wait == math.MaxInt32 {
		return nil
	}
	for n := range node(members) {
		if !w.server(s, n).up {
			continue
		}
		if w.trace != nil {
			w.trace.begin(step{kind: stepTimer, node: n})
		}
		if err := w.feed(s, n, input{kind: passTime, value: int32(wait)}); err != nil {
			return err
		}
	}
	return nil
}

// isAboutToDecide reports whether a server may be in the last wait of an election.
func (s *server) isAboutToDecide() bool { return s.up && s.looking && s.hasTimer && s.timer <= 200 }
