package report

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/lab"
)

func TestPageNamesUntypicalRun(t *testing.T) {
	page := func(times ...lab.Micros) string {
		var runs []lab.Run
		for _, took := range times {
			m := lab.Measures{TimeToLeader: took * lab.Second}
			runs = append(runs, lab.Run{Scenario: "s", Protocol: lab.Raft, Measures: m})
		}
		var b strings.Builder
		require.NoError(t, Write(&b, []Section{{runs[:1], []lab.Series{lab.Aggregate(runs)}}}, ""))
		return b.String()
	}
	assert.True(t, strings.Contains(page(9, 4, 4), "is 9.00 s, but the median is 4.00 s"))
	assert.True(t, strings.Contains(page(1, 4, 4), "an untypical run"))
	assert.False(t, strings.Contains(page(5, 4, 4), "an untypical run"))
}

func TestPageNamesUndetectedFault(t *testing.T) {
	var b strings.Builder
	series := []lab.Series{{Scenario: "s", Protocol: lab.ZooKeeper, Seeds: 5, Undetected: 4}}
	require.NoError(t, Write(&b, []Section{{nil, series}}, ""))
	assert.True(t, strings.Contains(b.String(), "Undetected fault: zookeeper in 4 of 5 runs"))
}

// Without the note, a user would take the lab's count of failed writes for that of real servers.
func TestHealedCutIsNoted(t *testing.T) {
	for steps, healed := range map[string]bool{
		"at 0s isolate leader\nat 50ms heal":             true,
		"at 0s flap follower 1 off 20ms on 20ms times 1": true,
		"at 0s isolate leader":                           false,
		"at 0s heal":                                     false,
	} {
		sc, err := lab.ParseScenario("s", "servers 3\nduration 100ms\n"+steps)
		require.NoError(t, err)
		var all []lab.Series
		for _, protocol := range []string{lab.Zebu, lab.Raft} {
			_, series, err := lab.Sweep(sc, protocol, 1, 2, func() {})
			require.NoError(t, err)
			assert.Empty(t, series.Uncompared, "programs expect only steps there")
			all = append(all, series)
		}
		notes := SystemNotes(all)
		if !healed {
			assert.Empty(t, notes, steps)
			continue
		}
		require.Len(t, notes, 1, steps)
		assert.Regexp(t, "^After a cut, real TCP connections resume later.*more writes", notes[0])
	}
}
