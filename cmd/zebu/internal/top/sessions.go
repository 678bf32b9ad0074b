package top

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/gdamore/tcell/v2"

	"zebu/internal/client/fourletter"
	"zebu/internal/sys/nodename"
)

// sessionsView shows the sessions of the selected server, the busiest first. It does not repeat its
// queries, because dump is expensive on a large server.
type sessionsView struct {
	ensemble *ensembleView
	tasks    *tasks
	loading  bool

	conns            []fourletter.Values
	ephemerals       map[string][]string // the key is a session id
	consErr, dumpErr error
	selected         cursor
}

func (v *sessionsView) start(t *tasks) {
	*v = sessionsView{ensemble: v.ensemble, tasks: t}
	if len(v.ensemble.last.Servers) == 0 {
		return
	}
	v.loading = true
	server := v.ensemble.last.Servers[v.ensemble.selected]
	addr := server.Address
	t.group.Go(func() {
		cons, consErr := t.Ask(t.ctx, addr, "cons")
		dump, dumpErr := "", errManyEphemerals
		if mayDump(&server) {
			dump, dumpErr = t.Ask(t.ctx, addr, "dump")
		}
		t.update(func() {
			v.conns, v.ephemerals = parseCons(cons), parseEphemerals(dump)
			v.loading, v.consErr, v.dumpErr = false, consErr, dumpErr
		})
	})
}

var errManyEphemerals = errors.New("listing all ephemeral znodes would slow the server down; " +
	"use the console, or 'zebu end-session --dry-run'")

// mayDump reports whether dump is cheap enough. It blocks writes while it copies all ephemerals.
func mayDump(s *Server) bool {
	if n, ok := s.Monitor.Int("ephemerals_count"); ok {
		return n <= 20_000
	}
	return s.Summary == nil || s.Summary.Nodes <= 100_000
}

// parseCons parses lines like " /10.0.0.1:4711[1](queued=0,recved=9,sid=0x1,…)". The address gets
// the key "client".
func parseCons(text string) (conns []fourletter.Values) {
	for line := range strings.Lines(text) {
		client, fields, _ := strings.Cut(strings.Trim(line, " /)\r\n"), "(")
		conn := fourletter.Values{"client": client[:max(0, strings.LastIndex(client, "["))]}
		for field := range strings.SplitSeq(fields, ",") {
			key, value, _ := strings.Cut(field, "=")
			conn[key] = value
		}
		if conn["sid"] != "" {
			conns = append(conns, conn)
		}
	}
	slices.SortStableFunc(conns, func(a, b fourletter.Values) int {
		x, _ := a.Int("recved")
		y, _ := b.Int("recved")
		return cmp.Compare(y, x)
	})
	return conns
}

// parseEphemerals returns the paths in an answer to dump by session id.
func parseEphemerals(text string) map[string][]string {
	paths, session := map[string][]string{}, ""
	for line := range strings.SplitSeq(text, "\n") {
		if !strings.HasPrefix(line, "\t/") {
			session = strings.TrimSuffix(line, ":")
		} else if strings.HasPrefix(session, "0x") {
			paths[session] = append(paths[session], line[1:])
		}
	}
	return paths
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
	case v.ephemerals == nil:
		c.line(dim, "Press r to load the sessions.")
		return
	case v.consErr != nil:
		c.line(bad, v.consErr.Error())
		return
	}
	addr := v.ensemble.last.Servers[v.ensemble.selected].Address
	c.line(bold, fmt.Sprintf("Sessions on %s: %d", addr, len(v.conns)))
	if len(v.conns) == 0 {
		return
	}
	from, to := v.selected.window(len(v.conns), c.freeLines()*2/3)
	var rows []row
	for _, s := range v.conns[from:to] {
		rows = append(rows,
			row{plain, []string{
				s["sid"], s["client"], s["recved"], s["queued"], s["lop"], s["maxlat"], s["to"],
			}})
	}
	c.table([]string{"SESSION", "CLIENT", "REQUESTS", "QUEUED", "LAST", "MAX MS", "TIMEOUT"},
		rows, int(v.selected)-from)
	c.y++
	if v.dumpErr != nil {
		c.line(dim, v.dumpErr.Error())
		return
	}
	paths := v.ephemerals[v.conns[v.selected]["sid"]]
	c.line(bold, fmt.Sprintf("Ephemeral znodes: %d", len(paths)))
	for _, path := range paths[:min(len(paths), c.freeLines())] {
		c.line(plain, "  "+nodename.Decode(path))
	}
}
