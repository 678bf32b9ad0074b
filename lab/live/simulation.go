package live

import (
	"errors"
	"fmt"
	"sync"

	"zebu/lab"
	"zebu/lab/report"
)

// options are the settings of a new simulation.
type options struct {
	Servers   int          `json:"servers"`
	Seed      uint64       `json:"seed"`
	Cold      bool         `json:"cold"`     // no server runs at the beginning
	Scenario  string       `json:"scenario"` // use its steps and clients; "" for none
	Protocols []string     `json:"protocols"`
	Actions   []userAction `json:"actions"` // to replay
}

// simulation has a session for each protocol, all with the same time.
type simulation struct {
	mu         sync.Mutex
	sessions   []*lab.Session
	servers    int
	names      []string   // the protocols' names, for readers
	oldLeaders []int      // in each session, the last leader that a fault has hit
	notes      []lab.Mark // sentences about actions that the page does not have yet
	over       bool       // the last action found that a session has ended
}

// maxActions is the largest number of actions in a replay. assets/link.js has the same limit.
const maxActions = 500

func newSimulation(o options) (*simulation, error) {
	most := len(lab.Protocols()) + len(lab.Systems())
	if len(o.Protocols) == 0 || len(o.Protocols) > most {
		return nil, fmt.Errorf("expected 1 to %d protocols", most)
	}
	if len(o.Actions) > maxActions {
		return nil, fmt.Errorf("expected at most %d actions to replay", maxActions)
	}
	sc, err := scenario(o)
	if err != nil {
		return nil, err
	}
	sim := &simulation{servers: sc.Servers + sc.Spares, oldLeaders: make([]int, len(o.Protocols))}
	for _, p := range o.Protocols {
		s, err := lab.NewSession(sc, p, o.Seed)
		if err != nil {
			return nil, err
		}
		sim.sessions = append(sim.sessions, s)
		sim.names = append(sim.names, report.ProtocolName(p))
		for _, warning := range lab.Warnings(sc, p, o.Seed) {
			sim.addNote(report.ProtocolName(p) + ": " + warning + ".")
		}
	}
	for i, action := range o.Actions {
		// Like [simulation.update] between two requests, this runs what is due now.
		_ = sim.runUntil(sim.now())
		if err := sim.do(action); err != nil {
			return nil, fmt.Errorf("action %d: %w", i+1, err)
		}
	}
	return sim, nil
}

func scenario(o options) (*lab.Scenario, error) {
	if o.Scenario == "" {
		if o.Servers < 1 || o.Servers > 9 {
			return nil, errors.New("expected 1 to 9 servers")
		}
		return lab.Playground(o.Servers, o.Cold)
	}
	sc := lab.Lookup(o.Scenario)
	if sc == nil {
		return nil, fmt.Errorf("unknown scenario %q", o.Scenario)
	}
	return sc, nil
}

// userAction is an action of the user.
type userAction struct {
	Do string `json:"do"`
	// Protocols has the indexes of the sessions to which the action applies. If it is empty, it
	// applies to all. Time always passes in all sessions.
	Protocols []int `json:"protocols"`
	// Server is the server that the action concerns, 0 for the leader, or [oldLeader]. To is the
	// other end of a link.
	Server int          `json:"server"`
	To     int          `json:"to"`
	For    lab.Micros   `json:"for"` // time to simulate
	How    lab.Strategy `json:"how"` // strategy of a read
	Factor float64      `json:"factor"`
}

// maxRunTime is the longest time that one request may simulate.
const maxRunTime = 5 * lab.Second

// do executes an action. The end of a session is not an error: the next update reports it.
func (sim *simulation) do(ua userAction) error {
	err := sim.dispatch(ua)
	sim.over = errors.Is(err, lab.ErrSessionOver)
	if sim.over {
		return nil
	}
	return err
}

func (sim *simulation) dispatch(ua userAction) error {
	switch ua.Do {
	case "run":
		if ua.For < 0 || ua.For > maxRunTime {
			return fmt.Errorf("expected a time from 0 to %d µs", maxRunTime)
		}
		return sim.runUntil(sim.now() + ua.For)
	case "event":
		return sim.runToNextEvent()
	case "":
		return nil
	}
	return sim.applyAction(ua)
}

// now returns the time of the simulation, which is that of the session that is furthest ahead.
func (sim *simulation) now() lab.Micros {
	t := lab.Micros(0)
	for _, s := range sim.sessions {
		t = max(t, s.Now())
	}
	return t
}

func (sim *simulation) runUntil(t lab.Micros) error {
	for _, s := range sim.sessions {
		if err := s.RunUntil(t); err != nil {
			return err
		}
	}
	return nil
}

// runToNextEvent simulates until there is an event in one of the sessions, or a second has passed.
func (sim *simulation) runToNextEvent() error {
	end := sim.now() + lab.Second
	for {
		at, next := end, -1
		for i, s := range sim.sessions {
			if t, ok := s.Next(); ok && t < at {
				at, next = t, i
			}
		}
		if next < 0 {
			return sim.runUntil(end)
		}
		_, before := sim.sessions[next].Events(0)
		if err := sim.sessions[next].RunUntil(at); err != nil {
			return err
		}
		if _, after := sim.sessions[next].Events(0); after > before {
			return sim.runUntil(sim.now())
		}
	}
}

// update is the part of a simulation that a page does not have yet.
type update struct {
	ID    string          `json:"id,omitempty"`
	Now   lab.Micros      `json:"now"`
	Over  bool            `json:"over"` // a session cannot go on
	Runs  []sessionUpdate `json:"runs"`
	Notes []lab.Mark      `json:"notes"`
}

// sessionUpdate is the part of an update that concerns one session.
type sessionUpdate struct {
	Protocol string         `json:"protocol"`
	Setup    string         `json:"setup"`
	Servers  int            `json:"servers"`
	Next     int            `json:"next"` // total number of events
	Events   []lab.Event    `json:"events"`
	Marks    []lab.Mark     `json:"marks"`
	Commands []lab.Command  `json:"commands"` // all commands
	States   []lab.State    `json:"states"`
	Cuts     [][2]int       `json:"cuts"`
	Problems []string       `json:"problems"`
	Phases   []report.Phase `json:"phases"`
}

// update returns everything that is new for a page. since has the number of events of each session
// that the page has already.
func (sim *simulation) update(since []int) (update, error) {
	if len(since) != len(sim.sessions) {
		return update{}, fmt.Errorf("%d counts for %d protocols", len(since), len(sim.sessions))
	}
	u := update{Now: sim.now(), Over: sim.over, Notes: sim.notes}
	sim.notes = nil
	for i, s := range sim.sessions {
		u.Over = errors.Is(s.RunUntil(s.Now()), lab.ErrSessionOver) || u.Over
		r := s.Run()
		p := sessionUpdate{
			Protocol: r.Protocol,
			Setup:    r.Setup,
			Servers:  sim.servers,
			Marks:    report.Steps(r.Marks),
			Commands: r.Commands,
			States:   s.State(),
			Cuts:     s.Cuts(),
			Problems: r.Violations,
		}
		p.Events, p.Next = s.Events(since[i])
		p.Phases = report.Phases(*r)
		u.Runs = append(u.Runs, p)
	}
	return u, nil
}
