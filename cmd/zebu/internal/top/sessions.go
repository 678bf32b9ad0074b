package top

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/gdamore/tcell/v2"

	"zebu/internal/client/connlist"
	"zebu/internal/text/nodename"
	"zebu/proto"
)

// sessionsView shows the sessions of the selected server, the busiest first. It does not repeat its
// queries, because dump is expensive on a large server.
type sessionsView struct {
	ensemble *ensembleView
	tasks    *tasks
	addr     string // empty until the sessions are requested
	loading  bool

	conns            []connlist.Conn
	ephemerals       *connlist.Ephemerals
	consErr, dumpErr error
	selected         cursor
}

func (v *sessionsView) start(t *tasks) {
	*v = sessionsView{ensemble: v.ensemble, tasks: t}
	if len(v.ensemble.last.Servers) == 0 {
		return
	}
	server := v.ensemble.last.Servers[v.ensemble.selected]
	v.addr, v.loading = server.Address, true
	t.group.Go(func() {
		m := t.Member(t.ctx, server.Address)
		var conns []connlist.Conn
		var ephemerals *connlist.Ephemerals
		dumpErr := errManyEphemerals
		r, consErr := t.Target.Connections(t.ctx, m)
		if consErr == nil {
			conns = sessionsOf(r)
		}
		if len(conns) > 0 && mayDump(&server) {
			ephemerals, dumpErr = t.Target.Ephemerals(t.ctx, m)
		}
		t.update(func() {
			v.conns, v.ephemerals = conns, ephemerals
			v.loading, v.consErr, v.dumpErr = false, consErr, dumpErr
		})
	})
}

var errManyEphemerals = errors.New("that would slow the server down; " +
	"use the console, or 'zebu end-session --dry-run'")

// mayDump reports whether dump is cheap enough. It blocks writes while it copies all ephemerals.
func mayDump(s *Server) bool {
	if n, ok := s.Monitor.Int("ephemerals_count"); ok {
		return n <= 20_000
	}
	return s.Summary == nil || s.Summary.Nodes <= 100_000
}

// sessionsOf returns the connections that have a session, the busiest first.
func sessionsOf(r *connlist.Response) []connlist.Conn {
	conns := slices.DeleteFunc(r.All(), func(c connlist.Conn) bool { return c.Session == 0 })
	slices.SortStableFunc(conns, func(a, b connlist.Conn) int {
		return cmp.Compare(b.Requests, a.Requests)
	})
	return conns
}

func (*sessionsView) help() string { return "↑↓ session   r reload" }

func (v *sessionsView) handleKey(e *tcell.EventKey) bool {
	if e.Rune() == 'r' && !v.loading {
		v.start(v.tasks)
		return true
	}
	return v.selected.move(e, len(v.conns))
}

func (v *sessionsView) render(c *canvas) {
	switch {
	case v.loading:
		c.line(dim, "Waiting for the server…")
		return
	case v.addr == "":
		c.line(dim, "Press r to load the sessions.")
		return
	case v.consErr != nil:
		c.errorLines(fmt.Errorf("cannot list the sessions on %s: %w", v.addr, v.consErr))
		return
	}
	c.line(bold, fmt.Sprintf("Sessions on %s: %d", v.addr, len(v.conns)))
	if len(v.conns) == 0 {
		return
	}
	from, to := v.selected.window(len(v.conns), c.freeLines()*2/3)
	var rows []row
	for _, s := range v.conns[from:to] {
		rows = append(rows,
			row{plain, []string{
				proto.SessionID(s.Session).String(), s.Client, fmt.Sprint(s.Requests),
				fmt.Sprint(s.Queued), s.LastOp, fmt.Sprint(s.MaxLatency), fmt.Sprint(s.Timeout),
			}})
	}
	c.table([]string{"SESSION", "CLIENT", "REQUESTS", "QUEUED", "LAST", "MAX MS", "TIMEOUT"},
		rows, int(v.selected)-from)
	c.y++
	if v.dumpErr != nil {
		c.errorLines(fmt.Errorf("cannot list the ephemeral znodes: %w", v.dumpErr))
		return
	}
	paths := v.ephemerals.Paths[proto.SessionID(v.conns[v.selected].Session)]
	c.line(bold, fmt.Sprintf("Ephemeral znodes: %d", len(paths)))
	for _, path := range paths[:min(len(paths), c.freeLines())] {
		c.line(plain, "  "+nodename.Decode(path))
	}
}
