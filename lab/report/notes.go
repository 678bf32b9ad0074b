package report

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"zebu/lab"
)

// UndetectedNote says in which series of a scenario a fault had no time to show its effects. It
// returns "" if there is none.
func UndetectedNote(series []lab.Series) string {
	var counts, steps []string
	for _, s := range series {
		if s.Undetected > 0 {
			counts = append(counts,
				fmt.Sprintf("%s in %d of %d runs", s.Protocol, s.Undetected, s.Seeds))
		}
		for _, step := range s.UndetectedSteps {
			step = `"` + step + `"`
			if !slices.Contains(steps, step) {
				steps = append(steps, step)
			}
		}
	}
	if counts == nil {
		return ""
	}
	return "Undetected fault: " + strings.Join(counts, ", ") + ".\nThe fault " +
		strings.Join(steps, " or ") + ", or the run, ended before any server detected it. " +
		"A longer one may give another result"
}

// SystemNotes returns a line for each reconfiguration that a system has refused, one for what
// the scenario uses that cannot be compared with real servers, and one if it heals a cut.
func SystemNotes(series []lab.Series) (notes []string) {
	var uncompared []string
	for _, s := range series {
		for _, refusal := range slices.Sorted(maps.Keys(s.Refused)) {
			notes = append(notes, fmt.Sprintf("%s refused %s in %d of %d runs", s.Protocol, refusal,
				s.Refused[refusal], s.Seeds))
		}
		uncompared = append(uncompared, s.Uncompared...)
	}
	slices.Sort(uncompared)
	if len(uncompared) > 0 {
		notes = append(notes,
			"Not compared with real servers: "+strings.Join(slices.Compact(uncompared), ", "))
	}
	if slices.ContainsFunc(series, func(s lab.Series) bool { return s.Healed }) {
		notes = append(notes, "After a cut, real TCP connections resume later than the lab's, "+
			"so more writes can fail")
	}
	return notes
}

// Notes returns all notes on the series of a scenario.
func Notes(series []lab.Series) (notes []string) {
	if note := UndetectedNote(series); note != "" {
		notes = append(notes, note)
	}
	return append(notes, SystemNotes(series)...)
}

// diagramMeasures are the measures that a reader takes from a diagram.
var diagramMeasures = []string{
	"timeToLeader", "unavailable", "elections", "leaders", "staleReads", "ackLatency.p50",
}

// diagramNotes says how a run's servers are numbered, and whether it is untypical of its series:
// one of its measures is off the median by more than a factor of 1.5.
func diagramNotes(r lab.Run, series []lab.Series) (notes []string) {
	if !slices.IsSorted(r.IDs) && family(r.Protocol) == lab.ZAB {
		notes = append(notes, fmt.Sprintf("in the diagram, the servers from S1 on have the ids "+
			"%v, which break ties", r.IDs))
	}
	drawn := []lab.Series{lab.Aggregate([]lab.Run{r})}
	for _, name := range diagramMeasures {
		own, title := valuesOf(drawn, name)
		all, _ := valuesOf(series, name)
		at := slices.IndexFunc(all, func(v value) bool { return v.protocol == r.Protocol })
		if len(own) == 0 || at < 0 {
			continue
		}
		got, usual := own[0].stat.Median, all[at].stat
		if max(got, usual.Median) > 1.5*min(got, usual.Median) {
			return append(notes, fmt.Sprintf("the diagram shows an untypical run. Its %q is %s, "+
				"but the median is %s. Try another --seed", title, formatValue(got, usual.Unit),
				formatValue(usual.Median, usual.Unit)))
		}
	}
	return notes
}
