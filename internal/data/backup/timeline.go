package backup

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"zebu/proto"
)

// clockSkew is by how much the clocks of servers may differ without being wrong.
const clockSkew = time.Second

// Timeline finds the state at a time.
//
// A transaction has the time of the leader's clock, which can step in both directions. So the times
// can pass the target more than once. The timeline then chooses the place where they advance least,
// because a jump over the target is more likely a step of the clock.
type Timeline struct {
	Target time.Time

	last       stamp
	candidates []interval // they contain the target
	steps      []interval // the time goes back in them
}

// stamp is a state and its time.
type stamp struct {
	zxid proto.Zxid
	time time.Time
}

// interval is a state and the next one.
type interval struct{ from, to stamp }

func (i interval) length() time.Duration { return i.to.time.Sub(i.from.time) }

func (i interval) describeStep() string {
	return fmt.Sprintf("the clock went back from %s to %s at zxid %v",
		FormatTime(i.from.time), FormatTime(i.to.time), i.to.zxid)
}

// Add adds the next state.
func (l *Timeline) Add(z proto.Zxid, at time.Time) {
	next := interval{l.last, stamp{z, at}}
	if l.lastIsIncluded() && at.After(l.Target) {
		l.candidates = append(l.candidates, next)
	}
	if next.length() < -clockSkew {
		l.steps = append(l.steps, next)
	}
	l.last = next.to
}

func (l *Timeline) lastIsIncluded() bool {
	return !l.last.time.IsZero() && !l.last.time.After(l.Target)
}

// Find returns the state at the target, or false if all states are later. If a step of the clock
// makes the result uncertain, warning says so.
func (l *Timeline) Find() (z proto.Zxid, warning string, found bool) {
	all := slices.Clone(l.candidates)
	if l.lastIsIncluded() {
		all = append(all, interval{l.last, stamp{time: l.Target}})
	}
	if len(all) == 0 {
		return 0, "", false
	}
	slices.SortStableFunc(all, func(a, b interval) int { return cmp.Compare(a.length(), b.length()) })
	best := all[0]
	switch {
	// Nothing shows for how long the clock was ahead before a step, or behind after it.
	case len(l.steps) > 0:
		warning = l.LastStep()
	case len(all) > 1:
		warning = "the clock went back"
	case best.from.zxid != l.last.zxid && time.Until(l.last.time) > clockSkew:
		warning = "the log ends at " + FormatTime(l.last.time) + ", ahead of this host's clock"
	default:
		return best.from.zxid, "", true
	}
	warning += ", so this may not be the state of " + FormatTime(l.Target)
	if len(all) > 1 {
		warning += fmt.Sprintf("; zxid %v fits that time too", all[1].from.zxid)
	}
	return best.from.zxid, warning + ". Check with 'zebu history', and select with --zxid", true
}

// LastStep describes the last time that the clock went back. It returns "" if it never did.
func (l *Timeline) LastStep() string {
	if len(l.steps) == 0 {
		return ""
	}
	return l.steps[len(l.steps)-1].describeStep()
}
