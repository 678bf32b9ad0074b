package report

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"zebu/lab"
)

// Difference is a sentence about a difference between the protocols in a scenario. It contains
// measured numbers.
type Difference struct {
	Text string
	// Drawn is true if the sentence is about the runs in the diagram, and false if it is about many
	// seeds.
	Drawn bool
	// Show is the part of the diagram that shows the difference. It is zero if there is none.
	Show Window
}

// Window is a part of a run's time.
type Window struct {
	From lab.Micros `json:"from"`
	To   lab.Micros `json:"to"`
}

// measureWords are the words for sentences about a measure.
type measureWords struct {
	subject string            // what was measured
	verb    string            // the verb in "Raft took 2 times what ZAB took"
	reasons map[string]string // why a protocol has a greater value than ZAB or Paxos
}

// measuresToCompare has the measures that get a sentence, in the order of the page.
var measuresToCompare = []struct {
	name string
	measureWords
}{
	{"byzantineViolations", measureWords{
		subject: "Safety violations caused by Byzantine servers",
		verb:    "had",
	}},
	{"missedLeader", measureWords{
		subject: "The runs did not get the same faults. Steps that found no leader",
		verb:    "had",
	}},
	{"timeToLeader", measureWords{
		subject: "Time from the fault or startup until a leader can commit",
		verb:    "took",
	}},
	{"unavailable", measureWords{
		subject: "The longest time without an acknowledged write while " +
			"clients waited",
		verb: "took",
	}},
	{"elections", measureWords{subject: "Elections started", verb: "needed"}},
	{"leaders", measureWords{subject: "Number of leaders", verb: "had"}},
	{"cut", measureWords{subject: "Entries removed from logs", verb: "had"}},
	{"staleReads", measureWords{
		subject: "Reads that missed a previously acknowledged write",
		verb:    "had",
	}},
	{"commitLatency.p50", measureWords{
		subject: "Commit latency, from proposal to commit",
		verb:    "took",
	}},
	{"roundTrips", measureWords{
		subject: "Commit latency without the disk, in round trips",
		verb:    "took",
	}},
	{"ackLatency.p50", measureWords{
		subject: "Client write latency, median",
		verb:    "took",
	}},
	{"ackLatency.p99", measureWords{
		subject: "Client write latency, 99th percentile",
		verb:    "took",
	}},
	{"readLatency.p50", measureWords{
		subject: "Client read latency, median",
		verb:    "took",
	}},
	{"messagesPerCommit", measureWords{
		subject: "Messages between servers per commit",
		verb:    "sent",
		reasons: map[string]string{
			lab.Raft: "Raft announces a commit with an append, which followers acknowledge",
			lab.PBFT: "in PBFT's prepare and commit phases, each server sends to all others",
		},
	}},
	{"bytesPerCommit", measureWords{
		subject: "Bytes between servers per commit",
		verb:    "sent",
	}},
	{"fsyncsPerCommit", measureWords{subject: "Fsyncs per commit", verb: "needed"}},
	{"throughput", measureWords{subject: "Acknowledged writes per second", verb: "did"}},
}

// value is the value of a measure for one protocol.
type value struct {
	protocol string
	stat     lab.Stat
}

func (v value) isUnfinished() bool { return v.stat.Unfinished > 0 }

// Differences returns the sentences of a scenario. Most are about the series, the others about the
// runs in the diagram.
func Differences(runs []lab.Run, series []lab.Series) []Difference {
	var ds []Difference
	ds = append(ds, describeByzantine(runs)...)
	ds = append(ds, describeOutages(runs)...)
	var alike []string
	occurred := func(v value) bool { return v.stat.Max > 0 }
	for _, w := range measuresToCompare {
		values, title := valuesOf(series, w.name)
		if len(values) < 2 || !slices.ContainsFunc(values, occurred) {
			continue
		}
		if almostEqual(values) && !slices.ContainsFunc(values, value.isUnfinished) {
			median := formatValue(values[0].stat.Median, values[0].stat.Unit)
			alike = append(alike, strings.ToLower(title)+" ("+median+")")
			continue
		}
		if reads, _ := valuesOf(series, "reads"); slices.ContainsFunc(reads, occurred) {
			// Messages that confirm reads count as well, so the reason does not apply.
			w.reasons = nil
		}
		ds = append(ds, Difference{Text: describeMeasure(w.measureWords, values)})
	}
	if len(alike) > 0 {
		ds = append(ds, Difference{
			Text: "The difference is at most 10%: " + joinWords(alike) + ".",
		})
	}
	ds = append(ds, describeOutcomes(runs)...)
	return append(ds, describeSyncs(runs)...)
}

// valuesOf returns the values of a measure and its title. It leaves out protocols in which nothing
// was measured.
func valuesOf(series []lab.Series, name string) (values []value, title string) {
	for _, s := range series {
		for _, st := range s.Stats {
			if st.Name == name && st.N > 0 && st.Median >= 0 {
				values = append(values, value{s.Protocol, st})
				title = st.Title
			}
		}
	}
	return values, title
}

// almostEqual reports whether the medians differ by at most a tenth.
func almostEqual(values []value) bool {
	least, most := values[0].stat.Median, values[0].stat.Median
	for _, v := range values {
		least, most = min(least, v.stat.Median), max(most, v.stat.Median)
	}
	return most-least <= 0.1*most
}

// describeMeasure returns the sentence about one measure.
func describeMeasure(w measureWords, values []value) string {
	var medians, tails []string
	seeds := values[0].stat.N
	for _, v := range values {
		medians = append(medians, formatMedian(v.stat)+" with "+ProtocolName(v.protocol))
		tails = append(tails, formatP99(v.stat))
		seeds = min(seeds, v.stat.N)
	}
	text := w.subject + ": " + joinWords(medians)
	if seeds > 1 {
		text += fmt.Sprintf(" (medians of %d seeds; 99th percentiles %s)", seeds, joinWords(tails))
	}
	text += compareValues(w, values) + "."
	least := sortedByMedian(values)[0]
	var reasons []string
	for _, v := range values {
		if reason := w.reasons[v.protocol]; reason != "" && v.stat.Median > 1.1*least.stat.Median {
			reasons = append(reasons, reason)
		}
	}
	if len(reasons) > 0 && (least.protocol == lab.ZAB || least.protocol == lab.Paxos) {
		text += " Why: " + strings.Join(reasons, "; ") + "."
	}
	return text
}

func sortedByMedian(values []value) []value {
	ordered := slices.Clone(values)
	slices.SortStableFunc(ordered, func(a, b value) int {
		return cmp.Compare(a.stat.Median, b.stat.Median)
	})
	return ordered
}

// compareValues compares the protocols with the greatest values with those with the smallest.
// Values within a tenth of the greatest or the smallest belong to the same group.
func compareValues(w measureWords, values []value) string {
	all := sortedByMedian(values)
	if all[0].stat.Median == 0 || slices.ContainsFunc(all, value.isUnfinished) {
		return ""
	}
	var least, most []string
	base, top := all[0].stat.Median, all[len(all)-1].stat.Median
	from := top
	for _, v := range all {
		switch {
		case v.stat.Median <= 1.1*base:
			least = append(least, ProtocolName(v.protocol))
		case v.stat.Median >= top/1.1:
			most = append(most, ProtocolName(v.protocol))
			from = min(from, v.stat.Median)
		}
	}
	times := formatNumber(top / base)
	if low := formatNumber(from / base); low != times {
		times = low + " to " + times
	}
	return fmt.Sprintf("; %s %s %s times what %s %s", joinWords(most), w.verb, times,
		joinWords(least), w.verb)
}

// describeByzantine says for each protocol whether it has tolerated the Byzantine servers in the
// diagram.
func describeByzantine(runs []lab.Run) []Difference {
	var ds []Difference
	for _, r := range runs {
		if r.Measures.ByzantineServers == 0 || len(r.Violations) > 0 {
			continue
		}
		text := "stays safe: the checks find no violation"
		i := slices.IndexFunc(r.Events, func(e lab.Event) bool { return e.Kind == lab.Violation })
		if i >= 0 {
			text = "is not safe: " + r.Events[i].Note
		}
		ds = append(ds, Difference{
			Drawn: true,
			Text: fmt.Sprintf("With %s among %d servers, %s %s.",
				formatCount(r.Measures.ByzantineServers, "Byzantine server", "Byzantine servers"),
				r.Servers, ProtocolName(r.Protocol), text),
		})
	}
	return ds
}

// describeOutages describes each time without a leader in the diagram.
func describeOutages(runs []lab.Run) []Difference {
	var ds []Difference
	for _, r := range runs {
		for _, o := range Outages(r) {
			var parts []string
			for _, p := range o.Phases {
				parts = append(parts,
					formatDuration(float64(p.To-p.From))+" of "+phaseName(p, r.Protocol))
			}
			ds = append(ds, Difference{
				Drawn: true,
				Text: fmt.Sprintf("%s has no leader that can commit for %s %s. From %s on: %s.",
					ProtocolName(r.Protocol), o.Length, o.Cause, formatDuration(float64(o.From)),
					joinWords(parts)),
				Show: windowWithMargin(o.From, o.To, r.Duration),
			})
		}
	}
	return ds
}

// phaseName returns the name of a phase for a sentence.
func phaseName(p Phase, protocol string) string {
	raft := usesRaftTerms(protocol)
	switch {
	case p.Kind == detect && raft:
		return "waiting for an election timeout"
	case p.Kind == detect && p.Name == waiting:
		return "waiting"
	case p.Kind == detect:
		return "detecting that the leader has failed"
	case p.Kind == establish && raft:
		return "committing the term's first entry"
	default:
		return p.Name
	}
}

// windowWithMargin returns a window with a margin of a tenth on both sides.
func windowWithMargin(from, to, duration lab.Micros) Window {
	margin := max((to-from)/10, 1*lab.Millisecond)
	return Window{From: max(0, from-margin), To: min(duration, to+margin)}
}

// describeOutcomes describes what happened to the writes that were in flight at the first crash or
// cut.
func describeOutcomes(runs []lab.Run) []Difference {
	var parts []string
	for _, r := range runs {
		inFlight := InFlight(r)
		if len(inFlight) == 0 {
			continue
		}
		fates := map[lab.Fate]int{}
		for _, c := range inFlight {
			fates[c.Fate]++
		}
		var outcomes []string
		for _, f := range []struct {
			fate lab.Fate
			verb string
		}{{lab.Committed, "kept"}, {lab.CutOff, "cut"}, {lab.Never, "never logged"}, {lab.Pending,
			"undecided at the end"}} {
			if n := fates[f.fate]; n > 0 {
				outcomes = append(outcomes, fmt.Sprintf("%d %s", n, f.verb))
			}
		}
		parts = append(parts, fmt.Sprintf("with %s %s, of which %s", ProtocolName(r.Protocol),
			formatCount(len(inFlight), "write", "writes"), joinWords(outcomes)))
	}
	if len(parts) == 0 {
		return nil
	}
	return []Difference{{
		Drawn: true,
		Text: "Writes in flight at the first crash or, without one, the first " +
			"partition: " + strings.Join(parts, "; ") + ".",
	}}
}

// InFlight returns the writes that had been sent but not answered at the first fault, and whose
// clients had not given up. The first fault is the first crash or, if there is none, the first cut
// of a link.
func InFlight(r lab.Run) []lab.Command {
	first := slices.IndexFunc(r.Events, func(e lab.Event) bool { return e.Kind == lab.Crash })
	if first < 0 {
		first = slices.IndexFunc(r.Events, func(e lab.Event) bool {
			return e.Kind == lab.Partition
		})
	}
	if first < 0 {
		return nil
	}
	at := r.Events[first].At
	var writes []lab.Command
	for _, c := range r.Commands {
		if c.Op == "write" && c.Sent <= at && (c.Done == 0 || c.Done > at) {
			writes = append(writes, c)
		}
	}
	return writes
}

// describeSyncs describes how learners were synchronised in the diagram.
func describeSyncs(runs []lab.Run) []Difference {
	var parts []string
	for _, r := range runs {
		m, ways := r.Measures, []string{}
		for _, w := range []struct {
			n    int
			what string
		}{{m.Diffs, "DIFF"}, {m.Truncs, "TRUNC"}, {m.Snaps, "snapshot"},
			{m.Probes, "rejected append"}} {
			if w.n > 0 {
				ways = append(ways, fmt.Sprintf("%d × %s", w.n, w.what))
			}
		}
		if len(ways) > 0 {
			parts = append(parts, ProtocolName(r.Protocol)+" "+joinWords(ways))
		}
	}
	if len(parts) == 0 {
		return nil
	}
	return []Difference{{
		Drawn: true,
		Text:  "Log synchronisation in the runs shown: " + strings.Join(parts, "; ") + ".",
	}}
}
