package clients

import (
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"zebu/test/harness/level"
	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
	"zebu/test/harness/wait"
)

// A scenario is a text file with one step in each line: `verb session arguments…`. # starts a
// comment. Most steps are requests for the driver. The test itself handles others, such as cut,
// heal, restart and await. The driver answers each step with a line of `key=value` words (see
// normaliser). Steps that a driver does not support are left out on both servers.

// driverKind describes a driver. unsupported has the verbs that its library lacks, with the
// reason. "verb word" excludes only steps that contain the word. "scenario x" excludes the whole
// file x.txt.
type driverKind struct {
	name        string
	start       func(t *testing.T) peertest.Driver
	unsupported map[string]string

	mu      sync.Mutex
	skipped map[string]bool // the entries of unsupported that were used, for the log
}

// skipReason returns the reason why the driver does not support a step, or "".
func (k *driverKind) skipReason(words []string) string {
	for verb, why := range k.unsupported {
		v, arg, _ := strings.Cut(verb, " ")
		if words[0] == v && (arg == "" || slices.Contains(words, arg)) {
			k.mu.Lock()
			defer k.mu.Unlock()
			if k.skipped == nil {
				k.skipped = map[string]bool{}
			}
			k.skipped[verb+": "+why] = true
			return why
		}
	}
	return ""
}

// argKinds has the kinds of a verb's arguments after the session: p for a path, d for data, a for
// an ACL, m for a create mode. Other letters stand for arguments that are passed on unchanged.
var argKinds = map[string]string{
	"create":  "pdamx",
	"create2": "pdamx",
	"set":     "pdx",
	"setacl":  "pax",
}

var modeNumbers = map[string]string{"p": "0", "e": "1", "ps": "2", "es": "3", "c": "4", "ttl": "5", "ttls": "6"}

var aclNames = map[string]string{
	"open":     "31:world:anyone",
	"readonly": "1:world:anyone",
	"creator":  "31:auth:",
	"none":     "-",
}

// encodeArg converts an argument of a scenario to the driver protocol.
func encodeArg(kind byte, w string) string {
	switch kind {
	case 'd':
		switch {
		case w == "null":
			return "-"
		case w == "empty":
			return "="
		case strings.HasPrefix(w, "x*"): // x*N stands for N bytes
			n, _ := strconv.Atoi(w[2:])
			return hex.EncodeToString([]byte(strings.Repeat("x", n)))
		}
		return hex.EncodeToString([]byte(w))
	case 'a':
		if a, ok := aclNames[w]; ok {
			return a
		}
	case 'm':
		if m, ok := modeNumbers[w]; ok {
			return m
		}
	}
	return w
}

func encodeArgs(verb string, args []string) string {
	kinds := argKinds[verb]
	for i, w := range args {
		if i < len(kinds) {
			args[i] = encodeArg(kinds[i], w)
		}
	}
	return strings.Join(append([]string{verb}, args...), " ")
}

// encodeStep converts a step to the driver protocol.
func encodeStep(words []string) string {
	verb, session, args := words[0], words[1], slices.Clone(words[2:])
	if verb != "multi" && verb != "multiread" {
		line := encodeArgs(verb, args)
		return verb + " " + session + line[len(verb):]
	}
	var ops []string
	for op := range strings.SplitSeq(strings.Join(args, " "), " | ") {
		w := strings.Fields(op)
		ops = append(ops, encodeArgs(w[0], w[1:]))
	}
	return verb + " " + session + " " + strings.Join(ops, " | ")
}

// scenarioRun is a run of a scenario on one server with one driver.
type scenarioRun struct {
	t       *testing.T
	kind    *driverKind
	factory peers.Factory
	server  *peers.Server
	driver  peertest.Driver
	proxies map[string]*peertest.Proxy
	absent  map[string]bool // sessions that the driver could not open
	norm    *normaliser
	// lines has the steps with their results.
	lines []string
}

// run runs all steps. It returns a line with the step and the normalised result for each.
func (p *scenarioRun) run(text string) []string {
	for i, line := range strings.Split(text, "\n") {
		if words := strings.Fields(strings.Split(line, "#")[0]); len(words) > 0 {
			startTime := time.Now()
			p.lines = append(p.lines, fmt.Sprintf("%3d %s => %s", i+1, strings.Join(words, " "), p.step(words)))
			if took := time.Since(startTime); took > 3*time.Second {
				p.t.Logf("%s on %s: line %d, %s, took %v", p.kind.name, p.factory.Name(), i+1, line, took)
			}
		}
	}
	return p.lines
}

func (p *scenarioRun) step(words []string) string {
	if p.kind.skipReason(words) != "" {
		if words[0] == "resume" {
			p.absent[words[1]] = true
		}
		return "left out"
	}
	if s := words[min(1, len(words)-1)]; p.absent[s] {
		return "left out" // the step that opens the session was left out
	}
	switch words[0] {
	case "cut":
		p.proxies[words[1]].Set(p.server.Addr, true)
		return p.do("waitstate " + words[1] + " disconnected")
	case "heal":
		p.proxies[words[1]].Set(p.server.Addr, false)
		return "ok"
	case "restart":
		return p.restart(len(words) > 1 && words[1] == "kill")
	case "await":
		return p.await(words[1:])
	case "eventset": // for events without a defined order
		out := p.do("events " + words[1])
		events := strings.Split(strings.TrimPrefix(out, "events="), ";")
		slices.Sort(events)
		return "events=" + strings.Join(events, ";")
	case "close":
		p.proxies[words[1]].Closed = true
	case "connect", "resume":
		return p.connect(words)
	}
	return p.do(encodeStep(words))
}

func (p *scenarioRun) do(line string) string {
	p.t.Helper()
	out, err := p.driver.Do(line)
	if err != nil {
		p.t.Fatalf("%s on %s: %s: %v\nso far:\n%s", p.kind.name, p.factory.Name(), line, err, strings.Join(p.lines, "\n"))
	}
	return p.norm.line(line, out)
}

// connect opens a session through its own proxy. "connect S [ms]" opens a new session; the default
// timeout is 30 seconds. "resume S OLD [badpassword]" takes over the session OLD.
func (p *scenarioRun) connect(words []string) string {
	s := words[1]
	px := peertest.NewProxy(p.t, p.server.Addr)
	p.proxies[s] = px
	if words[0] == "connect" {
		timeout := "30000"
		if len(words) > 2 {
			timeout = words[2]
		}
		return p.do(fmt.Sprintf("connect %s %s %s", s, px.Addr(), timeout))
	}
	old := p.norm.sessions[words[2]]
	passwd := old.passwd
	if len(words) > 3 {
		passwd = strings.Repeat("01", 16)
	}
	return p.do(fmt.Sprintf("resume %s %s 30000 %s %s", s, px.Addr(), old.id, passwd))
}

// restart stops the server and starts it again with the same data. Clients reconnect.
func (p *scenarioRun) restart(kill bool) string {
	var open []*peertest.Proxy
	for name, px := range p.proxies {
		if !px.IsCut() && !px.Closed {
			px.Set(p.server.Addr, true)
			open = append(open, px)
			p.do("waitstate " + name + " disconnected")
		}
	}
	c := p.server.Config
	if kill {
		p.server.Kill()
	} else {
		endServer(p.t, p.server)
	}
	p.server = peertest.StartServer(p.t, p.factory, c)
	for _, px := range open {
		px.Set(p.server.Addr, false)
	}
	return "ok"
}

// await waits until a node exists or does not: "await S there|gone PATH".
func (p *scenarioRun) await(words []string) string {
	want := "err="
	if words[1] == "there" {
		want = "stat="
	}
	line := "exists " + words[0] + " " + words[2] + " 0"
	// The limit is shorter than a session, so that an expiry cannot pass for a close.
	wait.Within(p.t, 20*time.Second, strings.Join(words, " "), func() error {
		out, err := p.driver.Do(line)
		require.NoError(p.t, err, line)
		if !strings.HasPrefix(out, want) {
			return errors.New(out)
		}
		return nil
	})
	return "ok"
}

// drivers returns the drivers for the four client libraries.
func drivers() []*driverKind {
	return []*driverKind{javaDriver(), pythonDriver(), cDriver(), goDriver()}
}

// scenarioConfig returns the configuration of servers for scenarios.
func scenarioConfig(dir string) peers.Config {
	return peers.Config{
		Dir:        dir,
		Extra:      []string{"minSessionTimeout=1000", "maxSessionTimeout=60000"},
		Properties: append([]string{"zookeeper.enforceQuota=true"}, peertest.Properties...),
	}
}

// TestScenarios runs every scenario with every driver on both servers and compares the results line
// by line. Below the long level, a scenario runs with two drivers; see driverOrder.
func TestScenarios(t *testing.T) {
	factories := peertest.BothFactories(t)
	files, err := filepath.Glob("scenarios/*.txt")
	require.NoError(t, err, "no scenarios")
	require.NotEmpty(t, files, "no scenarios")
	all := drivers()
	for d, kind := range all {
		t.Run(kind.name, func(t *testing.T) {
			t.Parallel()
			t.Cleanup(func() {
				for s := range kind.skipped {
					t.Logf("%s leaves out %s", kind.name, s)
				}
			})
			for f, file := range files {
				name := strings.TrimSuffix(filepath.Base(file), ".txt")
				if !slices.Contains(level.Cases(driverOrder(f, len(all)), 1), d) {
					continue
				}
				if kind.skipReason([]string{"scenario", name}) != "" {
					continue
				}
				t.Run(name, func(t *testing.T) {
					t.Parallel() // the clients spend most of the time waiting
					compareScenario(t, kind, file, factories)
				})
			}
		})
	}
}

// driverOrder returns the indexes of n drivers for a scenario. Each driver comes first for some
// scenarios. Java's is always among the first two, because only it supports all steps.
func driverOrder(scenario, n int) []int {
	order := []int{scenario % n}
	for d := range n {
		if d != order[0] {
			order = append(order, d)
		}
	}
	return order
}

// endServer stops zebu, or kills ZooKeeper. ZooKeeper sometimes needs ten seconds to stop. It does
// not save anything when it stops, so killing it has the same effect.
func endServer(t *testing.T, s *peers.Server) {
	t.Helper()
	if _, java := s.Factory.(*peers.Java); java {
		s.Kill()
	} else {
		peertest.StopServer(t, s)
	}
}

func compareScenario(t *testing.T, kind *driverKind, file string, factories [2]peers.Factory) {
	text, err := os.ReadFile(file)
	require.NoError(t, err)
	var got [2][]string
	for i, m := range factories {
		p := &scenarioRun{t: t, kind: kind, factory: m, proxies: map[string]*peertest.Proxy{}, absent: map[string]bool{}, norm: newNormaliser()}
		if _, isZebu := m.(*peers.Zebu); isZebu {
			p.norm.ownTxns = 1
		}
		p.server = peertest.StartServer(t, m, scenarioConfig(filepath.Join(t.TempDir(), m.Name())))
		p.driver = kind.start(t)
		got[i] = p.run(string(text))
		p.driver.Close()
		endServer(t, p.server)
	}
	if os.Getenv("INTEROP_SHOW") != "" {
		t.Logf("transcript on %s:\n%s", factories[0].Name(), strings.Join(got[0], "\n"))
	}
	differences := 0
	for i := range min(len(got[0]), len(got[1])) {
		if got[0][i] != got[1][i] {
			t.Errorf("%s: the servers differ\n  %-13s%s\n  %-13s%s",
				filepath.Base(file), factories[0].Name(), got[0][i], factories[1].Name(), got[1][i])
			differences++
			require.NotEqual(t, 15, differences, "too many differences")
		}
	}
}
