package lab

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestRefusedReconfigurations(t *testing.T) {
	const noQuorum, unhealthy, pending = "NewConfigNoQuorum", "unhealthy cluster", "in progress"
	const dead = "at 0s crash server 3\n"
	for _, c := range []struct {
		steps     string
		zab, etcd string // a part of the reason, or "" if the system accepts
	}{
		{"at 100ms add server 4", "", ""},
		{dead + "at 100ms add server 4", noQuorum, unhealthy},
		{dead + "at 0s start server 4\nat 600ms add server 4", "", unhealthy},
		{dead + "at 100ms remove server 2", noQuorum, unhealthy},
		{dead + "at 100ms remove server 1", noQuorum, unhealthy},
		{dead + "at 100ms remove server 3\nat 300ms add server 4", "", ""},
		{dead + "at 100ms start server 3\nat 600ms remove server 2", "", unhealthy},
		{dead + "at 100ms start server 3\nat 5500ms remove server 2", "", ""},
		{"at 0s power server 3\nat 10500ms add server 4", noQuorum, ""},
		{"at 0s power server 3\nat 1s start server 3\nat 2s remove server 2", "", unhealthy},
		{"at 0s isolate server 3\nat 10500ms remove server 2", noQuorum, ""},
		{"at 100ms add spares\nat 300ms remove server 3", noQuorum, unhealthy},
		{"at 100ms remove followers", "BadArguments", ""},
		{"at 100ms remove all", "BadArguments", unhealthy},
		{"at 100ms add server 2", "", "exists already"},
		{"at 100ms add server 4\nat 100ms remove server 3", pending, pending},
		{"at 0s crash leader\nat 0s add server 4", noLeader, noLeader},
	} {
		sc, err := ParseScenario("test", "spares 2\nleader 1\n"+c.steps)
		require.NoError(t, err)
		end := sc.Steps[len(sc.Steps)-1].At + 100*Millisecond
		text := fmt.Sprintf("%s\nduration %dus", sc.Text, end)
		reasons := map[string]string{ZooKeeper: c.zab, Zebu: c.zab, Etcd: c.etcd, Raft: ""}
		for system, want := range reasons {
			got := strings.Join(executeText(t, system, 1, text).refusals, "\n")
			if want == "" {
				assert.Empty(t, got, "%s: %s", system, c.steps)
			} else {
				assert.Contains(t, got, want, "%s: %s", system, c.steps)
			}
		}
	}
}

// etcd has no joint consensus, so one step with two servers is two changes.
func TestEtcdChangesOneMemberAtATime(t *testing.T) {
	r := executeText(t, Etcd, 1, "servers 5\nduration 200ms\nat 0s remove follower 1 follower 2")
	var sizes []int
	for _, e := range r.Events {
		if e.Kind == Member && e.Server == 5 {
			sizes = append(sizes, strings.Count(e.Note, " "))
		}
	}
	assert.Equal(t, []int{4, 3}, sizes)
}

// Writes fill the buffer of the stream to a silent peer. Without them, only TCP's keepalive ends
// it.
func TestEtcdDetectsSilentPeer(t *testing.T) {
	const slowTicks = "tune etcd heartbeat-interval=1000 election-timeout=5000\n"
	const writes = "size 4096\nwriters 1 every 50ms once\n"
	for _, c := range []struct {
		settings        string
		addAt, refusals int
	}{{slowTicks, 160, 0}, {slowTicks, 170, 1}, {writes, 5, 0}, {writes, 7, 1}} {
		r := executeText(t, Etcd, 1, fmt.Sprintf("%sspares 1\nservers 3\nduration %ds\n"+
			"skip 0s %[2]ds\nat 0s power follower 1\nat %ds add server 4", c.settings, c.addAt+1, c.addAt))
		assert.Len(t, r.refusals, c.refusals, "%+v", c)
	}
}

// A paused peer's kernel still receives, so only large writes fill the buffers.
func TestEtcdDetectsPausedPeer(t *testing.T) {
	for size, refusals := range map[int]int{4096: 0, 65536: 1} {
		r := executeText(t, Etcd, 1, fmt.Sprintf("spares 1\nservers 3\nleader 1\nduration 9s\nsize %d\n"+
			"writers 1 every 10ms once\nat 0s pause server 3 for 60s\nat 8s add server 4", size))
		assert.Len(t, r.refusals, refusals, size)
	}
}

func TestPausedEtcdAnswersKeepalives(t *testing.T) {
	r := executeText(t, Etcd, 1, "tune etcd heartbeat-interval=1000 election-timeout=5000\n"+
		"spares 1\nservers 3\nleader 1\nduration 173s\nskip 0s 173s\nat 0s pause server 3 for 170s\n"+
		"at 167s isolate server 3\nat 169s heal\nat 172s add server 4")
	assert.Empty(t, r.refusals)
}

func TestEtcdKeepsEntriesThatTheLibraryHasNotApplied(t *testing.T) {
	text := "servers 3\nleader 1\nduration 11s\nsize 65536\nwriters 1 every 10ms once\n"
	for i := range 10 {
		text += fmt.Sprintf("at %dms pause server 3 for 970ms\n", 20+1000*i)
	}
	assert.Empty(t, executeText(t, Etcd, 2, text).Violations)
}

func TestOnlyEtcdStopsServingWhenRemoved(t *testing.T) {
	for _, system := range Systems() {
		m := executeText(t, system, 1, "servers 3\nleader 1\nduration 3s\nat 0s remove server 3\n"+
			"readers 1 local every 100ms home 3 from 2s").Measures
		assert.Equal(t, system != Etcd, m.Reads > 0, system)
	}
}

func TestRefusalsAreCountedByRun(t *testing.T) {
	r := executeText(t, Etcd, 1, "duration 1s\nat 0s add server 2\nat 0s add server 2\n"+
		"at 200ms remove down")
	require.Len(t, r.refusals, 2)
	assert.Equal(t, map[string]int{r.refusals[0]: 1}, Aggregate([]Run{*r}).Refused)
}
