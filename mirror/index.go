package mirror

import (
	"maps"
	"slices"
	"strings"
	"sync"

	"zebu/internal/client"
)

// index is the tree that a flat list of etcd keys stands for.
type index struct {
	mu          sync.Mutex
	root        *entry
	keys        int
	invalidKeys map[string]bool // keys below the prefix that are not valid paths
}

// entry is a path that has a key, or that exists only because there are keys below it.
type entry struct {
	key      bool
	children map[string]*entry
}

func newIndex() *index { return &index{root: &entry{}, invalidKeys: map[string]bool{}} }

// add adds a key, given without the prefix. It returns the path of the key and all parents that now
// exist because of it. It returns nil if the key is not a valid path of a znode.
func (x *index) add(key string) (added []string) {
	path := key
	if path == "" {
		path = "/"
	} else if path == "/" || client.CheckPath(path) != nil {
		x.mu.Lock()
		x.invalidKeys[key] = true
		x.mu.Unlock()
		return nil
	}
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

func (x *index) counts() (keys, invalid int) {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.keys, len(x.invalidKeys)
}
