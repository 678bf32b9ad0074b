package top

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/gdamore/tcell/v2"
)

// maxListedWatches is the number of watches that are listed without asking the user. ZooKeeper
// blocks writes while it lists them.
const maxListedWatches = 10_000

// watchesView shows the data watches of the selected server, by path or by session.
type watchesView struct {
	ensemble *ensembleView
	tasks    *tasks
	addr     string // empty until the watches are requested
	loading  bool
	watches  []watch
	err      error

	bySession bool
	filter    field
	groups    map[string][]string
	names     []string // the largest group comes first
	selected  cursor
}

type watch struct{ path, session string }

func (v *watchesView) start(t *tasks) {
	*v = watchesView{ensemble: v.ensemble, tasks: t}
	if servers := v.ensemble.last.Servers; len(servers) > 0 {
		n, ok := servers[v.ensemble.selected].Monitor.Int("watch_count")
		if ok && n <= maxListedWatches {
			v.load()
		}
	}
}

func (v *watchesView) load() {
	if v.loading || len(v.ensemble.last.Servers) == 0 {
		return
	}
	t, addr := v.tasks, v.ensemble.last.Servers[v.ensemble.selected].Address
	v.addr, v.loading = addr, true
	t.group.Go(func() {
		watches, err := askWatches(t, addr)
		t.update(func() {
			v.loading, v.watches, v.err = false, watches, err
			v.updateGroups()
		})
	})
}

func askWatches(t *tasks, addr string) (watches []watch, _ error) {
	r, err := t.Target.Watches(t.ctx, t.Member(t.ctx, addr))
	if err != nil {
		return nil, fmt.Errorf("cannot list the watches on %s: %w", addr, err)
	}
	for path, sessions := range r.Sessions {
		for _, id := range sessions {
			watches = append(watches, watch{path, id.String()})
		}
	}
	return watches, nil
}

func (v *watchesView) updateGroups() {
	v.groups, v.selected = map[string][]string{}, 0
	for _, w := range v.watches {
		switch {
		case !strings.Contains(w.path, v.filter.text) &&
			!strings.Contains(w.session, v.filter.text):
		case v.bySession:
			v.groups[w.session] = append(v.groups[w.session], w.path)
		default:
			v.groups[w.path] = append(v.groups[w.path], w.session)
		}
	}
	for _, members := range v.groups {
		slices.Sort(members)
	}
	v.names = slices.SortedFunc(maps.Keys(v.groups), func(a, b string) int {
		return cmp.Or(len(v.groups[b])-len(v.groups[a]), strings.Compare(a, b))
	})
}

func (v *watchesView) help() string {
	if v.filter.inputActive {
		return fieldHelp
	}
	return "g group by path or session   / filter   r reload"
}

func (v *watchesView) handleKey(e *tcell.EventKey) bool {
	switch {
	case v.filter.inputActive:
		if v.filter.edit(e) {
			v.updateGroups()
		}
	case e.Rune() == '/' && len(v.watches) > 0:
		v.filter.begin()
	case e.Rune() == 'g':
		v.bySession = !v.bySession
		v.updateGroups()
	case e.Rune() == 'r':
		v.load()
	default:
		return v.selected.move(e, len(v.names))
	}
	return true
}

func (v *watchesView) render(c *canvas) {
	switch {
	case v.addr == "":
		c.line(plain, "Press r to list the watches. That can slow down a server that has many.")
	case v.loading:
		c.line(dim, "Waiting for the server…")
	case v.err != nil:
		c.errorLines(v.err)
	default:
		c.line(bold, fmt.Sprintf("Data watches on %s: %d", v.addr, len(v.watches)))
		v.filter.render(c, "Filter")
		c.y++
		v.renderGroups(c)
	}
}

func (v *watchesView) renderGroups(c *canvas) {
	if len(v.names) == 0 {
		return
	}
	group, member := "PATH", "SESSIONS"
	if v.bySession {
		group, member = "SESSION", "PATHS"
	}
	from, to := v.selected.window(len(v.names), c.freeLines()/2)
	var rows []row
	for _, name := range v.names[from:to] {
		rows = append(rows, row{plain, []string{strconv.Itoa(len(v.groups[name])), name}})
	}
	c.table([]string{"WATCHES", group}, rows, int(v.selected)-from)
	c.y++
	members := v.groups[v.names[v.selected]]
	c.list(fmt.Sprintf("%s: %d", member, len(members)), members, -1)
}
