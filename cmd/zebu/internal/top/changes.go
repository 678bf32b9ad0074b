package top

import (
	"fmt"
	"slices"
	"time"

	"github.com/gdamore/tcell/v2"

	"zebu/internal/client"
	"zebu/proto"
)

const (
	maxChanges    = 200
	batchInterval = 250 * time.Millisecond // limits how often changes are drawn
)

var changeNames = map[proto.EventType]string{
	proto.EventNodeCreated:     "created",
	proto.EventNodeDataChanged: "changed",
	proto.EventNodeDeleted:     "deleted",
}

// changesView shows the events of a recursive watch, which exists only while the view is shown.
type changesView struct {
	rows     []row // oldest first
	hasWatch bool
	paused   bool
	err      error
}

func (v *changesView) start(t *tasks) {
	*v = changesView{}
	t.repeat(func() {
		err := t.withSession(func(s *client.Client) error { return v.follow(t, s) })
		t.update(func() { v.hasWatch, v.err = false, err })
	})
}

func (v *changesView) follow(t *tasks, s *client.Client) error {
	if err := s.AddWatch(t.ctx, "/", proto.AddWatchRecursive); err != nil {
		return fmt.Errorf("add a recursive watch, which requires ZooKeeper 3.6: %w", err)
	}
	t.update(func() { v.hasWatch, v.err = true, nil })
	tick := time.NewTicker(batchInterval)
	defer tick.Stop()
	var pending []row
	for {
		select {
		case <-t.ctx.Done():
			return nil
		case e, open := <-s.Events():
			disconnected := e.Path == "" && e.State != client.Connected
			if !open || disconnected {
				return proto.ErrConnectionLoss
			}
			if name := changeNames[e.Type]; name != "" {
				r := row{plain, []string{time.Now().Format(time.TimeOnly), name, e.Path}}
				pending = tail(append(pending, r), maxChanges)
			}
		case <-tick.C:
			if batch := pending; batch != nil {
				pending = nil
				t.update(func() { v.add(batch) })
			}
		}
	}
}

func (v *changesView) add(rows []row) {
	if !v.paused {
		v.rows = tail(append(v.rows, rows...), maxChanges)
	}
}

func (*changesView) help() string { return "p pause" }

func (v *changesView) handleKey(e *tcell.EventKey) bool {
	if e.Rune() != 'p' {
		return false
	}
	v.paused = !v.paused
	return true
}

func (v *changesView) render(c *canvas) {
	switch {
	case v.err != nil:
		c.line(bad, v.err.Error())
	case v.paused:
		c.line(bold, "Paused: changes are skipped")
	case v.hasWatch:
		c.line(bold, "Watching all znodes")
	default:
		c.line(dim, "Waiting for the server…")
	}
	rows := slices.Clone(tail(v.rows, c.freeLines()-1))
	slices.Reverse(rows)
	c.table([]string{"TIME", "CHANGE", "PATH"}, rows, -1)
}
