package top

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/gdamore/tcell/v2"
	"github.com/rivo/uniseg"

	"zebu/internal/monitor/traffic"
	"zebu/internal/sys/sleep"
)

const (
	// trafficRows is the most rows of a list that a screen shows.
	trafficRows = 20
	// minCell is the width to which a narrow screen shortens paths and identities.
	minCell = 28
)

// trafficView shows who and what is busiest. It asks the servers all the time, because the first
// view shows a part of it.
type trafficView struct {
	tasks  *tasks
	query  TrafficQuery
	cancel context.CancelFunc // ends the tasks of the query

	last *Traffic
	err  error
}

// follow begins to ask the servers with the current query.
func (v *trafficView) follow() {
	if v.cancel != nil {
		v.cancel()
	}
	var t *tasks
	t, v.cancel = v.tasks.child()
	q := v.query
	v.last, v.err = nil, nil
	t.repeat(func() {
		result, err := t.Traffic(t.ctx, q)
		t.update(func() { v.last, v.err = result, err })
		if q.Since > 0 { // that is much more data, and it changes only once in a period
			sleep.For(t.ctx, traffic.Period)
		}
	})
}

// start makes the query return to the current rates when the user leaves the view.
func (v *trafficView) start(t *tasks) {
	t.group.Go(func() {
		<-t.ctx.Done()
		v.tasks.update(func() {
			if v.query.Since > 0 {
				v.query.Since = 0
				v.follow()
			}
		})
	})
}

func (*trafficView) help() string { return "p now or past   s sort" }

func (v *trafficView) handleKey(e *tcell.EventKey) bool {
	switch e.Rune() {
	case 'p':
		v.query.Since = traffic.History - v.query.Since
	case 's':
		next := slices.Index(traffic.Orders, v.query.Order) + 1
		v.query.Order = traffic.Orders[next%len(traffic.Orders)]
	default:
		return false
	}
	v.follow()
	return true
}

func (v *trafficView) render(c *canvas) {
	if failure, ok := errors.AsType[*TrafficError](v.err); ok {
		for _, reason := range failure.Reasons {
			c.errorLines(errors.New(reason))
		}
		return
	}
	if v.last == nil {
		c.line(dim, "Waiting for the servers…")
		return
	}
	for line := range strings.SplitSeq(v.last.headline(v.query), "\n") {
		c.line(bold, line)
	}
	for _, text := range v.last.Missing {
		c.line(bad, text)
	}
	lists := v.last.lists(v.query.Since > 0)
	for i, l := range lists {
		c.y++
		const headingAndGap = 2
		l.render(c, max(1, (c.freeLines()+1)/(len(lists)-i)-headingAndGap))
	}
}

// renderBusiest draws the busiest client for the first view.
func (v *trafficView) renderBusiest(c *canvas) {
	if v.err != nil {
		c.line(dim, "Client traffic is unavailable. See view 7 for the reason.")
		c.y++
	}
	if v.last == nil || len(v.last.Addresses) == 0 {
		return
	}
	defer func() { c.y++ }()
	l := newTrafficList(v.last.Busiest(v.query.Order)[:1], "CLIENT", "PATH", false)
	l.headings[0] = "BUSIEST"
	if len(v.last.Missing) > 0 {
		c.line(dim, "Some traffic is missing. See view 7 for the reason.")
	}
	l.render(c, 1)
}

func (l trafficList) render(c *canvas, height int) {
	var rows []row
	for _, cells := range l.rows[:min(len(l.rows), height)] {
		rows = append(rows, row{plain, mapAll(cells, func(s string) string {
			return shorten(s, max(minCell, c.width/4))
		})})
	}
	c.table(l.headings, rows, -1)
}

// shorten replaces the middle of a text that is wider than width.
func shorten(text string, width int) string {
	runes := []rune(text)
	if uniseg.StringWidth(text) <= width || len(runes) <= width {
		return text
	}
	return string(runes[:width/2]) + "…" + string(runes[len(runes)-(width-1)/2:])
}
