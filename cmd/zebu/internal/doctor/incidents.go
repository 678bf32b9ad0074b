package doctor

import (
	"context"
	"slices"
	"sync"
	"time"

	"zebu/cmd/zebu/internal/timeline"
	"zebu/internal/monitor/journal"
)

// recentEvent is how far back events are findings.
const recentEvent = 24 * time.Hour

// eventRules says which kinds of events are findings. They are in the past, so only a slow
// or bad disk, which stays so, is more than a note.
var eventRules = map[journal.Kind]rule{
	journal.Election:       elections,
	journal.SessionExpired: expiredSessions,
	journal.SlowDisk:       slowFsync,
	journal.Start:          crashes,
	journal.Stop:           crashes,
	journal.Damage: {Warning, "damage", "Check this disk, and replace it if corruption recurs. " +
		"'zebu events --kind damage' shows what was repaired."},
	journal.Stall: {Note, "stalls", "Give the server enough CPU time and memory, disable swap, " +
		"and check its disks. 'zebu events' shows what followed."},
	journal.SlowRequest: {Note, "slow requests", "Each line shows where the time was spent. " +
		"'zebu events' shows what happened on the other members meanwhile."},
	journal.Limit: {Note, "limits",
		"Fix these clients, or raise the limits. 'zebu top' shows their traffic."},
}

var crashes = rule{Note, "crashes",
	"Check the end of that run's log, and check the system log for the OOM killer."}

// collectEvents reads the recent events of the members that record any.
func (state *State) collectEvents(ctx context.Context) {
	q := journal.Query{Since: time.Now().Add(-recentEvent)}
	sources := timeline.Members(state.Target, state.Members)
	lastStart := journal.Query{Kinds: []journal.Kind{journal.Start}, Limit: 1}
	var group sync.WaitGroup
	group.Go(func() { state.timeline = *timeline.Collect(ctx, sources, q) })
	group.Go(func() { state.starts = timeline.Collect(ctx, sources, lastStart).Entries })
	group.Wait()
}

var eventsUnseen = rule{Note, "skipped", "Recent events may be missing from this report. For the " +
	"required permissions, see docs/reference/adminserver.md."}

// checkTimelineGaps reports the events that could not be read. Apache ZooKeeper has none to miss.
func (all *findings) checkTimelineGaps(state *State) {
	t := &state.timeline
	if len(t.Asked) == 0 && !slices.ContainsFunc(state.Servers, (*Server).isZebu) {
		return
	}
	for _, text := range t.Gaps() {
		all.add(eventsUnseen, "%s", text)
	}
}

// checkEvents reports the latest events first.
func (all *findings) checkEvents(entries []journal.Entry) {
	for _, e := range slices.Backward(entries) {
		r, isFinding := eventRules[e.Kind]
		// The beginning of service repeats why the role before has ended.
		isRoleEnd := e.Kind == journal.Election && e.Facts["epoch"] == ""
		if !isFinding || !e.IsProblem() || isRoleEnd {
			continue
		}
		when := e.Time.UTC().Format(time.RFC3339)
		if e.Server == 0 {
			all.add(r, "%s: %s", when, e.Text)
		} else {
			all.add(r, "%s, server %s: %s", when, journal.ServerName(e.Server), e.Text)
		}
	}
}
