package lab

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"zebu/proto"
	"zebu/zab"
)

// Names of systems. A system is a protocol as a product ships it: it has the product's failure
// detection and settings, and ignores the scenario's heartbeat and timeout.
const (
	ZooKeeper = "zookeeper"
	Zebu      = "zebu"
	Etcd      = "etcd"
)

// Systems returns the names of the systems. They are valid wherever those of [Protocols] are.
func Systems() []string { return []string{ZooKeeper, Zebu, Etcd} }

// system describes a product. Its zero value stands for a bare protocol.
type system struct {
	Protocol
	settings settings
	reads    Strategy       // the default read mode
	redials  []proto.Millis // waits of a follower whose leader refuses connections
	// connTimeout is for Raft's messages and ZAB's elections; see [world.connTimeout].
	connTimeout Micros
	about       string
}

// settings has the values of a product's configuration keys.
type settings map[string]int

// The keys that a scenario can tune. The limits are in ticks, the others in milliseconds.
const (
	tickTime     = "tickTime"
	initLimit    = "initLimit"
	syncLimit    = "syncLimit"
	zebuTimeout  = "zebu.electionTimeout"
	etcdInterval = "heartbeat-interval"
	etcdTimeout  = "election-timeout"
	earlyCommit  = "zebu.earlyCommit" // an index of earlyCommitModes
)

var earlyCommitModes = []string{"auto", "true", "false"}

func (s settings) earlyCommit() string { return earlyCommitModes[s[earlyCommit]] }

// minZebuTimeout is the shortest failure timeout of package election, in milliseconds.
const minZebuTimeout = 300

var systems = map[string]system{
	ZooKeeper: {
		Protocol:    zabProtocol{apache: true},
		settings:    settings{tickTime: 2000, initLimit: 10, syncLimit: 5},
		reads:       ReadLocal,
		redials:     []proto.Millis{100, 100, 100, 100}, // Learner.connectToLeader
		connTimeout: 900 * Second,                       // it has none; this is Linux's tcp_retries2
		about:       "a model of ZooKeeper 3.9",
	},
	Zebu: {
		Protocol:    zebuProtocol{},
		settings:    settings{tickTime: 2000, initLimit: 10, syncLimit: 5, zebuTimeout: 0, earlyCommit: 0},
		reads:       ReadLocal,
		redials:     []proto.Millis{1, 2, 4, 8, 16, 32, 64, 100, 100, 100, 100}, // package transport
		connTimeout: 3 * Second,                                                 // deadAfter in package transport
		about:       "zebu's production code with fast failover",
	},
	Etcd: {
		Protocol: raftProtocol{preVote: true, etcd: true},
		settings: settings{etcdInterval: 100, etcdTimeout: 1000},
		reads:    ReadQuorum,
		// TCP's keepalive: 30 s and nine probes. --raft-read-timeout has no effect on the streams,
		// because NewTimeoutTransport sets Dial, which the transport's DialContext overrides.
		connTimeout: 165 * Second,
		about:       "etcd's Raft library in a model of etcd 3.7",
	},
}

// parseTune parses "SYSTEM KEY=VALUE...".
func (sc *Scenario) parseTune(words []string) error {
	if len(words) < 2 || !slices.Contains(Systems(), words[0]) {
		return fmt.Errorf("expected one of %s, and KEY=VALUE", strings.Join(Systems(), ", "))
	}
	s := sc.settingsOf(words[0])
	for _, word := range words[1:] {
		key, text, _ := strings.Cut(word, "=")
		if _, ok := s[key]; !ok {
			return fmt.Errorf("%q: expected one of %s", key,
				strings.Join(slices.Sorted(maps.Keys(s)), ", "))
		}
		value, err := strconv.Atoi(text)
		if key == earlyCommit {
			value = slices.Index(earlyCommitModes, strings.ToLower(text))
			if value < 0 {
				return fmt.Errorf("%q: expected auto, true or false", word)
			}
		} else if err != nil || value < 1 || value > 50_000 {
			return fmt.Errorf("%q: expected a value from 1 to 50000, without a unit", word)
		}
		s[key] = value
	}
	sc.tuned[words[0]] = s
	return nil
}

// settingsOf returns a copy of the settings that a system has in the scenario.
func (sc *Scenario) settingsOf(name string) settings {
	s := maps.Clone(systems[name].settings)
	maps.Copy(s, sc.tuned[name])
	return s
}

func (s settings) check() error {
	switch heartbeat, timeout := s.times(); {
	case s[etcdTimeout] < 5*s[etcdInterval]:
		return errors.New("etcd needs an election-timeout of at least 5 times heartbeat-interval")
	case heartbeat < 2*Millisecond || timeout > 600*Second:
		return errors.New("expected a heartbeat-interval of at least 2, a tickTime of at " +
			"least 4, and syncLimit ticks of at most 10 minutes")
	}
	return nil
}

// times returns the settings as a scenario's heartbeat and timeout.
func (s settings) times() (heartbeat, timeout Micros) {
	if tick := Micros(s[tickTime]) * Millisecond; tick > 0 {
		return tick / 2, tick * Micros(s[syncLimit])
	}
	return Micros(s[etcdInterval]) * Millisecond, Micros(s[etcdTimeout]) * Millisecond
}

// zabTiming returns the tick and the limits of a system, or derives them from the scenario.
func (w *world) zabTiming() zab.Timing {
	if s := w.system.settings; s != nil {
		tick := proto.Millis(s[tickTime])
		return zab.Timing{Tick: tick, InitLimit: s[initLimit], SyncLimit: s[syncLimit]}
	}
	tick := max(1, proto.Millis(2*w.sc.Heartbeat/Millisecond))
	limit := max(1, int(proto.Millis(w.sc.Timeout/Millisecond)/tick))
	return zab.Timing{Tick: tick, InitLimit: 2 * limit, SyncLimit: limit}
}

func (w *world) runsSystem() bool { return w.system.Protocol != nil }

// setup says what the world runs.
func (w *world) setup() string {
	s := w.system.settings
	text := fmt.Sprintf("heartbeat %v, timeout %v", time.Duration(w.sc.Heartbeat)*time.Microsecond,
		time.Duration(w.sc.Timeout)*time.Microsecond)
	if !w.runsSystem() {
		return "the protocol alone; " + text
	}
	if s[tickTime] > 0 {
		text = fmt.Sprintf("tickTime=%d, initLimit=%d, syncLimit=%d", s[tickTime], s[initLimit],
			s[syncLimit])
	}
	if s[zebuTimeout] > 0 {
		text += fmt.Sprintf(", %s=%d", zebuTimeout, s[zebuTimeout])
	}
	if s[earlyCommit] > 0 {
		text += fmt.Sprintf(", %s=%s", earlyCommit, s.earlyCommit())
	}
	return w.system.about + "; " + text
}
