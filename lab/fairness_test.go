package lab

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/level"
)

func allNames() []string { return append(Protocols(), Systems()...) }

// executeText runs a scenario, which has three servers unless it says otherwise.
func executeText(t *testing.T, protocol string, seed uint64, text string) *Run {
	t.Helper()
	sc, err := ParseScenario("test", "servers 3\n"+text)
	require.NoError(t, err)
	r, err := Execute(sc, protocol, seed, true)
	require.NoError(t, err)
	require.Empty(t, r.Violations, "%s, seed %d:\n%s", protocol, seed, text)
	return r
}

func firstLeaderOf(r *Run) int {
	return r.Events[slices.IndexFunc(r.Events, func(e Event) bool { return e.Name == "leads" })].Server
}

var numbered = regexp.MustCompile(`(?m)(\bserver|\bhome|^leader) (\d+)`)

// renumber gives server i of a scenario the number to[i-1].
func renumber(text string, to []int) string {
	return numbered.ReplaceAllStringFunc(text, func(match string) string {
		word, digits, _ := strings.Cut(match, " ")
		if n, _ := strconv.Atoi(digits); n <= len(to) {
			return fmt.Sprint(word, " ", to[n-1])
		}
		return match
	})
}

// unevenSites returns steps that give each server its own distance and disk.
func unevenSites(servers int) (text string) {
	for id := 1; id <= servers; id++ {
		text += fmt.Sprintf("at 0s link server %[1]d > others x%[1]d\nat 0s disk server %[1]d x%[2]d\n",
			id, 1+id%2)
	}
	return text
}

const regions = "at 0s link server 1 - server 2 x20\nat 0s link server 1 - server 3 x70\n" +
	"at 0s link server 2 - server 3 x80\n"

func TestSameFirstLeader(t *testing.T) {
	// The second network and disk are slower than the election timeout.
	for _, sites := range []string{regions, "latency 2ms\nat 0s link server 2 - others x1000\nfsync 3s\n"} {
		for _, p := range allNames() {
			var leaders []int
			for seed := range uint64(3) {
				leaders = append(leaders, firstLeaderOf(executeText(t, p, 1+seed, sites+"duration 1ms")))
			}
			assert.ElementsMatch(t, []int{1, 2, 3}, leaders, p)
			assert.Equal(t, firstLeaderOf(executeText(t, ZAB, 1, sites+"duration 1ms")), leaders[0], p)
			assert.Equal(t, 2, firstLeaderOf(executeText(t, p, 1, sites+"duration 1ms\nleader 2")), p)
		}
	}
}

// Each of two followers wins ZAB's tie in half of the runs, however the scenario names it.
func TestTiesRotate(t *testing.T) {
	for _, follower := range []string{"server 2", "server 3", "follower 1", "follower 2"} {
		wins := 0
		for seed := range uint64(4) {
			r := executeText(t, ZAB, 1+seed, "duration 100ms\nleader 1\nat 0s clock "+follower+
				" x1.001\nat 0s crash leader")
			named := r.Events[slices.IndexFunc(r.Events, func(e Event) bool { return e.Kind == Clock })]
			if slices.ContainsFunc(r.Events, func(e Event) bool {
				return e.Name == "leads" && e.Server == named.Server
			}) {
				wins++
			}
		}
		assert.Equal(t, 2, wins, follower)
	}
}

// Every scenario has the same measures with other server numbers. Most scenarios treat all servers
// alike, so the test makes them differ.
func TestRenumberingChangesNothing(t *testing.T) {
	_, example := manualExample(t)
	texts := []string{example, "cold\nduration 3s\nwriters 1 every 100ms spread\nat 0s start all\n" + regions}
	for _, sc := range level.Cases(Scenarios(), 6) {
		if !sc.startsInOrder() {
			texts = append(texts, fmt.Sprintf("servers %d\n%s%s", sc.Servers, unevenSites(sc.Servers), sc.Text))
		}
	}
	for i, text := range texts {
		sc, err := ParseScenario("test", "servers 3\n"+text)
		require.NoError(t, err)
		to := []int{2, 3, 1, 4, 5, 6, 7}[:sc.Servers]
		slices.Reverse(to[1:])
		for k, p := range allNames() {
			if level.Short() && (i+k)%8 != 0 {
				continue
			}
			seed := uint64(1 + i + k)
			assert.Equal(t, executeText(t, p, seed, text).Measures,
				executeText(t, p, seed, renumber(text, to)).Measures, "%s: %s", p, text)
		}
	}
}

// A scenario about the first election keeps its ids. Other numbers then elect another server, but
// as soon.
func TestRenumberingOfFirstElection(t *testing.T) {
	text := "servers 5\n" + Lookup("one-by-one").Text
	a, b := executeText(t, ZAB, 2, text), executeText(t, ZAB, 2, renumber(text, []int{5, 4, 3, 2, 1}))
	assert.Equal(t, []int{3, 5}, []int{firstLeaderOf(a), firstLeaderOf(b)})
	assert.InDelta(t, float64(a.Measures.TimeToLeader), float64(b.Measures.TimeToLeader), 30e3)
}

func TestOutputHasScenarioNumbers(t *testing.T) {
	for seed := range uint64(3) {
		r := executeText(t, ZAB, seed, "duration 50ms\nwriters 1 every 10ms spread once home 2\n"+
			"leader 1\nat 40ms crash server 3")
		assert.Equal(t, "at 40ms crash server 3: server 3", r.Marks[0].Text)
		assert.Equal(t, 3, r.Events[slices.IndexFunc(r.Events, func(e Event) bool { return e.Kind == Crash })].Server)
		assert.Equal(t, 2, r.Commands[0].Server)
		assert.Equal(t, 3, r.IDs[0], "the first leader has the highest id")
	}
	sc := Scenario{sites: []int{3, 1, 2}}
	assert.Equal(t, "1:2 is on servers 3, 1 and 4; round 1: server 2, epoch 1; voters [3 1]",
		sc.withSites("1:2 is on servers 1, 2 and 4; round 1: server 3, epoch 1; voters [1 2]"))
}

// Each group describes one network and one fault in several ways.
func TestRewritingChangesNothing(t *testing.T) {
	const load = "duration 2s\nwriters 3 every 100ms spread once timeout 5s\n"
	for _, ways := range [][]string{
		{
			regions + "at 200ms power leader",
			"at 0s link all - all x80\nat 0s link server 3 - server 1 x70\nat 0s link server 1 > server 2 x20\n" +
				"at 0s link server 2 > server 1 x20\nat 200ms power leader",
		},
		{"fsync 8ms\nat 0s crash leader", "at 0s disk all x8\nat 0s crash leader"},
		{"at 0s link all - all x60", "at 0s link leader - followers x60\nat 0s link followers - followers x60"},
		{"at 200ms isolate server 2", "at 200ms cut server 2 > others\nat 200ms cut server 1 server 3 > server 2"},
	} {
		for _, p := range allNames() {
			a, b := executeText(t, p, 2, load+ways[0]).Measures, executeText(t, p, 2, load+ways[1]).Measures
			assert.Equal(t, a.ElectionsPerFault, b.ElectionsPerFault, "%s: %s", p, ways[1])
			assert.Equal(t, a.RoundTrips, b.RoundTrips, "%s: %s", p, ways[1])
			assert.InEpsilon(t, float64(a.TimeToLeader), float64(b.TimeToLeader), 0.05, "%s: %s", p, ways[1])
			assert.InEpsilon(t, float64(a.AckLatency.P50), float64(b.AckLatency.P50), 0.05, "%s: %s", p, ways[1])
		}
	}
}

// A commit takes a proposal and an acknowledgement, and in PBFT three messages, on any hardware.
func TestRoundTrips(t *testing.T) {
	for _, sites := range []string{regions, "latency 30ms", "latency 50us\nfsync 20ms", "at 300ms link all - all x50"} {
		for _, p := range allNames() {
			want := 1.0
			if p == PBFT {
				want = 1.5
			}
			r := executeText(t, p, 1, "servers 4\nduration 1s\nwriters 2 every 100ms spread\n"+sites)
			assert.InDelta(t, want, r.Measures.RoundTrips, 0, "%s: %s", p, sites)
		}
	}
}

// ZAB needs one election for each killed leader, and an isolated follower starts one on its own.
func TestElectionsPerFault(t *testing.T) {
	const kill = "at 100ms crash leader\n"
	for steps, want := range map[string]float64{
		regions:                                                        -1,
		regions + "at 0s disk all x2\n" + kill:                         1,
		kill + "at 500ms crash leader":                                 1,
		kill + "at 500ms crash follower 1":                             0.5,
		kill + "at 100ms crash follower 1":                             1,
		kill + "at 500ms crash down":                                   1,
		kill + "at 1s disk all x2\nat 2s disk all x1":                  0.5,
		"at 0s isolate follower 1\nat 1500ms heal\nat 2s crash leader": 1,
	} {
		r := executeText(t, ZAB, 1, "servers 5\nduration 2500ms\n"+steps)
		assert.InDelta(t, want, r.Measures.ElectionsPerFault, 0, steps)
	}
	for seed := range uint64(3) {
		r := executeText(t, Zebu, seed, "duration 1s\nat 0s power leader")
		assert.InDelta(t, 1, r.Measures.ElectionsPerFault, 0)
	}
}

// Five writes in a quiet 100 ms of three servers: each has a PROPOSAL, an ACK and a COMMIT for two
// followers, and an fsync on each server.
func TestCostsPerCommit(t *testing.T) {
	m := executeText(t, ZAB, 1, "duration 100ms\nheartbeat 10s\ntimeout 60s\nsize 100\n"+
		"writers 1 every 10ms until 50ms").Measures
	assert.InDelta(t, 6, m.MessagesPerCommit, 0)
	assert.InDelta(t, 6*packetBytes+2*100, m.BytesPerCommit, 0)
	assert.InDelta(t, 3, m.FsyncsPerCommit, 0)
	assert.InDelta(t, 50, m.Throughput, 0)
}

// A fault counts as undetected if it, or the run, ends before the timeout.
func TestUndetectedFaults(t *testing.T) {
	const times = "heartbeat 50ms\ntimeout 400ms\ntune zookeeper tickTime=100 syncLimit=4\n" +
		"tune etcd heartbeat-interval=50 election-timeout=400\nwriters 1 every 200ms\n"
	for _, fault := range []string{
		"at 0s isolate leader\nat %[1]s heal\nduration 1500ms",
		"at 0s isolate follower 1\nat %[1]s heal\nduration 1500ms",
		"at 0s cut leader > followers\nat %[1]s heal\nduration 1500ms",
		"at 0s flap leader off %[1]s on 1s times 1\nduration 1500ms",
		"at 0s power leader\nduration %[1]s",
		"at 0s power followers\nduration %[1]s",
		"latency 2ms\nat 1ms link leader - followers x1000\nduration %[1]s",
		"at 0s pause leader for %[1]s\nduration 1500ms",
		"at 0s mute leader\nduration %[1]s",
	} {
		for _, p := range append(Systems(), ZAB, RaftPreVote) {
			for length, want := range map[string]int{"100ms": 1, "1200ms": 0} {
				text := fmt.Sprintf(fault, length)
				assert.Equal(t, want, executeText(t, p, 1, times+text).Measures.Undetected, "%s: %s", p, text)
			}
		}
	}
}

func TestUndetectedFaultIsNamed(t *testing.T) {
	const detected, brief = "at 0s crash leader", "at 1s flap follower 1 off 100ms on 300ms times 2"
	sc, err := ParseScenario("test", strings.Join([]string{"duration 2s", detected, brief,
		"at 1200ms disk leader x2", "at 1900ms cut follower 1 - follower 2", "at 1900ms power leader",
		"at 1900ms disk all x3"}, "\n"))
	require.NoError(t, err)
	_, series, err := Sweep(sc, ZAB, 1, 2, func() {})
	require.NoError(t, err)
	assert.Equal(t, []string{brief, "at 1900ms power leader"}, series.UndetectedSteps)
}

// A bare protocol's connection survives a cut below the scenario's timeout, as ZAB's does.
func TestConnectionsBreakAfterTheSameTime(t *testing.T) {
	const text = "servers 3\nleader 1\ntimeout 4s\nduration 4s\nat 0s isolate server 2\nat 2s heal\n" +
		"writers 1 every 200ms spread home 2 once timeout 3s until 2s"
	for _, p := range DefaultProtocols() {
		assert.EqualValues(t, 10, executeText(t, p, 1, text).Measures.Acked, p)
	}
}

// The servers detect these faults after the repair, because a restarted server has lost its role.
func TestFaultDetectedAfterItsEnd(t *testing.T) {
	for _, fault := range []string{"crash leader", "power leader", "restart all for 100ms"} {
		for _, p := range []string{ZAB, Raft, Paxos, Etcd, Zebu} {
			text := "duration 5s\nwriters 1 every 500ms\nat 0s " + fault + "\nat 100ms start down"
			m := executeText(t, p, 1, text).Measures
			assert.Positive(t, m.Leaders, "%s: %s", p, fault)
			assert.Zero(t, m.Undetected, "%s: %s", p, fault)
		}
	}
}

func TestShortSlowdownIsUndetected(t *testing.T) {
	for _, part := range []string{"link leader - followers", "disk leader"} {
		text := fmt.Sprintf("duration 9s\nlatency 3ms\nfsync 3ms\nat 1s %[1]s x1000\nat 2s %[1]s x1", part)
		assert.Equal(t, 1, executeText(t, ZooKeeper, 1, text).Measures.Undetected, part)
	}
}

// Restarted followers begin with round 1 again, and elect a leader before the old one reacts.
func TestElectionOfRestartedMajority(t *testing.T) {
	const text = "duration 3s\nat 0s power followers\nat 200ms start down"
	m := executeText(t, ZooKeeper, 1, text).Measures
	assert.Equal(t, []int{1, 1}, []int{m.Elections, m.Leaders})
}

func TestRenumberingOfSpares(t *testing.T) {
	const text = "spares 2\nduration 2s\nwriters 1 every 100ms\n" +
		"at 0s link server 4 - others x100\n" +
		"at 100ms start spares\nat 200ms add server 4\nat 600ms add server 5\nat 1s crash leader"
	var slow []bool
	for seed := range uint64(2) {
		m := executeText(t, ZAB, 1+seed, text).Measures
		swapped := executeText(t, ZAB, 1+seed, renumber(text, []int{1, 2, 3, 5, 4})).Measures
		assert.Equal(t, m, swapped)
		slow = append(slow, m.TimeToLeader > 250*Millisecond)
	}
	assert.ElementsMatch(t, []bool{false, true}, slow, "the far spare wins the tie")
}

func TestPermuteTriesEachOrder(t *testing.T) {
	orders := map[string]bool{}
	for n := range uint64(24) {
		orders[fmt.Sprint(permute([]int{1, 2, 3, 4}, n))] = true
	}
	assert.Len(t, orders, 24)
}

func TestWarningsAboutLines(t *testing.T) {
	for text, want := range map[string]string{
		"duration 4s\nat 5s power leader":    "the run ends before",
		"# nothing\ntitle yet":               "no commands",
		"tune zebu zebu.electionTimeout=100": "its minimum of 300",
		Lookup("one-by-one").Text:            "renumbering them can change the result",
	} {
		sc, err := ParseScenario("test", text)
		require.NoError(t, err)
		assert.Contains(t, strings.Join(Warnings(sc, Zebu, 1), "\n"), want)
	}
}
