package top

import (
	"context"
	"fmt"

	"github.com/gdamore/tcell/v2"
)

// keysView shows a list of etcd keys, or the value of one.
type keysView struct {
	etcd         *Etcd
	tasks        *tasks
	prefix, text field
	list         search

	opened string             // the key whose value is shown
	value  *value             // nil while it is loaded
	cancel context.CancelFunc // stops loading it
	format format
	scroll cursor // the first line of the value that is shown
	hidden int    // the number of its lines that do not fit
}

func (v *keysView) start(t *tasks) {
	v.tasks, v.opened = t, ""
	if v.etcd != nil {
		v.load("")
	}
}

func (v *keysView) load(after string) {
	prefix, text := v.prefix.text, v.text.text
	v.list.run(v.tasks, func(t *tasks, sc *scan) error {
		return v.etcd.scanKeys(t.ctx, sc, prefix, text, after)
	})
}

func (v *keysView) open(key string) {
	t, cancel := v.tasks.child()
	v.opened, v.value, v.cancel, v.scroll = key, nil, cancel, 0
	t.group.Go(func() {
		loaded := v.etcd.get(t.ctx, key)
		t.update(func() { v.value = loaded })
	})
}

func (v *keysView) hasMore() bool { return v.list.stopped() && v.list.last != "" }

func (v *keysView) help() string {
	switch {
	case v.etcd == nil:
		return ""
	case v.prefix.inputActive || v.text.inputActive:
		return fieldHelp
	case v.opened != "":
		return "← keys   ↑↓ scroll   x hex   t text   r reload"
	case v.hasMore():
		return "→ value   / search   p prefix   r reload   n next keys"
	}
	return "→ value   / search   p prefix   r reload"
}

func (v *keysView) handleKey(e *tcell.EventKey) bool {
	for _, f := range []*field{&v.prefix, &v.text} {
		if f.inputActive {
			if f.edit(e) {
				v.load("")
			}
			return true
		}
	}
	switch {
	case v.etcd == nil:
		return false
	case v.opened != "":
		return v.valueKey(e)
	case v.list.selected.move(e, len(v.list.names)):
	case isOpenKey(e) && len(v.list.names) > 0:
		v.open(v.list.names[v.list.selected])
	case isCloseKey(e):
		v.list.stop()
	case e.Rune() == '/':
		v.text.begin()
	case e.Rune() == 'p':
		v.prefix.begin()
	case e.Rune() == 'r':
		v.load("")
	case e.Rune() == 'n' && v.hasMore():
		v.load(v.list.last)
	default:
		return false
	}
	return true
}

func (v *keysView) valueKey(e *tcell.EventKey) bool {
	switch {
	case isCloseKey(e):
		v.cancel()
		v.opened = ""
	case e.Rune() == 'r':
		v.cancel()
		v.open(v.opened)
	default:
		return v.format.handleKey(e) || v.scroll.move(e, v.hidden+1)
	}
	return true
}

func (v *keysView) render(c *canvas) {
	switch {
	case v.etcd == nil:
		c.line(dim, "To see etcd keys, start zebu top with --etcd-endpoint HOST:PORT.")
	case v.opened != "":
		v.renderValue(c)
	default:
		c.line(bold, "Keys on "+v.etcd.Address)
		v.prefix.render(c, "Prefix")
		v.text.render(c, "Search")
		v.list.render(c, "KEY")
	}
}

func (v *keysView) renderValue(c *canvas) {
	c.line(bold, v.opened)
	if v.value == nil {
		c.line(dim, "Waiting for the server…")
		return
	}
	if v.value.err != nil {
		c.errorLines(v.value.err)
		return
	}
	for _, detail := range v.value.details {
		c.line(dim, detail)
	}
	if len(v.value.data) > maxDataBytes {
		c.line(dim, fmt.Sprintf("Only the first %d bytes are shown.", maxDataBytes))
	}
	c.y++
	lines := dataLines(v.value.data, v.format, c.width)
	v.hidden = max(0, len(lines)-c.freeLines())
	v.scroll = min(v.scroll, cursor(v.hidden))
	for _, line := range lines[v.scroll:] {
		c.line(plain, line)
	}
}
