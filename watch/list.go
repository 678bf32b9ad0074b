package watch

import "strings"

// Watch describes a watch in the registry.
type Watch struct {
	Path  string
	Conn  ConnID
	Mode  Mode
	Child bool // false for a data watch
}

// OnPath returns at most limit watches on a path, data watches first. It does not return the
// recursive watches on ancestors. The cost depends only on the size of the result.
func (r *Registry) OnPath(path string, limit int) (found []Watch) {
	for _, t := range []*table{&r.data, &r.child} {
		e := t.find(path, r.hash(path))
		if e == 0 {
			continue
		}
		for i := t.entries.at(e).head; i != 0 && len(found) < limit; i = t.watches.at(i).pathNext {
			w := t.watches.at(i).watcher
			found = append(found, Watch{path, w.conn(), w.mode(), t == &r.child})
		}
	}
	return found
}

// OfConn returns at most limit watches of a connection, data watches first. The cost depends only
// on the size of the result.
func (r *Registry) OfConn(c ConnID, limit int) (found []Watch) {
	for _, t := range []*table{&r.data, &r.child} {
		if int(c) >= len(t.conns) {
			continue
		}
		for i := t.conns[c].first; i != 0 && len(found) < limit; i = t.watches.at(i).connNext {
			w := t.watches.at(i)
			path := strings.Clone(t.arena.path(t.entries.at(w.path).pathRef))
			found = append(found, Watch{path, c, w.watcher.mode(), t == &r.child})
		}
	}
	return found
}
