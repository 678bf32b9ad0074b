package report

import (
	"cmp"
	"math"
	"slices"

	"zebu/lab"
)

// maxEvents is the approximate largest number of events of a run in the page. With twenty
// scenarios, the page then has about a megabyte.
const maxEvents = 2900

// routine has the kinds of events that may be left out when nothing else happens at the same time.
var routine = map[lab.Kind]bool{
	lab.Send:       true,
	lab.Recv:       true,
	lab.Lost:       true,
	lab.Fsync:      true,
	lab.Propose:    true,
	lab.Commit:     true,
	lab.Apply:      true,
	lab.ClientSend: true,
	lab.ClientAck:  true,
	lab.ClientRead: true,
}

// isRoutine reports whether an event may be left out. This includes repeated synchronisations of
// the same learner.
func isRoutine(events []lab.Event, i int) bool {
	e := events[i]
	if e.Kind == lab.Sync {
		for j := i - 1; j >= 0 && e.At-events[j].At < 20*lab.Millisecond; j-- {
			o := events[j]
			if o.Kind == lab.Sync && o.Server == e.Server && o.Peer == e.Peer && o.Name == e.Name {
				return true
			}
		}
	}
	return routine[e.Kind]
}

// reduce removes routine events from a run with more than limit events. It returns the parts of the
// run where it has removed some. It keeps those in outages. Near events that
// are not routine, it keeps as many as the limit permits.
func reduce(r lab.Run, outages []Outage, limit int) (lab.Run, []Window) {
	var gaps []Window
	if r.SkipFrom < r.SkipUntil {
		gaps = append(gaps, Window{r.SkipFrom, r.SkipUntil})
	}
	if r.CutFrom > 0 {
		gaps = append(gaps, Window{r.CutFrom, r.Duration})
	}
	if gaps != nil {
		r.Events = dropIncompleteMessages(r)
	}
	if len(r.Events) <= limit {
		return r, gaps
	}
	kept := windowsToKeep(r, outages, limit)
	inside := func(t lab.Micros) bool {
		i, found := slices.BinarySearchFunc(kept, t, func(w Window, t lab.Micros) int {
			return cmp.Compare(w.From, t)
		})
		return found || (i > 0 && t <= kept[i-1].To)
	}
	r.Events = reduceEvents(r.Events, inside)
	r.Commands = slices.DeleteFunc(slices.Clone(r.Commands), func(c lab.Command) bool {
		usual := c.OK && c.Stale == 0 && c.Tries <= 1
		return usual && !inside(c.Sent) && !inside(c.Done)
	})
	from := lab.Micros(0)
	for _, w := range append(kept, Window{r.Duration, r.Duration}) {
		if w.From > from {
			gaps = append(gaps, Window{from, w.From})
		}
		from = w.To
	}
	return r, mergeWindows(gaps)
}

// mergeWindows sorts windows and joins those that overlap.
func mergeWindows(ws []Window) []Window {
	slices.SortFunc(ws, func(a, b Window) int { return cmp.Compare(a.From, b.From) })
	return addMargins(ws, 0, math.MaxInt64)
}

// dropIncompleteMessages removes the messages whose sending or arrival was not recorded, because it
// happened between SkipFrom and SkipUntil, or after CutFrom.
func dropIncompleteMessages(r lab.Run) []lab.Event {
	ends := map[int64]int{}
	for _, e := range r.Events {
		if isMessage(e) {
			ends[e.Msg]++
		}
	}
	return slices.DeleteFunc(slices.Clone(r.Events), func(e lab.Event) bool {
		sentBeforeSkip := e.Kind == lab.Send && e.At < max(r.SkipFrom, r.CutFrom)
		return ends[e.Msg] == 1 && (sentBeforeSkip || e.Kind == lab.Recv || e.Kind == lab.Lost)
	})
}

// isMessage reports whether e is the sending, the arrival or the loss of a message.
func isMessage(e lab.Event) bool {
	return e.Kind == lab.Send || e.Kind == lab.Recv || e.Kind == lab.Lost
}

// windowsToKeep returns the parts of a run to keep. They include everything that is not routine,
// with the greatest margin for which the number of events stays within the limit.
func windowsToKeep(r lab.Run, outages []Outage, limit int) []Window {
	moments := []Window{{}}
	for i, e := range r.Events {
		if !isRoutine(r.Events, i) {
			moments = append(moments, Window{e.At, e.At})
		}
	}
	for _, o := range outages {
		if !o.Unfinished { // that can be most of the run
			moments = append(moments, o.Window)
		}
	}
	slices.SortStableFunc(moments, func(a, b Window) int { return cmp.Compare(a.From, b.From) })
	best := addMargins(moments, 200*lab.Microsecond, r.Duration)
	for margin := lab.Millisecond / 2; margin < r.Duration; margin = margin * 5 / 4 {
		ws := addMargins(moments, margin, r.Duration)
		n := 0
		for _, w := range ws {
			from, _ := slices.BinarySearchFunc(r.Events, w.From, compareTime)
			to, _ := slices.BinarySearchFunc(r.Events, w.To+1, compareTime)
			n += to - from
		}
		if n > limit {
			break
		}
		best = ws
	}
	return best
}

func compareTime(e lab.Event, t lab.Micros) int { return cmp.Compare(e.At, t) }

// addMargins returns the moments with a margin, and joins those that touch. The margin before a
// moment is smaller, because the events after it matter more.
func addMargins(moments []Window, margin, end lab.Micros) []Window {
	var ws []Window
	for _, m := range moments {
		w := Window{max(0, m.From-margin/3), min(end, m.To+margin)}
		if n := len(ws); n > 0 && w.From <= ws[n-1].To {
			ws[n-1].To = max(ws[n-1].To, w.To)
		} else {
			ws = append(ws, w)
		}
	}
	return ws
}

// reduceEvents keeps these events: those that are not routine, those in the parts to keep, and
// messages with one end there. It also keeps each server's last write, commit and apply before such
// a part, so that the diagram can show the server's state.
func reduceEvents(events []lab.Event, inside func(lab.Micros) bool) []lab.Event {
	messages := map[int64]bool{}
	for _, e := range events {
		if (e.Kind == lab.Send || e.Kind == lab.Recv || e.Kind == lab.Lost) && inside(e.At) {
			messages[e.Msg] = true
		}
	}
	type of struct {
		kind   lab.Kind
		server int
	}
	newest := map[of]int{}
	keep := make([]bool, len(events))
	for i, e := range events {
		switch {
		case !isRoutine(events, i), isMessage(e) && messages[e.Msg]:
			keep[i] = true
		case inside(e.At):
			keep[i] = true
			for _, j := range newest {
				keep[j] = true
			}
			clear(newest)
		case (e.Kind == lab.Fsync || e.Kind == lab.Commit || e.Kind == lab.Apply) && e.Index >= 0:
			newest[of{e.Kind, e.Server}] = i
		}
	}
	var rest []lab.Event
	for i, e := range events {
		if keep[i] {
			rest = append(rest, e)
		}
	}
	return rest
}
