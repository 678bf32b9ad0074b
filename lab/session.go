package lab

import (
	"errors"
	"fmt"
	"slices"
)

// Session is an interactive run. It is deterministic: the same calls give the same events. It is
// not safe for concurrent use. Its methods use the scenario's numbers for servers.
type Session struct {
	sc *Scenario // before the servers got their ids
	w  *world
}

// The limits of a session bound its memory and its CPU time.
const (
	maxSessionEvents   = 200_000
	maxSessionCommands = 20_000
	maxSessionActions  = 3_000_000
	maxSessionServers  = 9
	maxSessionClients  = 1000
	maxSessionSize     = 1024 // of a command
)

// ErrSessionOver means that a session has reached its largest length.
var ErrSessionOver = errors.New("lab: the session has ended: start another one")

// isExhausted reports whether the world of a session has reached one of its limits.
func (w *world) isExhausted() bool {
	return w.sc.interactive && (len(w.rec.events) >= maxSessionEvents ||
		len(w.writes.all) >= maxSessionCommands || w.actions >= maxSessionActions)
}

// Playground returns a scenario without clients and steps. Unless cold is true, it begins when all
// servers follow a leader.
func Playground(servers int, cold bool) (*Scenario, error) {
	sc := newScenario("playground", "")
	sc.Title, sc.About = "Manual", "You control all events."
	sc.Servers, sc.Cold, sc.Duration = servers, cold, 600*Second
	sc.ownElection = true
	return sc, sc.validate()
}

// NewSession starts a session. Without further actions, it is the run that [Execute] returns, but
// it also records the time that the scenario skips.
func NewSession(sc *Scenario, protocolName string, seed uint64) (*Session, error) {
	p, err := protocol(protocolName)
	switch {
	case err != nil:
		return nil, err
	case sc.Servers+sc.Spares > maxSessionServers:
		return nil, sc.errorAt(fmt.Sprintf("the page runs at most %d servers, including spares",
			maxSessionServers), "servers", "spares")
	case sc.Size > maxSessionSize:
		return nil, sc.errorAt(fmt.Sprintf("the page runs a size of at most %d bytes",
			maxSessionSize), "size")
	}
	clients := 0
	for i, g := range sc.Groups {
		clients += g.Count
		if clients > maxSessionClients {
			return nil, sc.errorAt(fmt.Sprintf("the page runs at most %d clients",
				maxSessionClients), fmt.Sprint("group ", i))
		}
	}
	own := *sc
	own.interactive, own.SkipFrom, own.SkipUntil = true, 0, 0
	w := newWorld(own.forSeed(seed), p, seed, true)
	w.start()
	return &Session{&own, w}, nil
}

// Warnings is [Warnings] within the limits of a session.
func (s *Session) Warnings() []string { return Warnings(s.sc, s.w.protocol.Name(), s.w.seed) }

// Now returns the time of the session.
func (s *Session) Now() Micros { return s.w.elapsed() }

// Next returns the time of the next action of the simulation, and false if there is none. An action
// may cause no event.
func (s *Session) Next() (Micros, bool) {
	at, ok := s.w.queue.Next()
	if !ok {
		return 0, false
	}
	return at - s.w.startTime, true
}

// RunUntil continues until the given time, or the end of the scenario.
func (s *Session) RunUntil(t Micros) error {
	w := s.w
	t = min(t, s.sc.Duration)
	for w.queue.Due(w.startTime + t) {
		if w.isExhausted() {
			return ErrSessionOver
		}
		w.step()
	}
	w.now = max(w.now, w.startTime+t)
	return nil
}

func (s *Session) server(id int) (*Server, error) {
	if id < 1 || id > len(s.w.servers) {
		return nil, fmt.Errorf("server %d does not exist", id)
	}
	return s.w.servers[s.w.sc.id(id)-1], nil
}

// markFault adds a fault to the run's marks, and markRepair another step.
func (s *Session) markFault(format string, args ...any) {
	s.w.mark(fmt.Sprintf(format, args...), true)
}

func (s *Session) markRepair(format string, args ...any) {
	s.w.mark(fmt.Sprintf(format, args...), false)
}

// Crash kills the process of a server. If power is true, the whole machine fails.
func (s *Session) Crash(id int, power bool) error {
	server, err := s.server(id)
	if err != nil || !server.up {
		return err
	}
	what := "crash"
	if power {
		what = "power"
	}
	s.markFault("%s server %d", what, id)
	s.w.crashServers([]int{server.id}, power)
	return nil
}

// Restart starts the process of a server, unless it runs.
func (s *Session) Restart(id int) error {
	server, err := s.server(id)
	if err != nil || server.up {
		return err
	}
	s.markRepair("start server %d", id)
	server.start()
	return nil
}

// Cut stops all messages from one server to another. It does not affect the other direction.
func (s *Session) Cut(from, to int) error {
	a, b, err := s.link(from, to)
	if err != nil || s.w.isCut(a, b) {
		return err
	}
	s.markFault("cut server %d > server %d", from, to)
	s.w.stats.countFault(s.w, true)
	s.w.cut(a, b)
	return nil
}

// Heal removes the cut of one direction. If both arguments are 0, it removes all cuts.
func (s *Session) Heal(from, to int) error {
	if from == 0 && to == 0 {
		s.markRepair("heal")
		s.w.restoreAllLinks(s.w.resolveServers("others", nil)) // including the spares
		return nil
	}
	a, b, err := s.link(from, to)
	if err != nil || !s.w.isCut(a, b) {
		return err
	}
	s.markRepair("heal server %d > server %d", from, to)
	s.w.restoreLink(a, b)
	return nil
}

// link returns the ids of the ends of a link.
func (s *Session) link(from, to int) (a, b int, err error) {
	if _, err := s.server(from); err != nil {
		return 0, 0, err
	}
	if _, err := s.server(to); err != nil {
		return 0, 0, err
	}
	if from == to {
		return 0, 0, fmt.Errorf("server %d has no link to itself", from)
	}
	return s.w.sc.id(from), s.w.sc.id(to), nil
}

// Cuts returns the current cuts as pairs of sender and receiver.
func (s *Session) Cuts() [][2]int {
	var out [][2]int
	for from := range s.w.cuts {
		for to := range s.w.cuts[from] {
			if s.w.isCut(from+1, to+1) {
				out = append(out, [2]int{s.w.sc.site(from + 1), s.w.sc.site(to + 1)})
			}
		}
	}
	return out
}

// SlowDisk makes the syncs of a server slower by a factor. 1 is the normal speed.
func (s *Session) SlowDisk(id int, factor float64) error {
	server, err := s.server(id)
	if err != nil {
		return err
	}
	if !(factor > 0 && factor <= 1000) {
		return fmt.Errorf("the disk cannot be %g times as slow", factor)
	}
	s.markFault("disk server %d x%g", id, factor)
	server.disk.delayFactor = factor
	s.w.record(Event{
		Kind:   SlowDisk,
		Server: server.id,
		Index:  -1,
		Note:   fmt.Sprintf("%g times as slow", factor),
	})
	return nil
}

// MakeByzantine gives a server a Byzantine fault.
func (s *Session) MakeByzantine(id int, how ByzantineFault) error {
	if _, err := s.server(id); err != nil {
		return err
	}
	if !slices.Contains(byzantineFaults, how) {
		return fmt.Errorf("%q: expected one of %v", how, byzantineFaults)
	}
	s.markFault("%s server %d", how, id)
	s.w.makeByzantine([]int{s.w.sc.id(id)}, how)
	return nil
}

// Isolate cuts all links of a server, in both directions.
func (s *Session) Isolate(id int) error {
	if _, err := s.server(id); err != nil {
		return err
	}
	s.markFault("isolate server %d", id)
	id = s.w.sc.id(id)
	s.w.stats.countFault(s.w, true)
	for _, other := range s.w.resolveServers("others", []int{id}) {
		for _, link := range [][2]int{{id, other}, {other, id}} {
			if !s.w.isCut(link[0], link[1]) {
				s.w.cut(link[0], link[1])
			}
		}
	}
	return nil
}

// ClientWrite sends a write to a server, or to the leader if server is 0. It returns the number of
// the command. Only a PBFT client repeats the write, because that is how the backups learn of a
// faulty primary.
func (s *Session) ClientWrite(server int) (int, error) {
	c := s.w.clients[0]
	if server != 0 {
		if _, err := s.server(server); err != nil {
			return 0, err
		}
		c.leader = s.w.sc.id(server)
	} else if l := s.w.leaderID(); l != 0 {
		c.leader = l
	}
	if c.finished() {
		return 0, ErrSessionOver
	}
	c.sendNext()
	id := len(s.w.writes.all)
	s.w.writes.command(id).alwaysRetry = c.usesPBFT()
	return id, nil
}

// ClientRead sends a read to a server. It returns the number of the command.
func (s *Session) ClientRead(server int, how Strategy) (int, error) {
	if _, err := s.server(server); err != nil {
		return 0, err
	}
	if !slices.Contains(strategies, how) {
		return 0, fmt.Errorf("%q: expected local, leader or quorum", how)
	}
	w := s.w
	c := &client{
		w:      w,
		id:     len(w.clients) + 1,
		group:  &Group{Read: how},
		home:   w.sc.id(server),
		leader: w.sc.id(server),
	}
	if c.finished() {
		return 0, ErrSessionOver
	}
	w.clients = append(w.clients, c)
	c.sendNext()
	return len(w.writes.all), nil
}

// State returns a description of every server.
func (s *Session) State() []State {
	sc, out := s.w.sc, make([]State, len(s.w.servers))
	for _, server := range s.w.servers {
		st := server.state()
		st.ID, st.Leader, st.Vote = sc.site(st.ID), sc.site(st.Leader), sc.site(st.Vote)
		st.Voters = slices.Clone(st.Voters)
		for i, id := range st.Voters {
			st.Voters[i] = sc.site(id)
		}
		out[st.ID-1] = st
	}
	return out
}

// Events returns the events from index since on, and the index for the next call.
func (s *Session) Events(since int) (events []Event, next int) {
	all := s.w.rec.events
	return all[min(max(0, since), len(all)):], len(all)
}

// Run returns the session so far as a run.
func (s *Session) Run() *Run { return s.w.result() }
