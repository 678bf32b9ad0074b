package main

import (
	"context"
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"zebu/internal/sys/terminal"
	"zebu/mirror"
)

// The intervals at which progress is shown: on a terminal in a line that changes, elsewhere as log
// lines.
const (
	terminalInterval = 500 * time.Millisecond
	logInterval      = 10 * time.Second
)

// copyProgress prints the progress, and messages above it, to standard error.
type copyProgress struct {
	w               io.Writer
	terminal, quiet bool
	mode            string
	start           time.Time

	mu      sync.Mutex
	visible bool // the terminal shows a progress line
}

// clear removes the progress line.
func (p *copyProgress) clear() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.clearLine()
}

func (p *copyProgress) clearLine() {
	if p.visible {
		fmt.Fprint(p.w, "\r\x1b[K")
		p.visible = false
	}
}

// line prints a message that the next progress line does not overwrite.
func (p *copyProgress) line(s string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.clearLine()
	fmt.Fprintln(terminal.Writer(p.w), s)
}

// show prints the progress at intervals until ctx ends.
func (p *copyProgress) show(ctx context.Context, now func() mirror.Progress) {
	if p.quiet {
		return
	}
	every := logInterval
	if p.terminal {
		every = terminalInterval
	}
	t := time.NewTicker(every)
	defer t.Stop()
	var before mirror.Progress
	last := p.start
	for {
		select {
		case <-ctx.Done():
			p.clear()
			return
		case at := <-t.C:
			g := now()
			text := p.text(g, before, at.Sub(last))
			switch {
			case p.terminal:
				p.mu.Lock()
				fmt.Fprint(p.w, "\r\x1b[K"+text)
				p.visible = true
				p.mu.Unlock()
			case g != before || !g.Following:
				p.line(text)
			}
			before, last = g, at
		}
	}
}

// text returns the progress line: what was done, the speed since the previous line, and the
// remaining time.
func (p *copyProgress) text(g, before mirror.Progress, d time.Duration) string {
	if g.Following {
		return fmt.Sprintf("following: %d changes, %d pending, lag %.1fs, %d created, %d updated, %d deleted, %d failed",
			g.Changes, g.Pending, float64(g.LagMillis)/1000, g.Created, g.Updated, g.Deleted, g.Failed)
	}
	var b strings.Builder
	fmt.Fprintf(&b, "%s: %d", p.mode, g.Visited)
	if g.Total > 0 {
		fmt.Fprintf(&b, " of %d", max(g.Total, g.Visited))
	}
	rate := float64(g.Visited-before.Visited) / max(d.Seconds(), 0.001)
	fmt.Fprintf(&b, " nodes, %s, %.0f nodes/s", bytesText(g.Bytes), rate)
	if g.Total > g.Visited && rate >= 1 {
		fmt.Fprintf(&b, ", ETA %v", (time.Duration(float64(g.Total-g.Visited)/rate) * time.Second).Round(time.Second))
	}
	if g.Failed > 0 {
		fmt.Fprintf(&b, ", %d failed", g.Failed)
	}
	return b.String()
}

func bytesText(n int64) string {
	switch {
	case n < 10<<10:
		return fmt.Sprintf("%d B", n)
	case n < 10<<20:
		return fmt.Sprintf("%.0f KiB", float64(n)/(1<<10))
	}
	return fmt.Sprintf("%.0f MiB", float64(n)/(1<<20))
}

// summaryText returns the summary, with notes on what was left out.
func summaryText(s copySummary) string {
	var b strings.Builder
	if s.Mode == "verify" {
		fmt.Fprintf(&b, "%s: %d differences in %d nodes", s.Result, s.Differences, s.Visited)
	} else {
		fmt.Fprintf(&b,
			"%s: %d created, %d updated, %d ACLs changed, %d deleted; %d nodes "+
				"compared", s.Result, s.Created, s.Updated, s.ACLs, s.Deleted, s.Visited)
	}
	fmt.Fprintf(&b, ", %s, %.1fs", bytesText(s.Bytes), float64(s.ElapsedMS)/1000)
	if s.Mode == "dry-run" {
		b.WriteString("; nothing was changed")
	}
	for _, note := range []struct {
		n    int64
		text string
	}{
		{s.Failed, "could not be copied"},
		{s.Ephemerals,
			"ephemeral nodes (or keys with a lease) omitted; --ephemerals copies them as " +
				"persistent nodes"},
		{s.Unmappable, "keys omitted, because they are not valid paths"},
		{s.Kept, "not deleted, because they have children that the source does not have"},
		{s.Extra, "subtrees exist only at the destination"},
		{s.Sequential,
			"look like sequential nodes; the counters of their parents start again at the " +
				"destination"},
	} {
		if note.n > 0 {
			fmt.Fprintf(&b, "\n  %d %s", note.n, note.text)
		}
	}
	if s.Pending > 0 {
		fmt.Fprintf(&b, "\n  %d changes were not copied", s.Pending)
	}
	if s.Result == "interrupted" {
		b.WriteString("\n  run the command again to continue")
	}
	return b.String()
}
