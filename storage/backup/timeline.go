package backup

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"zebu/proto"
)

// clockSkew is by how much the clocks of servers may differ without being wrong.
const clockSkew = time.Second

// Timeline finds the state at a time.
//
// A transaction has the time of the leader's clock, which can step in both directions. So the times
// can pass the target more than once, and nothing shows which of these states is meant.
type Timeline struct {
	Target time.Time

	last       stamp
	candidates []stamp    // the states after which the time passes the target
	steps      []interval // the time goes back in them
	// snapshotPassed says that the last state is a snapshot, and has added the last candidate.
	snapshotPassed bool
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
	if l.snapshotPassed && !at.After(l.Target) && next.length() >= -clockSkew {
		l.candidates = l.candidates[:len(l.candidates)-1]
	}
	l.snapshotPassed = false
	if l.lastIsIncluded() && at.After(l.Target) {
		l.candidates = append(l.candidates, l.last)
	}
	if next.length() < -clockSkew {
		l.steps = append(l.steps, next)
	}
	l.last = next.to
}

// addSnapshot adds the state of a backup's snapshot. Its time is from a member that can lag and has
// its own clock. So within clockSkew, the states before and after it overrule that time.
func (l *Timeline) addSnapshot(z proto.Zxid, at time.Time) {
	if behind := l.last.time.Sub(at); behind > 0 && behind <= clockSkew {
		at = l.last.time
	}
	passes := l.lastIsIncluded() && at.After(l.Target)
	l.Add(z, at)
	l.snapshotPassed = passes
}

func (l *Timeline) lastIsIncluded() bool {
	return !l.last.time.IsZero() && !l.last.time.After(l.Target)
}

// ErrNoState is the result of [Timeline.Find] if all states are later than the target.
var ErrNoState = errors.New("all states are later")

// Find returns the state at the target, or an error unless exactly one matches. If a step of the
// clock makes even that one uncertain, warning says so.
func (l *Timeline) Find() (z proto.Zxid, warning string, err error) {
	all := slices.Clone(l.candidates)
	if l.lastIsIncluded() {
		all = append(all, l.last)
	}
	switch {
	case len(all) == 0:
		return 0, "", ErrNoState
	case len(all) > 1:
		return 0, "", l.ambiguous(all)
	// Nothing shows for how long the clock was ahead before a step, or behind after it.
	case len(l.steps) > 0:
		warning = l.LastStep()
	case all[0].zxid != l.last.zxid && time.Until(l.last.time) > clockSkew:
		warning = "the log ends at " + FormatTime(l.last.time) + ", ahead of this host's clock"
	default:
		return all[0].zxid, "", nil
	}
	return all[0].zxid, warning + ", so this may not be the state of " + FormatTime(l.Target) +
		". " + selectByZxid, nil
}

const selectByZxid = "Check with 'zebu history', and select with --zxid"

// ambiguous returns the error for several states that match the target.
func (l *Timeline) ambiguous(all []stamp) error {
	const limit = 10
	var states []string
	for _, s := range all[:min(len(all), limit)] {
		states = append(states, fmt.Sprintf("zxid %v of %s", s.zxid, FormatTime(s.time)))
	}
	if len(all) > limit {
		states = append(states, fmt.Sprintf("and %d more", len(all)-limit))
	}
	return fmt.Errorf("the clock went back, so several states match %s: %s. %s",
		FormatTime(l.Target), strings.Join(states, ", "), selectByZxid)
}

// LastStep describes the last time that the clock went back. It returns "" if it never did.
func (l *Timeline) LastStep() string {
	if len(l.steps) == 0 {
		return ""
	}
	return l.steps[len(l.steps)-1].describeStep()
}
