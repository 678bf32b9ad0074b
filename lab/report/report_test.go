package report

import (
	"bytes"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/lab"
)

func renderSample(t *testing.T) string {
	t.Helper()
	runs, series := sample()
	var b bytes.Buffer
	require.NoError(t, Write(&b, []Section{{runs, series}}, sampleCost))
	return b.String()
}

// TestWriteIsDeterministic checks that the same input gives the same page.
func TestWriteIsDeterministic(t *testing.T) {
	first := renderSample(t)
	for range 3 {
		require.Equal(t, first, renderSample(t), "the same input gave two pages")
	}
}

// TestWriteEscapes puts markup into every text of the input.
func TestWriteEscapes(t *testing.T) {
	runs, series := sample()
	for i := range runs {
		runs[i].Title, runs[i].About = unsafeHTML, unsafeHTML
		runs[i].Marks[0].Text = unsafeHTML
		runs[i].Violations = []string{unsafeHTML}
		runs[i].Events[0].Note = unsafeHTML
		runs[i].Commands[12].Why = unsafeHTML
		series[i].Title = unsafeHTML
		series[i].Stats[0].Title = unsafeHTML
	}
	var b bytes.Buffer
	require.NoError(t, Write(&b, []Section{{runs, series}}, unsafeHTML))
	assert.NotContains(t, b.String(), "<b onmouseover", "text from outside has become markup")
	assert.Equal(t, 1, strings.Count(b.String(), "</script>"),
		"text from outside has become markup")
}

// TestWriteNeedsNoNetwork checks that the page contains no addresses.
func TestWriteNeedsNoNetwork(t *testing.T) {
	page := renderSample(t)
	if m := regexp.MustCompile(`(?i)(src|href)\s*=\s*"[^#"][^"]*"|url\(|@import|https?://`).FindString(page); m != "" {
		t.Errorf("the page refers to %s", m)
	}
}

// TestDifferences checks that the sentences agree with the numbers.
func TestDifferences(t *testing.T) {
	runs, series := sample()
	var got []string
	for _, d := range Differences(runs, series) {
		got = append(got, d.Text)
	}
	want := []string{
		"ZAB has no leader that can commit for 243 ms after crash S5 at 120 ms. From 120 ms on: 40.1 ms of detecting that the leader has failed, 200 ms of election, 1.2 ms of discovery and 1.8 ms of synchronisation.",
		"Raft has no leader that can commit for 155 ms after crash S5 at 120 ms. From 120 ms on: 150 ms of waiting for an election timeout, 1.7 ms of election and 3 ms of committing the term's first entry.",
		"Time from the fault or startup until a leader can commit: 240 ms with ZAB and 160 ms with Raft (medians of 100 seeds; 99th percentiles 390 ms and 390 ms); ZAB took 1.5 times what Raft took.",
		"Entries removed from logs: 0 with ZAB and 1 with Raft (medians of 100 seeds; 99th percentiles 2 and 2).",
		"Messages between servers per commit: 12 with ZAB and 9 with Raft (medians of 100 seeds; 99th percentiles 13 and 13); ZAB sent 1.33 times what Raft sent.",
		"The difference is at most 10%: fsyncs per commit (5).",
		"Writes in flight at the first crash or, without one, the first partition: with ZAB 1 write, of which 1 cut; with Raft 1 write, of which 1 cut.",
		"Log synchronisation in the runs shown: ZAB 1 × TRUNC; Raft 1 × TRUNC.",
	}
	assert.Equal(t, strings.Join(want, "\n"), strings.Join(got, "\n"), "sentences")
}

// TestCompareValues checks that protocols with similar values are grouped.
func TestCompareValues(t *testing.T) {
	of := func(p string, median float64) value { return value{p, lab.Stat{Median: median}} }
	for _, c := range []struct {
		values []value
		want   string
	}{
		{[]value{of(lab.ZAB, 10), of(lab.Raft, 1000), of(lab.RaftPreVote, 1050)}, "; Raft and Raft with pre-vote took 100 to 105 times what ZAB took"},
		{[]value{of(lab.ZAB, 300), of(lab.Raft, 100), of(lab.RaftPreVote, 200)}, "; ZAB took 3 times what Raft took"},
		{[]value{of(lab.ZAB, 300), of(lab.Raft, 105), of(lab.RaftPreVote, 100)}, "; ZAB took 3 times what Raft with pre-vote and Raft took"},
		{[]value{of(lab.ZAB, 0), of(lab.Raft, 1)}, ""},
	} {
		assert.Equal(t, c.want, compareValues(measureWords{verb: "took"}, c.values))
	}
}

// TestDifferencesNeedTwo checks that there are no sentences if there is nothing to compare.
func TestDifferencesNeedTwo(t *testing.T) {
	_, series := sample()
	assert.Empty(t, Differences(nil, series[:1]), "one protocol differs from itself")
	if ds := Differences([]lab.Run{{Protocol: lab.ZAB}}, nil); len(ds) != 0 {
		t.Errorf("a run without events has %v", ds)
	}
}

// TestPhases has a leader that runs on, but is cut off from the other servers.
func TestPhases(t *testing.T) {
	r := lab.Run{
		Protocol: lab.Raft,
		Events: []lab.Event{
			{At: 0, Kind: lab.Role, Server: 1, Name: "leader"},
			{At: 0, Kind: lab.Serve, Server: 1, Name: "leads"},
			{At: 1000, Kind: lab.Partition, Server: 1, Peer: 2},
			{At: 5000, Kind: lab.Role, Server: 2, Name: "candidate"},
			{At: 6000, Kind: lab.Role, Server: 2, Name: "follower"},
			{At: 7000, Kind: lab.Role, Server: 3, Name: "candidate"},
			{At: 7500, Kind: lab.Role, Server: 3, Name: "leader"},
			{At: 9000, Kind: lab.Serve, Server: 3, Name: "leads"},
		},
	}
	got := phasesOf(r, lab.Outage{From: 1000, To: 9000})
	want := []Window{{1000, 5000}, {5000, 7500}, {7500, 9000}}
	if len(got) != len(want) {
		t.Fatalf("phases %+v, expected %v", got, want)
	}
	for i, w := range want {
		if got[i].From != w.From || got[i].To != w.To {
			t.Errorf("phase %d is %+v, expected %v", i, got[i], w)
		}
	}
}

func TestPhasesOfScenarios(t *testing.T) {
	for _, c := range []struct{ scenario, protocol, cause, phases string }{
		{"one-by-one", lab.Raft, "after startup, once a quorum runs", "waiting, election, first entry of the term"},
		{"cold-start", lab.ZAB, "after power S1 S2 S3 S4 S5 at 593 ms, once a quorum runs", "election, discovery, synchronisation"},
		{"leader-restart", lab.PBFT, "after restart S3 at 500 ms", "takeover, waiting for a quorum"},
		{"leader-pause", lab.Raft, "after pause S3 at 500 ms", "waiting for the same leader"},
	} {
		r, err := lab.Execute(lab.Lookup(c.scenario), c.protocol, 1, true)
		require.NoError(t, err)
		outages := Outages(*r)
		require.Len(t, outages, 1, c.scenario)
		var names []string
		for _, p := range outages[0].Phases {
			names = append(names, p.Name)
		}
		assert.Equal(t, c.cause, outages[0].Cause)
		assert.Equal(t, c.phases, strings.Join(names, ", "))
	}
}

func TestUnits(t *testing.T) {
	for v, want := range map[float64]string{0: "0 µs", 1: "1 µs", 999: "999 µs", 1500: "1.5 ms", 12345: "12.3 ms", 99960: "100 ms", 999_499: "999 ms", 999_600: "1 s", 12_345_678: "12.3 s", -1: absent} {
		if got := formatDuration(v); got != want {
			t.Errorf("formatDuration(%v) is %q, expected %q", v, got, want)
		}
	}
	for _, c := range []struct {
		v          float64
		unit, want string
	}{{1234, "bytes", "1234 B"}, {12345, "bytes", "12.3 kB"}, {2.5e6, "bytes", "2.5 MB"}, {812.3, "1/s", "812/s"}, {1.0 / 3, "1", "0.33"}, {100, "1", "100"}} {
		if got := formatValue(c.v, c.unit); got != c.want {
			t.Errorf("formatValue(%v, %s) is %q, expected %q", c.v, c.unit, got, c.want)
		}
	}
}

func TestParagraphs(t *testing.T) {
	got := paragraphs("\nNetwork. Fast\nand fair.\n\nRound trips: two.\n\nClients wait for a while. And then.\n")
	want := []paragraph{{"Network", "Fast and fair."}, {"Round trips", "two."}, {"", "Clients wait for a while. And then."}}
	if len(got) != len(want) || got[0] != want[0] || got[1] != want[1] || got[2] != want[2] {
		t.Errorf("paragraphs %q, expected %q", got, want)
	}
}
