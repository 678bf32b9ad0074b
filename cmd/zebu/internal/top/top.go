// Package top implements the screens of 'zebu top'. Except for the traffic, they work with zebu and
// with Apache ZooKeeper.
//
// One goroutine owns all state and draws. Other goroutines ask the servers, and send it functions
// that update the state.
package top

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/gdamore/tcell/v2"

	"zebu/cmd/zebu/internal/connect"
	"zebu/internal/client"
	"zebu/internal/monitor/traffic"
	"zebu/internal/sys/sleep"
)

// Options are the settings of [Run].
type Options struct {
	Interval time.Duration // time between two queries
	// Query returns the state of the servers. There is at least one, and their order never changes.
	Query func(context.Context) Sample
	// Member returns the server with this client port, and Target lists its clients.
	Member func(ctx context.Context, addr string) *connect.Member
	Target *connect.Target
	// Connect opens a session for the views of znodes and changes.
	Connect func(context.Context) (*client.Client, error)
	// Traffic returns who and what is busiest. Its error is a [TrafficError].
	Traffic func(context.Context, TrafficQuery) (*Traffic, error)
	Order   traffic.Order // the first order of the traffic
	Etcd    *Etcd         // nil if the user has named no endpoint
}

// view is one of the screens.
type view interface {
	// start starts the tasks of the view. They run until the user leaves it.
	start(t *tasks)
	render(c *canvas)
	// handleKey reports whether the view has used a key.
	handleKey(e *tcell.EventKey) bool
	help() string
}

var titles = []string{"Ensemble", "Sessions", "Znodes", "Changes", "Watches", "etcd", "Traffic"}

// wideScreen is the width from which the name of the command fits beside the titles.
const wideScreen = 86

// tasks runs goroutines until its context ends.
type tasks struct {
	*app
	ctx context.Context
}

// update runs f in the goroutine that draws, unless the tasks have been ended.
func (t *tasks) update(f func()) {
	select {
	case t.updates <- func() {
		if t.ctx.Err() == nil {
			f()
		}
	}:
	case <-t.ctx.Done():
	}
}

// child returns tasks that can be ended before t.
func (t *tasks) child() (*tasks, context.CancelFunc) {
	ctx, cancel := context.WithCancel(t.ctx)
	return &tasks{t.app, ctx}, cancel
}

// repeat calls f in a new goroutine, at once and then after each interval.
func (t *tasks) repeat(f func()) {
	t.group.Go(func() {
		for t.ctx.Err() == nil {
			f()
			sleep.For(t.ctx, t.Interval)
		}
	})
}

// withSession calls f with a new session.
func (t *tasks) withSession(f func(*client.Client) error) error {
	session, err := t.Connect(t.ctx)
	if err != nil {
		return err
	}
	err = f(session)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(t.ctx), time.Second)
	defer cancel()
	_ = session.Close(ctx) // if it fails, the session expires
	return err
}

type app struct {
	Options
	group      sync.WaitGroup
	updates    chan func()
	views      []view
	current    int
	cancelView context.CancelFunc // ends the tasks of the current view
}

// Run draws on an initialised screen until the user quits or ctx ends.
func Run(ctx context.Context, screen tcell.Screen, o Options) {
	busiest := &trafficView{query: TrafficQuery{Order: o.Order, Limit: trafficRows}}
	ensemble := &ensembleView{traffic: busiest}
	a := &app{
		Options:    o,
		updates:    make(chan func()),
		cancelView: func() {},
		views: []view{
			ensemble, &sessionsView{ensemble: ensemble}, &znodesView{path: "/"}, new(changesView),
			&watchesView{ensemble: ensemble}, &keysView{etcd: o.Etcd}, busiest,
		},
	}
	defer a.group.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	events := make(chan tcell.Event)
	a.group.Go(func() { screen.ChannelEvents(events, ctx.Done()) })
	always := &tasks{a, ctx}
	always.repeat(func() {
		s := a.Query(ctx)
		always.update(func() { ensemble.add(s) })
	})
	busiest.tasks = always
	busiest.follow()
	for {
		a.render(screen)
		select {
		case f := <-a.updates:
			f()
		case e := <-events:
			switch e := e.(type) {
			case nil, *tcell.EventError: // ctx has ended, or the terminal is closed
				return
			case *tcell.EventResize:
				screen.Sync()
			case *tcell.EventKey:
				if a.handleKey(ctx, e) {
					return
				}
			}
		}
	}
}

func (a *app) handleKey(ctx context.Context, e *tcell.EventKey) (quit bool) {
	n := len(a.views)
	switch {
	case e.Key() == tcell.KeyCtrlC:
		return true
	case a.views[a.current].handleKey(e):
	case e.Rune() == 'q':
		return true
	case e.Key() == tcell.KeyTab:
		a.show(ctx, (a.current+1)%n)
	case e.Key() == tcell.KeyBacktab:
		a.show(ctx, (a.current+n-1)%n)
	case e.Rune() >= '1' && int(e.Rune()-'1') < n:
		a.show(ctx, int(e.Rune()-'1'))
	}
	return false
}

func (a *app) show(ctx context.Context, index int) {
	a.cancelView()
	ctx, a.cancelView = context.WithCancel(ctx)
	a.current = index
	a.views[index].start(&tasks{a, ctx})
}

func (a *app) render(screen tcell.Screen) {
	screen.Clear()
	width, height := screen.Size()
	c := &canvas{screen: screen, width: width, height: height - 1}
	x := 0
	if width >= wideScreen {
		x = c.put(0, good.Bold(true), "zebu top  ")
	}
	for i, title := range titles {
		x = c.put(x, plain.Reverse(i == a.current), fmt.Sprintf(" %d %s ", i+1, title))
	}
	c.y = 2
	a.views[a.current].render(c)
	c.y, c.height = height-1, height
	help := a.views[a.current].help()
	if help != fieldHelp { // a field uses all keys
		help = "q quit   Tab view   " + help
	}
	c.line(dim, help)
	screen.Show()
}
