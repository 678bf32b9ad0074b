package lab

import (
	"fmt"
	"slices"
	"strings"
)

// measure is a value that a series aggregates. A negative value means that nothing was measured.
type measure struct {
	name, title, unit string
	value             func(m *Measures) float64
}

// allMeasures has all measures in the order of tables.
var allMeasures = []measure{
	{"byzantineViolations", "violations by Byzantine servers", "1", func(m *Measures) float64 {
		if m.ByzantineServers == 0 {
			return -1
		}
		return float64(m.ByzantineViolations)
	}},
	{"timeToLeader", "time to a leader", "us", func(m *Measures) float64 {
		return float64(m.TimeToLeader)
	}},
	{"unavailable", "longest wait for a write", "us", func(m *Measures) float64 {
		return float64(m.Unavailable)
	}},
	{"elections", "elections", "1", func(m *Measures) float64 { return float64(m.Elections) }},
	{"leaders", "leaders", "1", func(m *Measures) float64 { return float64(m.Leaders) }},
	{"electionsPerFault", "elections per fault", "1", func(m *Measures) float64 {
		return m.ElectionsPerFault
	}},
	{"commitLatency.p50", "commit latency, median", "us", func(m *Measures) float64 {
		return float64(m.CommitLatency.P50)
	}},
	{"commitLatency.p99", "commit latency, p99", "us", func(m *Measures) float64 {
		return float64(m.CommitLatency.P99)
	}},
	{"roundTrips", "round trips per commit", "1", func(m *Measures) float64 {
		return m.RoundTrips
	}},
	{"ackLatency.p50", "write latency, median", "us", func(m *Measures) float64 {
		return float64(m.AckLatency.P50)
	}},
	{"ackLatency.p99", "write latency, p99", "us", func(m *Measures) float64 {
		return float64(m.AckLatency.P99)
	}},
	{"readLatency.p50", "read latency, median", "us", func(m *Measures) float64 {
		return float64(m.ReadLatency.P50)
	}},
	{"readLatency.p99", "read latency, p99", "us", func(m *Measures) float64 {
		return float64(m.ReadLatency.P99)
	}},
	{"messagesPerCommit", "messages per commit", "1", func(m *Measures) float64 {
		return m.MessagesPerCommit
	}},
	{"bytesPerCommit", "bytes per commit", "bytes", func(m *Measures) float64 {
		return m.BytesPerCommit
	}},
	{"fsyncsPerCommit", "fsyncs per commit", "1", func(m *Measures) float64 {
		return m.FsyncsPerCommit
	}},
	{"missedLeader", "steps that found no leader", "1", func(m *Measures) float64 {
		return float64(m.MissedLeader)
	}},
	{"throughput", "throughput", "1/s", func(m *Measures) float64 { return m.Throughput }},
	{"acked", "writes answered", "1", func(m *Measures) float64 { return float64(m.Acked) }},
	{"failed", "writes given up", "1", func(m *Measures) float64 { return float64(m.Failed) }},
	{"unanswered", "writes unanswered at the end", "1", func(m *Measures) float64 {
		return float64(m.Unanswered)
	}},
	{"reads", "reads", "1", func(m *Measures) float64 { return float64(m.Reads) }},
	{"readsFailed", "reads given up", "1", func(m *Measures) float64 {
		return float64(m.ReadsFailed)
	}},
	{"readsUnanswered", "reads unanswered at the end", "1", func(m *Measures) float64 {
		return float64(m.ReadsUnanswered)
	}},
	{"staleReads", "stale reads", "1", func(m *Measures) float64 { return float64(m.StaleReads) }},
	{"cut", "entries cut", "1", func(m *Measures) float64 { return float64(m.Cut) }},
	{"diffs", "learners brought up by DIFF", "1", func(m *Measures) float64 {
		return float64(m.Diffs)
	}},
	{"truncs", "by TRUNC", "1", func(m *Measures) float64 { return float64(m.Truncs) }},
	{"snaps", "by a snapshot", "1", func(m *Measures) float64 { return float64(m.Snaps) }},
	{"probes", "appends rejected in search of the common prefix", "1", func(m *Measures) float64 {
		return float64(m.Probes)
	}},
}

// Aggregate aggregates runs of the same scenario and protocol with successive seeds. It leaves out
// measures that no run has.
func Aggregate(runs []Run) Series {
	first := &runs[0]
	s := Series{
		Scenario: first.Scenario,
		Title:    first.Title,
		Protocol: first.Protocol,
		Setup:    first.Setup,
		Servers:  first.Servers,
		Seed:     first.Seed,
		Seeds:    len(runs),

		Uncompared: first.uncompared,
	}
	for i := range runs {
		for _, refusal := range slices.Compact(slices.Sorted(slices.Values(runs[i].refusals))) {
			if s.Refused == nil {
				s.Refused = map[string]int{}
			}
			s.Refused[refusal]++
		}
		s.Healed = s.Healed || runs[i].healed
		s.Undetected += min(1, runs[i].Measures.Undetected)
		for line := range strings.Lines(runs[i].Measures.undetectedSteps) {
			if step := strings.TrimSpace(line); !slices.Contains(s.UndetectedSteps, step) {
				s.UndetectedSteps = append(s.UndetectedSteps, step)
			}
		}
		if vs := runs[i].Violations; len(vs) > 0 {
			if s.Violations == 0 {
				s.Violated = fmt.Sprintf("seed %d, %s", runs[i].Seed, vs[0])
			}
			s.Violations += len(vs)
		}
	}
	for _, m := range allMeasures {
		var values sample[float64]
		for i := range runs {
			switch v := m.value(&runs[i].Measures); {
			case runs[i].Measures.isUnfinished(m.name):
				values.bounds = append(values.bounds, v)
			case v >= 0:
				values.exact = append(values.exact, v)
			}
		}
		vs, from := values.sorted()
		if len(vs) == 0 {
			continue
		}
		n := len(vs)
		s.Stats = append(s.Stats, Stat{
			Name:   m.name,
			Title:  m.title,
			Unit:   m.unit,
			N:      n,
			Median: vs[rank(n, 50)],
			P99:    vs[rank(n, 99)],
			Min:    vs[0],
			Max:    vs[n-1],

			Unfinished:    len(values.bounds),
			MedianAtLeast: isLowerBound(50, from),
			P99AtLeast:    isLowerBound(99, from),
		})
	}
	return s
}

// MeasureNames returns the names of all measures in the order of tables.
func MeasureNames() []string {
	var names []string
	for i := range allMeasures {
		names = append(names, allMeasures[i].name)
	}
	return names
}
