package search

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"

	"zebu/proto"
	"zebu/quorum"
	"zebu/quorum/recovery"
	"zebu/replica"
	"zebu/storage"
	"zebu/storage/newensemble"
)

// This file has an operator who follows the advice of package recovery.

// settle runs in one fair order until the roles no longer change.
func (w *world) settle(s *state) error {
	const quietTimeouts = 6
	quiet, busyFor, wasWaiting := 0, 0, nodeSet(0)
	for range maxRounds {
		busy, err := w.runRound(s)
		if err != nil {
			return err
		}
		waiting := w.those(s, func(x *server) bool { return x.up && !x.serving })
		// A server that lacks consent is elected again and again.
		lacksConsent := w.those(s, func(x *server) bool { return x.report.MissingConsent != "" }) != 0
		allLook := waiting == w.those(s, func(x *server) bool { return x.looking })
		if waiting != wasWaiting || (!allLook && !lacksConsent) {
			quiet = 0
		}
		allServe := waiting == 0 && w.those(s, isUp).size() > 1 && w.those(s, leads).size() == 1
		if !busy && (allServe || quiet >= quietTimeouts) {
			return nil
		}
		busyFor, wasWaiting = busyFor+1, waiting
		if !busy || busyFor == busyRounds {
			quiet, busyFor = quiet+1, 0
			if err := w.passTime(s); err != nil {
				return err
			}
		}
	}
	return errors.New("the roles never stop changing")
}

func (w *world) those(s *state, match func(*server) bool) (set nodeSet) {
	for n := range node(members) {
		if match(w.server(s, n)) {
			set |= n.set()
		}
	}
	return set
}

func isUp(s *server) bool  { return s.up }
func leads(s *server) bool { return s.serving && s.role == proto.Leading }

func (s nodeSet) all(yield func(node) bool) {
	for n := range node(members) {
		if s.has(n) && !yield(n) {
			return
		}
	}
}

// turnOff stops those of the servers that run, and gives the others no time to react.
func (w *world) turnOff(s *state, servers nodeSet) (err error) {
	for n := range (servers & w.those(s, isUp)).all {
		err = errors.Join(err, w.stop(s, n, crash))
	}
	return err
}

func (w *world) turnOn(s *state, n node) error {
	if err := w.start(s, n); err != nil {
		return err
	}
	return w.settle(s)
}

// setDisk replaces the disk of a stopped server.
func (w *world) setDisk(s *state, n node, d disk) {
	d.starts = w.server(s, n).disk.starts
	s.servers[n] = w.servers.add(&process{node: n, disk: d}, 0, input{})
}

func (w *world) reports(s *state) (all []recovery.Report) {
	for n := range w.those(s, isUp).all {
		server := w.server(s, n)
		r := server.report
		r.Quorum = server.disk.committed.decode().Verifier()
		all = append(all, r)
	}
	return all
}

// runCommand stops the server of a step, and runs the step's command there.
func (w *world) runCommand(s *state, st recovery.Step) error {
	n := nodeOf(st.On.ID)
	stopped := n.set()
	if st.StopAll {
		stopped = allNodes
	}
	if err := errors.Join(w.turnOff(s, stopped), w.settle(s)); err != nil {
		return err
	}
	switch {
	case st.Action == recovery.Restart:
		return nil
	case st.Action == recovery.Rejoin:
		c := w.server(s, nodeOf(st.Keeps.ID)).disk.committed
		e := recovery.Ensemble{Config: c.decode()}
		for o := range w.those(s, func(x *server) bool { return x.serving }).all {
			e.Serving.Add(o.id())
		}
		w.setDisk(s, n, disk{committed: firstConfig, voting: replica.VotingRecord{AwaitsHistory: true}})
		return e.CheckRejoin(n.id())
	case st.RepairsFirst():
		if err := w.recoverDisk(s, n, recovery.AcceptLoss); err != nil {
			return err
		}
	}
	return w.recoverDisk(s, n, st.Action)
}

// recoverDisk does what package repair does with files. Sessions stay, since they are the writes.
func (w *world) recoverDisk(s *state, n node, a recovery.Action) error {
	old, others := w.server(s, n).disk, w.reports(s)
	d := driver{process: &process{node: n, disk: old}, options: &w.servers.options}
	if err := d.start(); err != nil {
		return err
	}
	own := d.member.Report()
	own.Quorum = old.committed.decode().Verifier()
	if err := recovery.Check(a, own, others); err != nil {
		return fmt.Errorf("the command refuses: %w", err)
	}
	o := newensemble.Options{Epoch: own.Accepted + recovery.Margin, Seed: n.String()}
	for _, r := range others {
		o.Epoch = max(o.Epoch, r.Accepted+recovery.Margin)
	}
	next := disk{committed: configFor(n.set(), 0)}
	if a == recovery.AcceptLoss {
		next.committed, o.Basis = old.committed, &own.Has
	}
	first, err := newensemble.New(d.replica, newensemble.Keys{}, o)
	if err != nil {
		return err
	}
	var b bytes.Buffer
	err = storage.EncodeSnapshot(&b, first)
	next.snapshot = snapshot{zxid: first.Zxid(), data: b.Bytes(), writes: old.writes()}
	next.accepted, next.current = first.Zxid().Epoch(), first.Zxid().Epoch()
	next.voting.LastVoters = quorum.FormatIDs(next.committed.decode().Voters().IDs()...)
	w.setDisk(s, n, next)
	return err
}

func configFor(voters, observers nodeSet) config {
	var lines []string
	for n := range voters.all {
		lines = append(lines, serverLine(n))
	}
	for n := range observers.all {
		lines = append(lines, serverLine(n)+":observer")
	}
	return parseConfig(strings.Join(lines, "\n"))
}

// checkAdvice follows each step that is advised in a settled state. isVisible says that no history
// has diverged unnoticed.
func (w *world) checkAdvice(s state, isVisible bool) error {
	steps, up := recovery.Next(w.reports(&s)), w.those(&s, isUp)
	var reachable, offered writeSet
	for n := range up.all {
		reachable |= w.server(&s, n).onDisk & s.record.acknowledged
	}
	for n := range w.those(&s, leads).all {
		offered |= w.server(&s, n).onDisk
	}
	for _, st := range steps {
		kept := w.server(&s, nodeOf(st.Keeps.ID)).onDisk
		offered |= kept
		if err := w.checkStep(s, st, kept); err != nil {
			return fmt.Errorf("%s: %w", stepText(st), err)
		}
	}
	if isVisible && !offered.contains(reachable) {
		return fmt.Errorf("running members have %v, but the advice keeps only %v", reachable, offered)
	}
	return nil
}

func stepText(st recovery.Step) string {
	names := [...]string{"wait", "restart", "accept the loss", "recover", "rejoin"}
	return fmt.Sprintf("%s on %d", names[st.Action], st.On.ID)
}

// startOrders has nil for the case that the other servers keep running.
var startOrders = [][]node{nil, {0, 1, 2}, {0, 2, 1}, {1, 0, 2}, {1, 2, 0}, {2, 0, 1}, {2, 1, 0}}

// checkStep checks that a step leads to one leader with the chosen data, in each order of starts.
func (w *world) checkStep(s state, st recovery.Step, kept writeSet) error {
	if st.Action == recovery.Wait {
		return errors.New("no leader comes")
	}
	chosen := nodeOf(st.On.ID)
	if err := w.runCommand(&s, st); err != nil {
		return err
	}
	for _, order := range startOrders {
		if order != nil && st.Action == recovery.Rejoin {
			break // the ensemble is in service, and needs no restart
		}
		next := s
		isDecided, err := w.startInOrder(&next, chosen, order)
		if err == nil && isDecided {
			err = w.checkOneHistory(&next, kept)
		}
		if err != nil {
			return fmt.Errorf("starts in the order %v: %w\n%s", order, err, w.describe(&next))
		}
	}
	return nil
}

// startInOrder restarts the running servers, and starts the chosen one. It returns false if the
// others serve data before that one has started, which the manual tells the operator to prevent.
func (w *world) startInOrder(s *state, chosen node, order []node) (isDecided bool, err error) {
	if order == nil {
		return true, w.turnOn(s, chosen)
	}
	running := w.those(s, isUp) | chosen.set()
	err = w.turnOff(s, allNodes)
	for _, n := range order {
		servesData := func(x *server) bool { return leads(x) && x.disk.last() > 0 }
		if n == chosen && w.those(s, servesData) != 0 {
			return false, err
		}
		if running.has(n) && err == nil {
			err = w.turnOn(s, n)
		}
	}
	return true, err
}

func (w *world) checkOneHistory(s *state, kept writeSet) error {
	leaders := slices.Collect(w.those(s, leads).all)
	if len(leaders) != 1 {
		return fmt.Errorf("the leaders are %v", leaders)
	}
	if got := w.server(s, leaders[0]).applied; !got.contains(kept) {
		return fmt.Errorf("the leader has %v, but the advice was to keep %v", got, kept)
	}
	return nil
}

// describe returns what decides the future of a settled state.
func (w *world) describe(s *state) string {
	var b strings.Builder
	for n := range node(members) {
		x := w.server(s, n)
		fmt.Fprintf(&b, "  %v: %v, voters %v, record %v",
			n, &x.disk, x.disk.committed.voters, x.disk.voting)
		if r := x.report; x.up {
			fmt.Fprintf(&b, "; %v, %s, has %v, joins %t", x.role, r.Standing, r.Has, r.Joins)
		}
		b.WriteByte('\n')
	}
	return b.String()
}
