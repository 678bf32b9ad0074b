package lab

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/dev/level"
)

// ZooKeeper waits for a better vote even if all servers agree, or the missing one is down.
func TestZooKeeperAlwaysWaits(t *testing.T) {
	for _, fault := range []string{"at 0s crash leader", "at 0s crash all\nat 1ms start all"} {
		assert.Greater(t, sweepText(t, ZooKeeper, 5, "duration 1s\n"+fault)["timeToLeader"].Min, 200e3)
		assert.Less(t, sweepText(t, Zebu, 5, "duration 1s\n"+fault)["timeToLeader"].Median, 100e3)
	}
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

func TestExampleOfManual(t *testing.T) {
	level.NeedLong(t)
	page, err := os.ReadFile("scenarios/README.md")
	require.NoError(t, err)
	text := strings.TrimPrefix(strings.Split(string(page), "```")[1], "text")
	for _, p := range append(Systems(), ZAB, RaftPreVote) {
		st := sweepText(t, p, 20, text)["unavailable"]
		assert.Contains(t, string(page), fmt.Sprintf("| %s | %.2f s | %.2f s |", p, st.Median/1e6, st.P99/1e6))
	}
}
