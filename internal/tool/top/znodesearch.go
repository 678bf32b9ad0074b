package top

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/gdamore/tcell/v2"

	"zebu/internal/client"
	"zebu/proto"
)

// znodeSearch is the part of the view of znodes that searches a subtree.
type znodeSearch struct {
	search
	tasks   *tasks
	visible bool
	root    string
	text    field
}

func (v *znodeSearch) begin(root string) {
	*v = znodeSearch{tasks: v.tasks, visible: true, root: root}
	v.text.begin()
}

// handleKey returns the path that the user has chosen, if any, and whether it has used e.
func (v *znodeSearch) handleKey(e *tcell.EventKey) (chosen string, used bool) {
	switch {
	case v.text.inputActive:
		if v.text.edit(e) && v.text.text != "" {
			root, text := v.root, v.text.text
			v.run(v.tasks, func(t *tasks, sc *scan) error {
				return t.withSession(func(s *client.Client) error {
					return scanTree(t.ctx, s, sc, root, text)
				})
			})
		}
		v.visible = v.text.inputActive || v.text.text != ""
	case v.selected.move(e, len(v.names)):
	case isOpenKey(e) && len(v.names) > 0:
		v.stop()
		chosen, v.visible = v.names[v.selected], false
	case isCloseKey(e):
		v.visible = v.stop()
	case e.Rune() == 's':
		v.stop()
		v.text.begin()
	default:
		return "", false
	}
	return chosen, true
}

func (v *znodeSearch) render(c *canvas) {
	v.text.render(c, "Search in paths and data from "+v.root)
	if !v.text.inputActive {
		v.search.render(c, "PATH")
	}
}

// scanTree finds the znodes from path down whose path or data contain text. It sends one request
// at a time, to keep the load on the server low.
func scanTree(ctx context.Context, s *client.Client, sc *scan, path, text string) error {
	var children []string
	data, stat, err := s.Get(ctx, path, false)
	if err == nil && stat.NumChildren > 0 {
		children, _, err = s.Children(ctx, path, false)
	}
	switch {
	case errors.Is(err, proto.ErrNoNode): // deleted meanwhile
		return nil
	case errors.Is(err, proto.ErrNoAuth):
		sc.denied++
	case err != nil:
		return err
	}
	matches := strings.Contains(path, text) || bytes.Contains(data, []byte(text))
	if err := sc.add(path, matches); err != nil {
		return err
	}
	slices.Sort(children)
	for _, name := range children {
		if err := scanTree(ctx, s, sc, client.Join(path, name), text); err != nil {
			return err
		}
	}
	return nil
}
