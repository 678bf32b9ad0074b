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
		require.NoError(t, Write(&b, runs[:1], []lab.Series{lab.Aggregate(runs)}, ""))
		return b.String()
	}
	assert.True(t, strings.Contains(page(9, 4, 4), "is 9 s, but the median is 4 s"))
	assert.True(t, strings.Contains(page(1, 4, 4), "an untypical run"))
	assert.False(t, strings.Contains(page(5, 4, 4), "an untypical run"))
}

func TestPageNamesUndetectedFault(t *testing.T) {
	var b strings.Builder
	series := []lab.Series{{Scenario: "s", Protocol: lab.ZooKeeper, Seeds: 5, Undetected: 4}}
	require.NoError(t, Write(&b, nil, series, ""))
	assert.True(t, strings.Contains(b.String(), "Undetected fault: zookeeper in 4 of 5 runs"))
}
