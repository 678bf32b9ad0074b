package lab

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/level"
)

// ZooKeeper waits for a better vote even if all servers agree, or the missing one is down.
func TestZooKeeperAlwaysWaits(t *testing.T) {
	for _, fault := range []string{"at 0s crash leader", "at 0s crash all\nat 1ms start all"} {
		assert.Greater(t, sweepText(t, ZooKeeper, 5, "duration 1s\n"+fault)["timeToLeader"].Min, 200e3)
		assert.Less(t, sweepText(t, Zebu, 5, "duration 1s\n"+fault)["timeToLeader"].Median, 100e3)
	}
}

// ZooKeeper's first connection to the winner is refused, which adds 100 ms to the wait of 200 ms.
func TestZooKeeperConnectsTwice(t *testing.T) {
	st := sweepText(t, ZooKeeper, 10, "duration 1s\nlatency 100us\nat 0s crash leader")["timeToLeader"]
	assert.Greater(t, st.Min, 300e3)
}

// Unlike the library alone, etcd sends no heartbeats during an fsync.
func TestEtcdWaitsForItsDisk(t *testing.T) {
	const text = "fsync 5ms\nwriters 1 every 100ms\nat 0s disk leader x1000"
	assert.NotZero(t, sweepText(t, Etcd, 1, text)["leaders"].Median)
	assert.Zero(t, sweepText(t, RaftPreVote, 1, text)["leaders"].Median)
}

// Each member of zebu ends with the whole history, whichever way it has been synchronised.
func TestZebuCatchesUp(t *testing.T) {
	for scenario, count := range map[string]func(Measures) int{
		"lag-short":      func(m Measures) int { return m.Diffs },
		"lag-long":       func(m Measures) int { return m.Snaps },
		"in-flight-none": func(m Measures) int { return m.Truncs },
		"membership":     func(m Measures) int { return m.Leaders },
	} {
		w := newWorld(Lookup(scenario), zebuProtocol{}, 1, false)
		w.start()
		w.runUntil(w.startTime + w.sc.Duration + Second)
		assert.Empty(t, w.violations, scenario)
		assert.NotZero(t, count(w.stats.measures(w)), scenario)
		for _, id := range w.servers[w.leaderID()-1].state().Voters {
			assert.Equal(t, len(w.history), w.servers[id-1].state().Applied, "%s: server %d", scenario, id)
		}
	}
}

// manualExample returns the manual, and the scenario of its worked example.
func manualExample(t *testing.T) (page, scenario string) {
	text, err := os.ReadFile("scenarios/README.md")
	require.NoError(t, err)
	_, rest, _ := strings.Cut(string(text), "```text")
	scenario, _, _ = strings.Cut(rest, "```")
	return string(text), scenario
}

func TestExampleOfManual(t *testing.T) {
	level.NeedLong(t)
	page, text := manualExample(t)
	for _, p := range append(Systems(), ZAB, RaftPreVote) {
		st := sweepText(t, p, 20, text)["unavailable"]
		assert.Contains(t, page, fmt.Sprintf("| %s | %.2f s | %.2f s |", p, st.Median/1e6, st.P99/1e6))
	}
}

// A tuned system fails over after its own timeout, and other systems keep theirs.
func TestTuning(t *testing.T) {
	const fault = "duration 1s\nat 0s power leader\n"
	for system, c := range map[string]struct {
		line      string
		low, high float64 // in ms
	}{
		ZooKeeper: {"tickTime=100 syncLimit=3", 250 + 200, 300 + 200 + 120}, // with finalizeWait
		Zebu:      {"zebu.electionTimeout=300", 200, 330},
		Etcd:      {"heartbeat-interval=30 election-timeout=300", 240, 600},
	} {
		tune := "tune " + system + " " + c.line
		got := sweepText(t, system, 3, fault+tune)["timeToLeader"].Median / 1000
		assert.True(t, c.low <= got && got <= c.high, "%s: %.0f ms", tune, got)
		if system != Zebu {
			assert.Equal(t, sweepText(t, Zebu, 1, fault), sweepText(t, Zebu, 1, fault+tune), tune)
		}
	}
}

// A follower's client waits for two round trips, and with zebu's early commit for one. On a link
// below the threshold of zebu.earlyCommit=auto, there is no PRECOMMIT.
func TestEarlyCommit(t *testing.T) {
	const roundTrip = 60 * Millisecond
	for p, trips := range map[string]float64{Zebu: 1, ZooKeeper: 2, Etcd: 2} {
		latency := execute(t, "far-follower", p, 1, false).Measures.AckLatency.P50
		assert.InDelta(t, trips, float64(latency)/float64(roundTrip), 0.25, p)
	}
	for latency, want := range map[string]bool{"100us": false, "200us": true} {
		r := executeText(t, Zebu, 1, "duration 100ms\nwriters 1 every 10ms\nlatency "+latency)
		sent := slices.ContainsFunc(r.Events, func(e Event) bool { return e.Name == "PRECOMMIT" })
		assert.Equal(t, want, sent, latency)
	}
}

func TestTuneEarlyCommit(t *testing.T) {
	for text, want := range map[string]bool{
		"latency 100us\ntune zebu zebu.earlyCommit=true": true,
		"latency 100us\ntune zebu zebu.earlyCommit=auto": false,
		"latency 30ms\ntune zebu zebu.earlyCommit=false": false,
	} {
		r := executeText(t, Zebu, 1, "servers 3\nduration 200ms\nwriters 1 every 10ms\n"+text)
		sent := slices.ContainsFunc(r.Events, func(e Event) bool { return e.Name == "PRECOMMIT" })
		assert.Equal(t, want, sent, text)
	}
}

// No system loses a request of a patient client in a cut that its connections survive.
func TestShortCutsLoseNoRequest(t *testing.T) {
	const start = "servers 3\nleader 1\nduration 10s\n" +
		"writers 1 every 200ms spread home 2 once timeout 5s until 6s\n"
	for _, fault := range []string{
		"at 1s cut server 1 - server 2\nat 4s heal",
		"at 1s isolate server 2\nat 4s heal",
		"at 1s flap server 2 off 1500ms on 500ms times 2",
	} {
		for _, p := range Systems() {
			m := executeText(t, p, 1, start+fault).Measures
			assert.Equal(t, []int64{30, 0}, []int64{m.Acked, m.Failed}, "%s: %s", p, fault)
		}
		m := executeText(t, Etcd, 1, start+"readers 1 quorum every 200ms home 2 timeout 5s\n"+fault).Measures
		assert.Zero(t, m.ReadsFailed, fault)
	}
}

// Requests wait for a leader or a connection, and only those on their way to the old leader fail.
func TestRequestsWaitForService(t *testing.T) {
	const start = "servers 3\nduration 4s\nwriters 3 every 100ms spread once timeout 3s until 1s\n" +
		"readers 3 quorum every 100ms timeout 3s until 1s\n"
	for _, p := range Systems() {
		m := executeText(t, p, 1, start+"cold\nat 0s start server 1\nat 500ms start all").Measures
		assert.Equal(t, []int64{30, 30}, []int64{m.Acked, m.Reads}, p)
	}
}

// etcd fails a request after 5 s and two election timeouts. It then no longer proposes it.
func TestEtcdHasRequestTimeout(t *testing.T) {
	r := executeText(t, Etcd, 1, "duration 14s\nat 0s isolate server 1\nat 12s heal\n"+
		"writers 1 every 1s spread home 1 once timeout 60s from 3s until 4s")
	require.Len(t, r.Commands, 1)
	c := r.Commands[0]
	assert.InDelta(t, 7e6, float64(c.Done-c.Sent), 50e3)
	assert.Equal(t, Never, c.Fate)
}

// A server that has started during a cut connects afterwards, however short the cut was.
func TestStartDuringCut(t *testing.T) {
	const text = "servers 3\nleader 1\nduration 3s\nat 0s crash server 2\nat 500ms isolate server 2\n" +
		"at 600ms start server 2\nat 900ms heal\nwriters 1 every 1s spread home 2 once from 1500ms until 2500ms"
	for _, p := range append(Systems(), DefaultProtocols()...) {
		assert.EqualValues(t, 1, executeText(t, p, 1, text).Measures.Acked, p)
	}
}

func TestEtcdBatchesReads(t *testing.T) {
	m := executeText(t, Etcd, 1, "servers 3\nduration 50ms\nreaders 300 quorum closed").Measures
	assert.Greater(t, m.Reads, 4*m.Messages)
}

// etcd's timers stand still during an fsync. ZooKeeper's leader drops followers that acknowledge
// nothing for syncLimit ticks, and zebu's keeps them if it needs them.
func TestAllDisksStall(t *testing.T) {
	const stall = "writers 1 every 500ms once timeout 60s until 500ms\n" +
		"at 0s disk all x1000\nat 600ms disk all x1\n"
	for _, p := range Systems() {
		m := executeText(t, p, 1, stall+"fsync 2ms\nduration 4s").Measures
		assert.Equal(t, []int{0, 1}, []int{m.Leaders, int(m.Acked)}, p)
	}
	const long = stall + "fsync 16ms\nduration 22s"
	assert.NotZero(t, executeText(t, ZooKeeper, 1, long).Measures.Leaders)
	assert.Zero(t, executeText(t, Zebu, 1, long).Measures.Leaders)
}

// A leader that waits for its disk cannot commit, although it does not know that it is replaced.
func TestTimeToLeaderIncludesStall(t *testing.T) {
	m := executeText(t, Etcd, 1, "fsync 5ms\nduration 3s\nwriters 3 every 50ms spread once\n"+
		"at 0s disk leader x1000").Measures
	assert.InDelta(t, float64(m.Unavailable), float64(m.TimeToLeader), 100e3)
}

func TestWhichReadsWaitForTheDisk(t *testing.T) {
	const writes = "\nwriters 3 every 50ms spread once timeout 5s"
	for readers, waiting := range map[string][]string{
		"quorum home 2":            nil,
		"quorum home 1":            nil,
		"quorum home 2\nservers 5": nil,
		"local home 2" + writes:    {Etcd},
		"leader" + writes:          {Etcd},
		"quorum home 2" + writes:   Systems(),
	} {
		for _, p := range Systems() {
			m := executeText(t, p, 1, "leader 1\nfsync 100ms\nduration 2s\nreaders 1 "+
				strings.Replace(readers+"\n", "\n", " every 70ms timeout 5s\n", 1)).Measures
			assert.Equal(t, slices.Contains(waiting, p), m.ReadLatency.P90 > 50*Millisecond,
				"%s: %s", p, readers)
		}
	}
}

// zebu sends the clients of a server away while its disk hangs.
func TestZebuRefusesClientsOnHungDisk(t *testing.T) {
	r := executeText(t, Zebu, 1, "leader 1\nfsync 30ms\nduration 14s\nwriters 1 every 500ms\n"+
		"readers 1 local every 500ms home 2 from 12s\nat 0s disk server 2 x1000")
	assert.Zero(t, r.Measures.Reads)
}

func TestRestartedServerCatchesUpBeforeItServes(t *testing.T) {
	for _, p := range Systems() {
		m := executeText(t, p, 1, "leader 1\nduration 3s\nwriters 1 every 100ms until 500ms\n"+
			"readers 1 local every 100ms home 2 from 600ms\nat 0s crash server 2\n"+
			"at 0s isolate server 2\nat 500ms start server 2\nat 1s heal").Measures
		assert.Zero(t, m.StaleReads, p)
		assert.NotZero(t, m.Reads, p)
	}
}
