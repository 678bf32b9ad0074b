package report

import (
	"fmt"
	"strings"

	"zebu/lab"
)

// Outage is a [lab.Outage] as pages show it.
type Outage struct {
	Window
	Length     string `json:"length"`
	Unfinished bool   `json:"unfinished"`
	// Cause completes "no leader …", as in "after crash S5 at 600 ms".
	Cause string `json:"cause"`
	// Step is the same for the outages that one step causes in different protocols, although its
	// server and its time can differ.
	Step   string  `json:"step"`
	Phases []Phase `json:"phases"`
}

// Outages returns the outages of a run.
func Outages(r lab.Run) []Outage {
	all := []Outage{}
	for _, o := range r.Outages {
		if o.To == o.From {
			continue
		}
		step, cause := causeOf(o)
		all = append(all, Outage{
			Window:     Window{o.From, o.To},
			Length:     atLeast[o.Unfinished] + FormatMeasure("us", float64(o.To-o.From)),
			Unfinished: o.Unfinished,
			Cause:      cause,
			Step:       step,
			Phases:     phasesOf(r, o),
		})
	}
	return all
}

func causeOf(o lab.Outage) (step, cause string) {
	if o.AfterQuorum {
		cause = ", once a quorum runs"
	}
	if len(o.Faults) == 0 {
		if o.AfterQuorum || o.From == 0 {
			return "", "after startup" + cause
		}
		return "", "without a fault"
	}
	var texts []string
	for _, m := range Steps(o.Faults) {
		texts = append(texts, m.Text)
	}
	if len(texts) > 3 {
		texts = append(texts[:2], formatCount(len(texts)-2, "more step", "more steps"))
	}
	at := formatDuration(float64(o.Faults[0].At))
	step, _, _ = strings.Cut(o.Faults[0].Text, ": ")
	if !stepTime.MatchString(step) { // an action of the user
		step = fmt.Sprint(o.Faults[0].At)
	}
	return step, "after " + joinWords(texts) + " at " + at + cause
}
