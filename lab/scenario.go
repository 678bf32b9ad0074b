package lab

import (
	"embed"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Scenario describes a run: the ensemble, its clients, and the faults. See scenarios/README.md for
// the file format.
type Scenario struct {
	Name, Title, About string
	Text               string // contents of the file
	Servers, Spares    int    // spares are not voters, and do not run at first
	Duration           Micros
	Latency            Micros // mean time of a message in one direction
	Fsync              Micros
	Heartbeat, Timeout Micros
	Retain             int  // log entries that servers keep from before a snapshot
	Snapshot           int  // number of entries from one snapshot to the next
	Size               int  // size of a command in bytes
	Cold               bool // no server runs at the beginning
	SkipFrom           Micros
	SkipUntil          Micros // frequent events from SkipFrom to SkipUntil are not recorded
	Groups             []Group
	Steps              []Step
	Focus              string // what a diagram shows first; "" lets the report choose
	// MaxEvents is set by the caller. Once a run has recorded that many events, it leaves out the
	// frequent ones. 0 means no limit. If it is negative, a sweep records nothing.
	MaxEvents int

	leader      int                 // the server that leads first; 0 to rotate
	isBlank     bool                // the file has at most a description
	ownElection bool                // each protocol elects its own first leader
	tuned       map[string]settings // by system
	interactive bool                // the limits of a [Session] apply
	lines       map[string]int      // the number of the last line with each key; see lineKey
	sites       []int               // by id-1; see numbering.go
}

// focuses are the values of [Scenario].Focus. report/assets/focus.js finds them in a run.
var focuses = []string{"write", "leader", "sync", "cut", "read", "byzantine", "whole"}

// Group is a group of clients that do the same.
type Group struct {
	Writers bool
	Count   int
	// Every is the time between two commands of a client. If it is 0, a client sends the next
	// command when the last one is answered and Think has passed.
	Every       Micros
	Think       Micros
	Read        Strategy
	From, Until Micros // Until is 0 for the whole run
	Home        int    // the server that the clients use; 0 to spread them over all servers
	Spread      bool   // writers use their own servers instead of the leader
	Once        bool   // writers do not repeat a write without an answer
	Timeout     Micros // of one attempt; 0 for the default
}

// Step is a fault or another change during a run.
type Step struct {
	At, Spread Micros // a random time from At to At + Spread
	On         Kind   // then wait for this event on the leader; "" to run at once
	Verb       string
	Args       []string
	Text       string
}

// newScenario returns a scenario with the default settings.
func newScenario(name, text string) *Scenario {
	return &Scenario{
		Name:      name,
		Title:     name,
		Text:      text,
		Servers:   5,
		Duration:  5 * Second,
		Latency:   500 * Microsecond,
		Fsync:     Millisecond,
		Heartbeat: 100 * Millisecond,
		Timeout:   Second,
		Retain:    500,
		Snapshot:  1000,
		Size:      128,
		tuned:     map[string]settings{},
	}
}

//go:embed scenarios/*.txt
var files embed.FS

// Scenarios returns the embedded scenarios, in the order of their file names.
func Scenarios() []*Scenario {
	entries, err := files.ReadDir("scenarios")
	if err != nil {
		return nil
	}
	var all []*Scenario
	for _, e := range entries {
		text, err := files.ReadFile("scenarios/" + e.Name())
		if err != nil {
			continue
		}
		name := strings.TrimSuffix(e.Name(), ".txt")
		if _, rest, ok := strings.Cut(name, "-"); ok { // the number only defines the order
			name = rest
		}
		if sc, err := ParseScenario(name, string(text)); err == nil {
			all = append(all, sc)
		}
	}
	return all
}

// Lookup returns an embedded scenario, or nil if there is none with that name.
func Lookup(name string) *Scenario {
	all := Scenarios()
	if at := slices.IndexFunc(all, func(s *Scenario) bool { return s.Name == name }); at >= 0 {
		return all[at]
	}
	return nil
}

// ParseScenario parses a scenario. Errors contain the line number.
func ParseScenario(name, text string) (*Scenario, error) {
	sc := newScenario(name, text)
	sc.isBlank, sc.lines = true, map[string]int{}
	for i, line := range strings.Split(strings.TrimPrefix(text, "\ufeff"), "\n") {
		err := sc.parseLine(strings.TrimSpace(line))
		key := sc.lineKey(strings.Fields(line))
		sc.lines[key] = i + 1
		if err != nil {
			return nil, sc.errorAt(err.Error(), key)
		}
	}
	slices.SortStableFunc(sc.Steps, func(a, b Step) int { return int(a.At - b.At) })
	return sc, sc.validate()
}

// lineKey returns the key of the line that was just parsed: the text of a step, the number of a
// group of clients, the system that it tunes, or else its keyword.
func (sc *Scenario) lineKey(words []string) string {
	switch {
	case len(words) == 0:
		return ""
	case words[0] == "at":
		return strings.Join(words, " ")
	case words[0] == "writers" || words[0] == "readers":
		return fmt.Sprint("group ", len(sc.Groups)-1)
	case words[0] == "tune" && len(words) > 1:
		return "tune " + words[1]
	}
	return words[0]
}

// errorAt returns an error that names the last line with one of the keys.
func (sc *Scenario) errorAt(text string, keys ...string) error {
	line := 0
	for _, key := range keys {
		line = max(line, sc.lines[key])
	}
	if line == 0 {
		return errors.New(text)
	}
	return fmt.Errorf("%s, line %d: %s", sc.Name, line, text)
}

// WithServers returns a copy of the scenario with n servers.
func (sc *Scenario) WithServers(n int) (*Scenario, error) {
	c := *sc
	c.Servers, c.lines = n, maps.Clone(sc.lines)
	delete(c.lines, "servers")
	return &c, c.validate()
}

func (sc *Scenario) validate() error {
	switch {
	case sc.Servers < 1 || sc.Servers > 15:
		return sc.errorAt("expected 1 to 15 servers", "servers")
	case sc.Spares < 0 || sc.Spares > 5:
		return sc.errorAt("expected 0 to 5 spares", "spares")
	case sc.Duration <= 0 || sc.Duration > 600*Second:
		return sc.errorAt("expected a duration of up to 10 minutes", "duration")
	case sc.Latency <= 0:
		return sc.errorAt("expected a latency above 0", "latency")
	case sc.Fsync <= 0:
		return sc.errorAt("expected an fsync time above 0", "fsync")
	case sc.Heartbeat < 2*Millisecond:
		return sc.errorAt("expected a heartbeat of at least 2ms", "heartbeat")
	case sc.Timeout < 2*sc.Heartbeat:
		return sc.errorAt("expected a timeout of at least 2 heartbeats", "heartbeat", "timeout")
	case sc.Retain < 500: // zab.DefaultCommitLogSize
		return sc.errorAt("expected retain to be at least 500, ZooKeeper's minimum", "retain")
	case sc.Snapshot < 1:
		return sc.errorAt("expected a positive snapshot", "snapshot")
	case sc.Size < 8 || sc.Size > 1<<16:
		return sc.errorAt("expected a size of 8 to 65536 bytes", "size")
	case sc.leader > sc.Servers:
		return sc.errorAt(fmt.Sprintf("leader %d: there are only %d servers", sc.leader,
			sc.Servers), "leader")
	case sc.leader != 0 && sc.Cold:
		return sc.errorAt("a cold scenario begins without a leader: remove cold or leader",
			"cold", "leader")
	}
	for _, name := range Systems() {
		if err := sc.settingsOf(name).check(); err != nil {
			return sc.errorAt(fmt.Sprintf("tune %s: %v", name, err), "tune "+name)
		}
	}
	for i, g := range sc.Groups {
		key := fmt.Sprint("group ", i)
		if g.Home < 0 || g.Home > sc.Servers || g.Count > 1000 {
			return sc.errorAt("expected at most 1000 clients, of existing servers", key)
		}
		if g.Timeout != 0 && g.Timeout < retryWait {
			return sc.errorAt("expected a client timeout of at least 20ms", key)
		}
	}
	for i := range sc.Steps {
		st := &sc.Steps[i]
		if err := st.check(sc); err != nil {
			return sc.errorAt(fmt.Sprintf("%s: %v", st.Text, err), st.Text)
		}
	}
	return nil
}

func (sc *Scenario) changesVoters() bool {
	return slices.ContainsFunc(sc.Steps, func(s Step) bool {
		return s.Verb == "add" || s.Verb == "remove"
	})
}

func (sc *Scenario) hasReaders(how Strategy) bool {
	return slices.ContainsFunc(sc.Groups, func(g Group) bool { return g.Read == how })
}

func (sc *Scenario) parseLine(line string) (err error) {
	words := strings.Fields(line)
	if len(words) == 0 || strings.HasPrefix(line, "#") {
		return nil
	}
	rest := strings.TrimSpace(strings.TrimPrefix(line, words[0]))
	sc.isBlank = sc.isBlank && (words[0] == "title" || words[0] == "about")
	switch words[0] {
	case "title":
		sc.Title = rest
	case "about":
		sc.About = strings.TrimSpace(sc.About + " " + rest)
	case "focus":
		sc.Focus = rest
		if !slices.Contains(focuses, rest) {
			err = fmt.Errorf("%q: expected one of %s", rest, strings.Join(focuses, ", "))
		}
	case "cold":
		sc.Cold = true
	case "servers":
		sc.Servers, err = parseNumber(rest)
	case "leader":
		sc.leader, err = strconv.Atoi(strings.TrimPrefix(rest, "server "))
		if err != nil || sc.leader < 1 {
			err = fmt.Errorf("%q: expected the number of a server", rest)
		}
	case "tune":
		err = sc.parseTune(words[1:])
	case "spares":
		sc.Spares, err = parseNumber(rest)
	case "retain":
		sc.Retain, err = parseNumber(rest)
	case "snapshot":
		sc.Snapshot, err = parseNumber(rest)
	case "size":
		sc.Size, err = parseNumber(rest)
	case "duration":
		sc.Duration, err = parseTime(rest)
	case "latency":
		sc.Latency, err = parseTime(rest)
	case "fsync":
		sc.Fsync, err = parseTime(rest)
	case "heartbeat":
		sc.Heartbeat, err = parseTime(rest)
	case "timeout":
		sc.Timeout, err = parseTime(rest)
	case "skip":
		err = sc.parseSkip(words[1:])
	case "writers", "readers":
		err = sc.parseGroup(words)
	case "at":
		err = sc.parseStep(line, words[1:])
	default:
		err = fmt.Errorf("unknown word %q at the start of a line", words[0])
	}
	return err
}

func (sc *Scenario) parseSkip(words []string) (err error) {
	if len(words) != 2 {
		return errors.New("expected two times")
	}
	if sc.SkipFrom, err = parseTime(words[0]); err != nil {
		return err
	}
	sc.SkipUntil, err = parseTime(words[1])
	return err
}

func parseNumber(s string) (int, error) {
	n, err := strconv.Atoi(s)
	if err != nil {
		return 0, fmt.Errorf("%q: expected a whole number", s)
	}
	return n, nil
}

func parseTime(s string) (Micros, error) {
	d, err := time.ParseDuration(s)
	if err != nil || d < 0 || d > time.Hour {
		return 0, fmt.Errorf("%q: expected a time such as 500us, 20ms or 1.5s", s)
	}
	return Micros(d / time.Microsecond), nil
}

// parseGroup parses "writers N [closed | every T] [think T] [from T] [until T] [home N] [spread]
// [once] [timeout T]", or "readers N STRATEGY" with the same options.
func (sc *Scenario) parseGroup(words []string) (err error) {
	g := Group{Writers: words[0] == "writers"}
	if len(words) < 3 {
		return errors.New("expected a number of clients and their load")
	}
	g.Count, err = strconv.Atoi(words[1])
	if err != nil || g.Count < 1 {
		return fmt.Errorf("%q: expected a number of clients", words[1])
	}
	words = words[2:]
	if !g.Writers {
		g.Read = Strategy(words[0])
		if !slices.Contains(strategies, g.Read) {
			return fmt.Errorf("%q: expected local, leader or quorum", words[0])
		}
		words = words[1:]
	}
	for len(words) > 0 {
		switch {
		case words[0] == "closed":
			words = words[1:]
			continue
		case words[0] == "spread" || words[0] == "once":
			g.Spread = g.Spread || words[0] == "spread"
			g.Once = g.Once || words[0] == "once"
			words = words[1:]
			continue
		case len(words) < 2:
			return fmt.Errorf("expected a value after %q", words[0])
		}
		switch words[0] {
		case "every":
			g.Every, err = parseTime(words[1])
		case "think":
			g.Think, err = parseTime(words[1])
		case "timeout":
			g.Timeout, err = parseTime(words[1])
		case "from":
			g.From, err = parseTime(words[1])
		case "until":
			g.Until, err = parseTime(words[1])
		case "home":
			g.Home, err = parseNumber(words[1])
		default:
			err = fmt.Errorf("unknown option %q for clients", words[0])
		}
		if err != nil {
			return err
		}
		words = words[2:]
	}
	sc.Groups = append(sc.Groups, g)
	return nil
}

// parseStep parses "at TIME[~SPREAD] [on propose|commit|lead] VERB ARGUMENTS".
func (sc *Scenario) parseStep(line string, words []string) (err error) {
	if len(words) < 2 {
		return errors.New("expected a time and an action")
	}
	s := Step{Text: strings.Join(strings.Fields(line), " ")}
	at, spread, random := strings.Cut(words[0], "~")
	if s.At, err = parseTime(at); err != nil {
		return err
	}
	if random {
		if s.Spread, err = parseTime(spread); err != nil {
			return err
		}
	}
	words = words[1:]
	if words[0] == "on" && len(words) > 2 {
		switch words[1] {
		case "propose":
			s.On = Propose
		case "commit":
			s.On = Commit
		case "lead":
			s.On = Serve
		default:
			return fmt.Errorf("%q: expected propose, commit or lead", words[1])
		}
		words = words[2:]
	}
	s.Verb = words[0]
	for _, w := range words[1:] {
		s.Args = append(s.Args, strings.TrimSuffix(w, ","))
	}
	sc.Steps = append(sc.Steps, s)
	return nil
}
