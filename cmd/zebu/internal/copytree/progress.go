package copytree

import (
	"context"
	"fmt"
	"strings"
	"time"

	"zebu/internal/text/ui"
	"zebu/storage/treecopy"
)

// showProgress prints the progress at intervals until ctx ends.
func (j *Job) showProgress(ctx context.Context, current func() treecopy.Progress) {
	if j.Quiet {
		return
	}
	t := time.NewTicker(j.progress.Interval())
	defer t.Stop()
	var before treecopy.Progress
	last := j.start
	for {
		select {
		case <-ctx.Done():
			j.progress.Clear()
			return
		case at := <-t.C:
			now := current()
			idle := now.Following && now == before
			if j.progress.OnTerminal() || !idle {
				j.progress.ShowNow(progressText(j.mode(), now, before, at.Sub(last)))
			}
			before, last = now, at
		}
	}
}

// progressText returns the progress line: what was done, the speed since the previous line, and the
// remaining time.
func progressText(mode string, now, before treecopy.Progress, d time.Duration) string {
	if now.SourceLost {
		return fmt.Sprintf("%s: the source is lost; lag at least %ds", mode, max(1, now.LagMillis/1000))
	}
	if now.Following {
		return fmt.Sprintf("following: %d changes, %d pending, lag %.1fs, "+
			"%d created, %d updated, %d deleted, %d failed",
			now.Changes, now.Pending, float64(now.LagMillis)/1000,
			now.Created, now.Updated, now.Deleted, now.Failed)
	}
	if now.CounterStepsLeft > 0 {
		return fmt.Sprintf("%s: advancing sequence counters, %d steps left",
			mode, now.CounterStepsLeft)
	}
	var b strings.Builder
	fmt.Fprintf(&b, "%s: %d", mode, now.Visited)
	if now.Total > 0 {
		fmt.Fprintf(&b, " of %d", max(now.Total, now.Visited))
	}
	rate := float64(now.Visited-before.Visited) / max(d.Seconds(), 0.001)
	fmt.Fprintf(&b, " nodes, %s, %.0f nodes/s", ui.Bytes(now.Bytes), rate)
	if now.Total > now.Visited && rate >= 1 {
		left := time.Duration(float64(now.Total-now.Visited)/rate) * time.Second
		fmt.Fprintf(&b, ", ETA %v", left)
	}
	if now.Failed > 0 {
		fmt.Fprintf(&b, ", %d failed", now.Failed)
	}
	return b.String()
}

// summaryText returns the summary, with notes on what was left out.
func summaryText(s Summary) string {
	var b strings.Builder
	if s.Mode == "verify" {
		fmt.Fprintf(&b, "%s: %d differences in %d nodes", s.Result, s.Differences, s.Visited)
	} else {
		fmt.Fprintf(&b,
			"%s: %d created, %d updated, %d ACLs changed, %d deleted; %d nodes "+
				"compared", s.Result, s.Created, s.Updated, s.ACLs, s.Deleted, s.Visited)
	}
	fmt.Fprintf(&b, ", %s, %.1fs", ui.Bytes(s.Bytes), float64(s.ElapsedMS)/1000)
	if s.Mode == "dry-run" {
		b.WriteString("; nothing was changed")
	}
	advanced, behind := "sequence counters", "sequence counters are"
	if s.CountersAdvanced == 1 {
		advanced = "sequence counter"
	}
	if s.CountersBehind == 1 {
		behind = "sequence counter is"
	}
	for _, note := range []struct {
		n    int64
		text string
	}{
		{s.Failed, "could not be copied"},
		{s.Unmappable, "have names that the destination cannot have; see --exclude"},
		{s.Ephemerals,
			"ephemeral nodes (or keys with a lease) omitted; --ephemerals copies them as " +
				"persistent nodes"},
		{s.Kept, "not deleted, because they have children that the source does not have"},
		{s.Extra, "subtrees exist only at the destination"},
		{s.Differing, "differ, and were left as they are; see --overwrite"},
		{s.CountersAdvanced, advanced + " advanced beyond the existing names"},
		{s.CountersBehind, behind + " behind; new nodes can fail or sort before old ones"},
	} {
		if note.n > 0 {
			fmt.Fprintf(&b, "\n  %d %s", note.n, note.text)
		}
	}
	if s.Mode == "follow" && s.Differences > 0 {
		fmt.Fprintf(&b, "\n  %d differences remain", s.Differences)
	}
	if s.Quotas {
		b.WriteString("\n  the source has quotas, which are not copied; see listquota and setquota")
	}
	if s.Pending > 0 {
		fmt.Fprintf(&b, "\n  %d changes were not copied", s.Pending)
	}
	if s.Result == "interrupted" {
		b.WriteString("\n  run the command again to continue")
		if s.Zxid != "" {
			b.WriteString(", with --zxid " + s.Zxid + " for the same state")
		}
	}
	return b.String()
}
