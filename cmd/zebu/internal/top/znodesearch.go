package top

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"github.com/gdamore/tcell/v2"

	"zebu/internal/client"
	"zebu/internal/text/nodename"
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

func (z *znodeSearch) begin(root string) {
	*z = znodeSearch{tasks: z.tasks, visible: true, root: root}
	z.text.begin()
}

// handleKey returns the path that the user has chosen, if any, and whether it has used e.
func (z *znodeSearch) handleKey(e *tcell.EventKey) (chosen string, used bool) {
	switch {
	case z.text.inputActive:
		if z.text.edit(e) && z.text.text != "" {
			root, text := z.root, z.text.text
			z.run(z.tasks, func(t *tasks, sc *scan) error {
				return t.withSession(func(s *client.Client) error {
					return scanTree(t.ctx, s, sc, root, text)
				})
			})
		}
		z.visible = z.text.inputActive || z.text.text != ""
	case z.selected.move(e, len(z.names)):
	case isOpenKey(e) && len(z.names) > 0:
		z.stop()
		chosen, z.visible = z.names[z.selected], false
	case isCloseKey(e):
		z.visible = z.stop()
	case e.Rune() == 's':
		z.stop()
		z.text.begin()
	default:
		return "", false
	}
	return chosen, true
}

func (z *znodeSearch) render(c *canvas) {
	z.text.render(c, "Search in paths and data from "+z.root)
	if !z.text.inputActive {
		z.search.render(c, "PATH")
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
	matches := nodename.Matcher(text)(path) || bytes.Contains(data, []byte(text))
	if err := sc.add(path, matches); err != nil {
		return err
	}
	slices.SortFunc(children, nodename.Compare)
	for _, name := range children {
		if err := scanTree(ctx, s, sc, client.Join(path, name), text); err != nil {
			return err
		}
	}
	return nil
}
