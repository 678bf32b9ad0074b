package treecopy

import (
	"maps"
	"slices"
	"strings"
	"sync"
)

// index is the tree that a flat list of etcd keys stands for.
type index struct {
	mu   sync.Mutex
	root *entry
	keys int
}

// entry is a path that has a key, or that exists only because there are keys below it.
type entry struct {
	key      bool
	children map[string]*entry
}

func newIndex() *index { return &index{root: &entry{}} }

// Any key has a path. These bytes, which no znode has, mark the names that need it.
const (
	escapeMark = "\x00" // the name is empty, or begins with a mark
	bareMark   = "\x01" // the first name of a key that does not begin with a slash
)

func hasMark(name string) bool { return name != "" && name[:1] <= bareMark }

// pathOf returns the path of a key that is given without the prefix.
func pathOf(suffix string) string {
	if suffix == "" {
		return "/"
	}
	rest, slash := strings.CutPrefix(suffix, "/")
	list := strings.Split(rest, "/")
	for i, name := range list {
		if i == 0 && !slash {
			list[i] = bareMark + name
		} else if name == "" || hasMark(name) {
			list[i] = escapeMark + name
		}
	}
	return "/" + strings.Join(list, "/")
}

// plainNames returns the names of a path without their marks.
func plainNames(path string) []string {
	list := names(path)
	for i, name := range list {
		if hasMark(name) {
			list[i] = name[1:]
		}
	}
	return list
}

func isBare(path string) bool { return strings.HasPrefix(path, "/"+bareMark) }

// suffixOf is the inverse of pathOf.
func suffixOf(path string) string {
	suffix := strings.Join(plainNames(path), "/")
	if path == "/" || isBare(path) {
		return suffix
	}
	return "/" + suffix
}

// add adds the key of a path. It returns all parents that now exist because of it, and the path.
func (x *index) add(path string) (added []string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	e := x.root
	list := names(path)
	for i, name := range list {
		next := e.children[name]
		if next == nil {
			if i < len(list)-1 {
				added = append(added, "/"+strings.Join(list[:i+1], "/"))
			}
			if e.children == nil {
				e.children = map[string]*entry{}
			}
			next = &entry{}
			e.children[strings.Clone(name)] = next
		}
		e = next
	}
	if !e.key {
		e.key = true
		x.keys++
	}
	return append(added, path)
}

// drop removes a key. It returns the path of the key, then all parents that existed only because of
// it.
func (x *index) drop(path string) []string {
	removed := []string{path}
	x.mu.Lock()
	defer x.mu.Unlock()
	list := names(path)
	chain := []*entry{x.root}
	for _, name := range list {
		next := chain[len(chain)-1].children[name]
		if next == nil {
			return removed
		}
		chain = append(chain, next)
	}
	last := chain[len(chain)-1]
	if last.key {
		last.key = false
		x.keys--
	}
	for i := len(chain) - 1; i > 0 && !chain[i].key && len(chain[i].children) == 0; i-- {
		delete(chain[i-1].children, list[i-1])
		if i > 1 && !chain[i-1].key && len(chain[i-1].children) == 0 {
			removed = append(removed, "/"+strings.Join(list[:i-1], "/"))
		}
	}
	return removed
}

// update calls add or drop.
func (x *index) update(path string, exists bool) []string {
	if exists {
		return x.add(path)
	}
	return x.drop(path)
}

// lookup reports whether a path has a key, and returns the names of its children.
func (x *index) lookup(path string) (key bool, children []string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	e := x.root
	for _, name := range names(path) {
		e = e.children[name]
		if e == nil {
			return false, nil
		}
	}
	return e.key, slices.Sorted(maps.Keys(e.children))
}

func (x *index) count() int {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.keys
}
