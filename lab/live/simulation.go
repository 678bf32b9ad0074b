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
	Text      string       `json:"text"`     // the user's own scenario, in place of that one
	Protocols []string     `json:"protocols"`
	Actions   []userAction `json:"actions"` // to replay
}

// simulation has a session for each protocol, all with the same time.
type simulation struct {
	mu         sync.Mutex
	sessions   []*lab.Session
	scenario   *lab.Scenario
	names      []string   // the protocols' names, for readers
	oldLeaders []int      // in each session, the last leader that a fault has hit
	notes      []lab.Mark // sentences about actions that the page does not have yet
	over       bool       // the last action found a session at its limit
}

// maxActions is the largest number of actions in a replay. assets/link.js has the same limit.
const maxActions = 500

// maxText is the largest size of the user's scenario in bytes. A link has to carry it.
const maxText = 16 << 10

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
	sim := &simulation{scenario: sc, oldLeaders: make([]int, len(o.Protocols))}
	for _, p := range o.Protocols {
		s, err := lab.NewSession(sc, p, o.Seed)
		if err != nil {
			return nil, err
		}
		sim.sessions = append(sim.sessions, s)
		sim.names = append(sim.names, report.ProtocolName(p))
		for _, warning := range s.Warnings() {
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
	if len(o.Text) > maxText {
		return nil, fmt.Errorf("the page runs a scenario of at most %d KiB", maxText>>10)
	}
	if o.Text != "" {
		return lab.ParseScenario("mine", o.Text)
	}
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

// do executes an action. The limit of a session is not an error: the next update reports it.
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
	case "end":
		return sim.runUntil(sim.scenario.Duration)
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

// runUntil advances the sessions in short turns, so that all stop when one reaches its limit.
func (sim *simulation) runUntil(t lab.Micros) error {
	for at := sim.now(); ; {
		at = min(t, at+lab.Millisecond)
		for _, s := range sim.sessions {
			if err := s.RunUntil(at); err != nil {
				return err
			}
		}
		if at == t {
			return nil
		}
	}
}

// runToNextEvent simulates until there is an event in one of the sessions, or a second has passed.
func (sim *simulation) runToNextEvent() error {
	end := min(sim.now()+lab.Second, sim.scenario.Duration)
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
	ID       string          `json:"id,omitempty"`
	Scenario *description    `json:"scenario,omitempty"` // only in the first update, like ID
	Now      lab.Micros      `json:"now"`
	Over     bool            `json:"over"` // a session has reached its limit
	Runs     []sessionUpdate `json:"runs"`
	Notes    []lab.Mark      `json:"notes"`
	// Summary and Metrics are what 'zebu lab run' prints above and in its table, and Remarks are
	// its notes on them.
	Summary []report.Figure `json:"summary"`
	Metrics []report.Figure `json:"metrics"`
	Remarks []string        `json:"remarks"`
}

// description describes a scenario.
type description struct {
	Name     string     `json:"name"`
	Title    string     `json:"title"`
	About    string     `json:"about"`
	Focus    string     `json:"focus"`
	Text     string     `json:"text"`
	Duration lab.Micros `json:"duration"`
}

func describe(sc *lab.Scenario) *description {
	return &description{sc.Name, sc.Title, sc.About, sc.Focus, sc.Text, sc.Duration}
}

// sessionUpdate is the part of an update that concerns one session.
type sessionUpdate struct {
	Protocol string          `json:"protocol"`
	Setup    string          `json:"setup"`
	Servers  int             `json:"servers"`
	Next     int             `json:"next"` // total number of events
	Events   []lab.Event     `json:"events"`
	Marks    []lab.Mark      `json:"marks"`
	Commands []lab.Command   `json:"commands"` // all commands
	States   []lab.State     `json:"states"`
	Cuts     [][2]int        `json:"cuts"`
	Problems []string        `json:"problems"`
	Outages  []report.Outage `json:"outages"`
}

// update returns everything that is new for a page. since has the number of events of each session
// that the page has already.
func (sim *simulation) update(since []int) (update, error) {
	if len(since) != len(sim.sessions) {
		return update{}, fmt.Errorf("%d counts for %d protocols", len(since), len(sim.sessions))
	}
	u := update{Now: sim.now(), Over: sim.over, Notes: sim.notes}
	sim.notes = nil
	var series []lab.Series
	for i, s := range sim.sessions {
		u.Over = errors.Is(s.RunUntil(s.Now()), lab.ErrSessionOver) || u.Over
		r := s.Run()
		p := sessionUpdate{
			Protocol: r.Protocol,
			Setup:    r.Setup,
			Servers:  sim.scenario.Servers + sim.scenario.Spares,
			Marks:    report.Steps(r.Marks),
			Commands: r.Commands,
			States:   s.State(),
			Cuts:     s.Cuts(),
			Problems: r.Violations,
			Outages:  report.Outages(*r),
		}
		p.Events, p.Next = s.Events(since[i])
		u.Runs, series = append(u.Runs, p), append(series, lab.Aggregate([]lab.Run{*r}))
	}
	u.Summary, u.Metrics = report.Figures(series)
	if sim.scenario.Text == "" {
		u.Summary = nil // without a scenario's clients, an outage delays no write
	}
	if u.Now == sim.scenario.Duration {
		u.Remarks = report.Notes(series)
	}
	return u, nil
}
