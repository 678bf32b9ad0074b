package statusreport

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"zebu/internal/monitor/status"
	"zebu/internal/sys/interrupt"
	"zebu/internal/text/terminal"
	"zebu/internal/text/ui"
)

// Printer prints reports.
type Printer struct {
	Out  io.Writer
	JSON bool
	// Every is the time between two reports. If it is 0, there is only one.
	Every time.Duration
}

// Run prints a report once, or repeatedly until a signal arrives or ctx ends. It returns an error
// if the last report shows a problem.
func (p *Printer) Run(ctx context.Context, q *Query) error {
	if p.Every == 0 {
		r := q.Run(ctx)
		return errors.Join(p.print(r), r.err())
	}
	ctx, stop := interrupt.Context(ctx, interrupt.Stop)
	defer stop()
	again := time.NewTicker(p.Every)
	defer again.Stop()
	var last error
	for {
		r := q.Run(ctx)
		if ctx.Err() != nil {
			return last // the signal may have caused the new errors
		}
		if err := p.print(r); err != nil {
			return err
		}
		last = r.err()
		select {
		case <-ctx.Done():
			return last
		case <-again.C:
		}
	}
}

// print writes a report. A repeated table on a terminal overwrites the previous one.
func (p *Printer) print(r *Report) error {
	repeated := p.Every > 0
	switch {
	case p.JSON && repeated:
		return ui.JSONLines(p.Out).Encode(r)
	case p.JSON:
		return ui.IndentedJSON(p.Out).Encode(r)
	}
	text := r.Text()
	if repeated {
		now := time.Now().Format("15:04:05")
		text = fmt.Sprintf("%s  every %v; Ctrl-C stops\n\n%s", now, p.Every, text)
	}
	if terminal.Is(p.Out) {
		text = string(terminal.Printable([]byte(text)))
	}
	switch {
	case !repeated:
	case terminal.Is(p.Out):
		// This moves the cursor to the top, clears each line to its end, and then clears the rest
		// of the screen. Clearing the whole screen first would make it flicker.
		text = "\x1b[H" + strings.ReplaceAll(text, "\n", "\x1b[K\n") + "\x1b[J"
	default:
		text += "\n"
	}
	_, err := io.WriteString(p.Out, text)
	return err
}

// Text returns a row for each server, then the tables of the etcd API, discovery and TLS, then the
// problems and warnings.
func (r *Report) Text() string {
	var b strings.Builder
	fmt.Fprint(&b, r.serverTable())
	for _, table := range []*ui.Table{r.etcdTable(), r.discoveryTable(), r.tlsTable()} {
		if table.Len() > 0 {
			fmt.Fprint(&b, "\n", table)
		}
	}
	if r.Priorities != "" {
		fmt.Fprintf(&b, "\nPriorities: %s\n", r.Priorities)
	}
	if len(r.Problems)+len(r.Warnings) > 0 {
		fmt.Fprintln(&b)
	}
	for _, p := range r.Problems {
		fmt.Fprintln(&b, p)
	}
	for _, w := range r.Warnings {
		fmt.Fprintln(&b, "warning:", w)
	}
	return b.String()
}

func (r *Report) serverTable() *ui.Table {
	table := ui.NewTable("SERVER", "ID", "ROLE", "EPOCH", "ZXID", "LAG", "CONNS", "SESSIONS",
		"LATENCY", "NODES", "VERSION")
	for i := range r.Servers {
		s := &r.Servers[i]
		table.Add(s.Address, Optional(s.ID), s.Role, Optional(r.epochOf(s)), Optional(s.Zxid),
			Optional(s.Lag), Optional(s.Connections), Optional(s.Sessions), s.Latency,
			Optional(s.Nodes), ShortVersion(s.Version))
	}
	return table
}

// epochOf returns the epoch in which a server works. The zxid of a learner shows that only from the
// epoch's first write on.
func (r *Report) epochOf(s *Server) *int64 {
	for i := range r.Servers {
		if leader := &r.Servers[i]; leader.Role == status.Leader && s.Lag != nil {
			return leader.Epoch
		}
	}
	return s.Epoch
}

// Optional formats a value for the table, with "-" for nil.
func Optional[T any](value *T) string {
	if value == nil {
		return "-"
	}
	return fmt.Sprint(*value)
}

func (l *latency) String() string {
	if l == nil {
		return "-"
	}
	return fmt.Sprintf("%d/%.1f/%d", l.Min, l.Avg, l.Max)
}

// ShortVersion shortens a version to the release number, such as "3.9.5" for ZooKeeper or "zebu
// 0.1.0".
func ShortVersion(version string) string {
	number, _, _ := strings.Cut(version, ",")
	release, build, _ := strings.Cut(number, "-")
	if zebu, ok := strings.CutPrefix(build, "zebu."); ok {
		return "zebu " + zebu
	}
	if release == "" {
		return "-"
	}
	return release
}
