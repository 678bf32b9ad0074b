package journal

import (
	"cmp"
	"slices"
	"strings"

	"zebu/proto"
)

// Stage is a part of the time that a request has taken.
type Stage struct {
	Name   string // one word for programs, such as "election"
	Text   string // what the request did meanwhile, such as "waiting for a leader"
	Millis proto.Millis
}

// Slow describes a slow request. what is the request and its client. failure is "" if the request
// has succeeded.
func Slow(what, failure string, stages []Stage) Event {
	in := Event{Facts: map[string]string{}}
	for _, s := range stages {
		in.Millis += s.Millis
	}
	slices.SortStableFunc(stages, func(a, b Stage) int { return cmp.Compare(b.Millis, a.Millis) })
	var parts []string
	for i, s := range stages {
		if i == 0 {
			in.Facts["stage"] = s.Name
		}
		if i == 0 || s.Millis > in.Millis/10 {
			parts = append(parts, Span(s.Millis)+" "+s.Text)
		}
	}
	in.Text = "slow request: " + what + " took " + Span(in.Millis)
	if failure != "" {
		in.Text += " and failed (" + failure + ")"
	}
	in.Text += ": " + strings.Join(parts, "; ")
	return in
}
