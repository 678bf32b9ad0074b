package delay

import (
	"slices"

	"zebu/internal/monitor/journal"
	"zebu/proto"
)

// Shares has a time for each cause.
type Shares [numCauses]proto.Millis

// During divides the time from one moment until a later one among the causes. Their sum is less if
// none has applied for a part of it.
func (t *Tracker) During(from, to proto.Millis) (shares Shares) {
	t.Running(to) // the caller may be the first to run after a pause
	t.mu.Lock()
	defer t.mu.Unlock()
	unexplained := []period{{from, max(from, to)}}
	for c := range numCauses {
		periods := t.periods[c]
		began := proto.Millis(t.beganAt[c].Load()) - 1
		if began >= 0 && to-began >= t.shortest(c) {
			periods = append(slices.Clip(periods), period{began, to})
		}
		before := length(unexplained)
		for _, p := range periods {
			if p.to > from {
				unexplained = subtract(unexplained, p)
			}
		}
		shares[c] = before - length(unexplained)
	}
	return shares
}

func subtract(list []period, p period) (rest []period) {
	for _, q := range list {
		if end := min(q.to, p.from); q.from < end {
			rest = append(rest, period{q.from, end})
		}
		if start := max(q.from, p.to); start < q.to {
			rest = append(rest, period{start, q.to})
		}
	}
	return rest
}

func length(list []period) (sum proto.Millis) {
	for _, p := range list {
		sum += p.to - p.from
	}
	return sum
}

// Explain adds the stages of a part of a request's time to those of its other parts. Only the given
// causes can have delayed that part. What they do not explain belongs to the stage rest.
func (t *Tracker) Explain(
	all []journal.Stage, from, to proto.Millis, rest journal.Stage, causes ...Cause,
) []journal.Stage {
	add := func(s journal.Stage, took proto.Millis) {
		i := slices.IndexFunc(all, func(o journal.Stage) bool { return o.Name == s.Name })
		if i < 0 {
			i, all = len(all), append(all, s)
		}
		all[i].Millis += took
	}
	shares, left := t.During(from, to), max(0, to-from)
	for _, c := range causes {
		s := stages[c]
		if c == Commit {
			s = t.CommitStage(from)
		}
		add(s, shares[c])
		left -= shares[c]
	}
	add(rest, left)
	return all
}

// OwnFault returns a remark if this server itself may have missed what another side has sent in a
// time, and otherwise "".
func (t *Tracker) OwnFault(from, to proto.Millis) string {
	shares := t.During(from, to)
	for _, fault := range []struct {
		cause Cause
		text  string
	}{
		{Paused, "this server's own process was paused for about "},
		{Election, "this server had no leader for "},
		{Busy, "this server itself was stalled for "},
	} {
		if took := shares[fault.cause]; took > (to-from)/4 && took > 0 {
			return "; " + fault.text + journal.Span(took) + " of that time"
		}
	}
	return ""
}
