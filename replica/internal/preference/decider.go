package preference

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"zebu/proto"
	"zebu/quorum"
	"zebu/replica/internal/learners"
)

// Durations in milliseconds.
const (
	// PollInterval is how often a leader sends a [Poll], and calls [Decider.Decide].
	PollInterval proto.Millis = 1000
	// maxPollGap is how long a voter may leave polls unanswered and still count as continuously in
	// sync.
	maxPollGap proto.Millis = 5000
	// fastWriteTime limits a successor's write time: its disk is too slow if a write takes longer
	// than both this limit and twice the leader's write time.
	fastWriteTime proto.Millis = 300
	// maxLearnerWriteTime blocks a transfer while a learner's write time exceeds both this limit
	// and twice the leader's. A faster learner joins a new leader in about a second. Its clients
	// stay connected, because session leases last a second even at the default minSessionTimeout.
	maxLearnerWriteTime proto.Millis = 600
)

// Decider decides for one leader whether to transfer the leadership to a voter with a higher
// priority.
type Decider struct {
	Table      *Table
	Self       proto.ServerID
	SettleTime proto.Millis // how long a voter must be in sync before it may take over

	// Summary lists the priorities, and why a preferred server does not lead. It appears in the
	// output of srvr, which scripts search for the word "leader", so it must not contain that word.
	Summary  string
	PolledAt proto.Millis // when the last poll was sent
	learners map[proto.ServerID]learner
}

// learner is the leader's record of one learner, with its last report.
type learner struct {
	Report
	link        *learners.Link // the link on which the report arrived
	inSyncSince proto.Millis   // since when it has been in sync and willing to lead
}

// Facts are the leader's inputs to [Decider.Decide].
type Facts struct {
	Now      proto.Millis
	Config   *quorum.Config
	Links    *learners.Links
	DiskTime proto.Millis // how long the leader's next write may take
	Obstacle string       // why an election would disconnect some server's clients, or ""
}

// HandleReport records a learner's report. The learner's time in sync restarts if it has
// reconnected, was avoiding the leadership, or has not answered for maxPollGap.
func (d *Decider) HandleReport(from *learners.Link, r Report, now proto.Millis) {
	d.Table.SetPriority(from.ID, r.Priority)
	d.Table.MergeTimes(r.Table, now)
	r.PollAt = cmp.Or(r.PollAt, now)
	last := d.learners[from.ID]
	if last.link != from || last.AvoidsLeading || now-last.PollAt > maxPollGap {
		last.inSyncSince = now
	}
	if d.learners == nil {
		d.learners = map[proto.ServerID]learner{}
	}
	d.learners[from.ID] = learner{r, from, last.inSyncSince}
}

// Poll returns the next poll for the learners, and records its time.
func (d *Decider) Poll(now proto.Millis) Poll {
	d.PolledAt = now
	return Poll{d.Table.Relative(now), now, d.Summary}
}

// Decide returns the voter to hand over to now, or [proto.NoServer]. It updates the summary.
func (d *Decider) Decide(f Facts) (successor proto.ServerID) {
	priorities := d.Table.Priorities
	isRemoved := func(id proto.ServerID, _ int) bool { return f.Config.Member(id) == nil }
	maps.DeleteFunc(priorities, isRemoved)
	ranked := slices.SortedFunc(maps.Keys(priorities), func(a, b proto.ServerID) int {
		return cmp.Or(priorities[b]-priorities[a], cmp.Compare(a, b))
	})
	var all, reasons []string
	successor, isDecided := proto.NoServer, false
	for _, id := range ranked {
		all = append(all, fmt.Sprintf("server %d has %d", id, priorities[id]))
		if priorities[id] <= priorities[d.Self] || isDecided {
			continue
		}
		why, wait := d.reasonToWait(id, f)
		if why == "" {
			successor, why = id, "it is about to take over"
		}
		reasons = append(reasons, fmt.Sprintf("; server %d does not lead: %s", id, why))
		// Wait for a preferred voter that is almost ready. Voters that joined together become ready
		// moments apart, which must not cause two transfers.
		isDecided = wait <= d.SettleTime/6
	}
	d.Summary = strings.Join(all, ", ") + strings.Join(reasons, "")
	return successor
}

// reasonToWait returns why a server cannot take over now, and for at least how long. why is "" if
// it can.
func (d *Decider) reasonToWait(id proto.ServerID, f Facts) (why string, wait proto.Millis) {
	if obstacle := d.findObstacle(id, f); obstacle != "" {
		return obstacle, d.SettleTime
	}
	needed := d.SettleTime << d.penaltyCount(id, f.Now)
	wait = d.learners[id].inSyncSince + needed - f.Now
	if wait > 0 {
		why = fmt.Sprintf("it must first be in sync for %d s", needed/1000)
		if needed > d.SettleTime {
			why += ", because the role was recently transferred to it"
		}
		return why, wait
	}
	for _, other := range f.Links.IDs() {
		switch l := d.learners[other]; {
		case l.link != f.Links.Of(other):
		case l.DiskTime > max(maxLearnerWriteTime, 2*f.DiskTime):
			return fmt.Sprintf("server %d has a slow disk, and might close its clients' "+
				"connections", other), 0
		case l.PollAt < d.PolledAt:
			return fmt.Sprintf("server %d lags, and might close its clients' connections", other), 0
		}
	}
	return "", 0
}

// findObstacle returns a reason why a server cannot take over, other than its time in sync, or "".
func (d *Decider) findObstacle(id proto.ServerID, f Facts) string {
	l := d.learners[id]
	unheard := slices.IndexFunc(l.Silent, f.Links.Has)
	switch {
	case !f.Config.Voters().Has(id) || f.Config.Verifier().Weight(id) == 0:
		return "it is not a voter"
	case max(f.Now, d.Table.PauseCancelEnd) < d.Table.PauseEnd:
		return "an operator transferred the role within the last hour"
	case l.link != f.Links.Of(id) || f.Now-l.PollAt > maxPollGap:
		return "it is down, or not in sync"
	case l.AvoidsLeading:
		return "it is shutting down, or has a disk or data problem"
	case l.DiskTime > max(fastWriteTime, 2*f.DiskTime):
		return "its disk is much slower"
	case unheard >= 0:
		return fmt.Sprintf("it receives no heartbeats from server %d", l.Silent[unheard])
	}
	return f.Obstacle
}

// penaltyDuration returns how long one penalty, or the pause after a manual transfer, lasts.
func (d *Decider) penaltyDuration() proto.Millis { return settleTimesPerPenalty * d.SettleTime }

// penaltyCount returns how many unexpired penalties a voter has. Each doubles the time for which it
// must be in sync.
func (d *Decider) penaltyCount(id proto.ServerID, now proto.Millis) proto.Millis {
	left := max(0, d.Table.PenaltyEnds[id]-now)
	return min(maxPenalties, (left+d.penaltyDuration()-1)/d.penaltyDuration())
}

// RecordAttempt records that a transfer to a voter has started, and gives that voter a penalty. The
// next attempt must wait twice as long, whether this one fails or the voter loses the leadership
// later.
func (d *Decider) RecordAttempt(id proto.ServerID, now proto.Millis) {
	end := max(now, d.Table.PenaltyEnds[id]) + d.penaltyDuration()
	d.Table.extendPenalty(id, min(end, now+maxPenalties*d.penaltyDuration()))
	l := d.learners[id]
	l.inSyncSince = now
	d.learners[id] = l
}

// PauseAfterTransfer suspends the priorities for penaltyDuration after a transfer that had another
// cause, such as an operator's request, so that they do not undo it. If the successor has the
// highest priority, it cancels any such pause instead.
func (d *Decider) PauseAfterTransfer(successor proto.ServerID, now proto.Millis) {
	for _, priority := range d.Table.Priorities {
		if priority > d.Table.Priorities[successor] {
			d.Table.PauseEnd = now + d.penaltyDuration()
			return
		}
	}
	d.Table.PauseCancelEnd = now + d.penaltyDuration()
}
