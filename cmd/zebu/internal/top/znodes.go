package top

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/gdamore/tcell/v2"

	"zebu/internal/client"
	"zebu/internal/text/nodename"
	"zebu/proto"
)

// znodesView shows a znode and its children.
type znodesView struct {
	path       string
	pathToLoad chan string // the next path to load
	node       *node       // nil while it is loaded
	previous   string      // the path before, which is selected if it is a child
	format     format
	find       znodeSearch

	filter      string
	inputActive bool     // keys go to the filter
	matches     []string // the children that contain filter
	selected    cursor
}

type node struct {
	data     []byte
	stat     proto.Stat
	acl      []proto.ACL
	children []string
	err      error
}

func loadNode(ctx context.Context, s *client.Client, path string) *node {
	n := new(node)
	n.data, n.stat, n.err = s.Get(ctx, path, false)
	if n.err != nil {
		return n
	}
	n.acl, _, n.err = s.ACL(ctx, path)
	if n.err != nil {
		return n
	}
	n.children, _, n.err = s.Children(ctx, path, false)
	slices.SortFunc(n.children, nodename.Compare)
	return n
}

func (v *znodesView) start(t *tasks) {
	wanted := make(chan string, 1)
	v.pathToLoad, v.find.tasks = wanted, t
	v.find.stop() // its goroutine ended when the user left the view
	t.repeat(func() {
		err := t.withSession(func(s *client.Client) error {
			t.update(func() { v.open(v.path) })
			for s.State().Alive() {
				select {
				case <-t.ctx.Done():
					return nil
				case <-s.Events(): // a change of the state
				case path := <-wanted:
					n := loadNode(t.ctx, s, path)
					t.update(func() { v.setNode(path, n) })
				}
			}
			return proto.ErrSessionExpired
		})
		t.update(func() { v.setNode(v.path, &node{err: err}) })
	})
}

func (v *znodesView) open(path string) {
	v.previous, v.path, v.node, v.filter, v.matches = v.path, path, nil, "", nil
	select {
	case <-v.pathToLoad:
	default:
	}
	v.pathToLoad <- path
}

func (v *znodesView) setNode(name string, n *node) {
	if name == v.path {
		v.node, v.matches = n, n.children
		v.selected = cursor(max(0, slices.Index(n.children, path.Base(v.previous))))
	}
}

func (v *znodesView) help() string {
	switch {
	case v.inputActive:
		return "Enter applies the filter"
	case v.find.text.inputActive:
		return fieldHelp
	case v.find.visible:
		return "→ open (Esc returns here)   ← tree   s search"
	}
	return "←→ move   / filter   s search   x hex   t text   r reload"
}

func (v *znodesView) handleKey(e *tcell.EventKey) bool {
	if v.find.visible {
		chosen, used := v.find.handleKey(e)
		if chosen != "" {
			v.open(chosen)
		}
		return used
	}
	switch {
	case v.selected.move(e, len(v.matches)):
	case v.inputActive && v.node != nil:
		v.editFilter(e)
	case isOpenKey(e) && len(v.matches) > 0:
		v.open(client.Join(v.path, v.matches[v.selected]))
	case e.Key() == tcell.KeyLeft:
		v.open(path.Dir(v.path))
	case e.Rune() == 'r':
		v.open(v.path)
	case v.format.handleKey(e):
	case e.Rune() == 's' && !v.inputActive:
		v.find.begin(v.path)
	case e.Key() == tcell.KeyEscape:
		v.find.visible = len(v.find.names) > 0
	case e.Rune() == '/':
		v.inputActive = true
	default:
		return false
	}
	return true
}

func (v *znodesView) editFilter(e *tcell.EventKey) {
	switch e.Key() {
	case tcell.KeyRune:
		v.filter += string(e.Rune())
	case tcell.KeyBackspace, tcell.KeyBackspace2:
		_, size := utf8.DecodeLastRuneInString(v.filter)
		v.filter = v.filter[:len(v.filter)-size]
	case tcell.KeyEscape:
		v.filter, v.inputActive = "", false
	default:
		v.inputActive = false
		return
	}
	matches := nodename.Matcher(v.filter)
	v.selected, v.matches = 0, slices.DeleteFunc(slices.Clone(v.node.children),
		func(name string) bool { return !matches(name) })
}

func (v *znodesView) render(c *canvas) {
	if v.find.visible {
		v.find.render(c)
		return
	}
	c.line(bold, v.path)
	n := v.node
	if n == nil {
		c.line(dim, "Waiting for the server…")
		return
	}
	if n.err != nil {
		c.line(bad, n.err.Error())
		return
	}
	c.line(dim, fmt.Sprintf("%d bytes, version %d, changed %s at zxid %v",
		len(n.data), n.stat.Version,
		time.UnixMilli(int64(n.stat.Mtime)).Format(time.DateTime), n.stat.Mzxid))
	if n.stat.EphemeralOwner != 0 {
		c.line(dim, "ephemeral, owned by session "+n.stat.EphemeralOwner.String())
	}
	c.line(dim, "ACL "+formatACL(n.acl))
	c.y++
	lines := dataLines(n.data, v.format, c.width)
	if room := max(1, c.freeLines()-min(len(n.children)+2, c.freeLines()/2)); len(lines) > room {
		lines = append(lines[:room-1], "…")
	}
	for _, line := range lines {
		c.line(plain, line)
	}
	c.y += min(1, len(lines))
	heading := fmt.Sprintf("CHILDREN: %d", len(v.matches))
	if v.inputActive || v.filter != "" {
		heading += fmt.Sprintf(" with %q", v.filter)
	}
	c.list(heading, v.matches, v.selected)
}

func formatACL(acl []proto.ACL) string {
	var entries []string
	for _, a := range acl {
		text := a.ID.Scheme + ":" + a.ID.ID + ":"
		for bit, letter := range "rwcda" {
			if a.Perms>>bit&1 != 0 {
				text += string(letter)
			}
		}
		if a == proto.InheritMarker {
			text = "inherit"
		}
		entries = append(entries, text)
	}
	return strings.Join(entries, ", ")
}
