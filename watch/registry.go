package watch

import (
	"hash/maphash"
	"slices"
	"strings"

	"zebu/proto"
)

// ConnID identifies a connection. The caller chooses small numbers below 1<<28, because the
// registry has arrays indexed by them. It can reuse a number once all its watches are removed.
type ConnID uint32

// Mode is the set of modes in which a connection watches a path in one table. Removing one mode
// keeps the others, as in ZooKeeper since 3.9 (docs/protocol/watches.md#triggers).
type Mode uint8

// Modes. The first event removes Standard. Recursive covers the path and all its descendants and
// exists only in the data table.
const (
	Standard Mode = 1 << iota
	Persistent
	Recursive
)

// Registry holds the data and child watches of all connections. Use [New] to create one.
type Registry struct {
	data, child table
	// seed prevents clients from choosing paths whose hashes collide. No result depends on it.
	seed maphash.Seed
	// lastEvent holds, for each connection, the number of the last call of Trigger that returned
	// it.
	lastEvent   []uint32
	eventNumber uint32
}

// New returns an empty registry.
func New() *Registry {
	r := &Registry{seed: maphash.MakeSeed()}
	r.data.reset(nil)
	r.child.reset(nil)
	return r
}

func (r *Registry) hash(path string) uint32 { return uint32(maphash.String(r.seed, path)) }

// AddData adds mode to the connection's data watch on path. exists and getData use it with
// Standard. AddData copies path.
func (r *Registry) AddData(path string, c ConnID, mode Mode) {
	r.data.add(path, r.hash(path), c, mode)
}

// AddChild adds mode to the connection's child watch on path. getChildren uses it with Standard.
// AddChild copies path and ignores Recursive.
func (r *Registry) AddChild(path string, c ConnID, mode Mode) {
	r.child.add(path, r.hash(path), c, mode&^Recursive)
}

// Add implements addWatch. A Persistent watch is a data watch and a child watch. A Recursive watch
// is only a data watch.
func (r *Registry) Add(path string, c ConnID, mode Mode) {
	r.AddData(path, c, mode)
	r.AddChild(path, c, mode)
}

// Trigger appends to dst the connections that must receive the event (ev, path), each only once. It
// removes the Standard watches that the event triggers.
//
// NodeCreated and NodeDataChanged trigger data watches, NodeChildrenChanged triggers child watches,
// and NodeDeleted triggers both. All events except NodeChildrenChanged also trigger Recursive
// watches on ancestors of the path.
//
// The data watches on the path come first, then those on its ancestors from the parent upwards,
// then the child watches. Watches on the same path are in the order of their registration.
//
// A creation or deletion is also a NodeChildrenChanged event of the parent, for which the caller
// must call Trigger again.
func (r *Registry) Trigger(dst []ConnID, ev proto.EventType, path string) []ConnID {
	data := ev != proto.EventNodeChildrenChanged && r.data.watchCount > 0
	child := (ev == proto.EventNodeChildrenChanged || ev == proto.EventNodeDeleted) &&
		r.child.watchCount > 0
	if !data && !child {
		return dst
	}
	r.nextEvent()
	hash := r.hash(path)
	if data {
		dst = r.triggerAt(dst, &r.data, path, hash)
		if r.data.recursiveCount > 0 {
			dst = r.triggerAncestors(dst, path)
		}
		r.data.shrink()
	}
	if child {
		dst = r.triggerAt(dst, &r.child, path, hash)
		r.child.shrink()
	}
	return dst
}

// nextEvent starts a new call of Trigger, in which no connection has been notified yet.
func (r *Registry) nextEvent() {
	r.eventNumber++
	if r.eventNumber == 0 {
		clear(r.lastEvent)
		r.eventNumber = 1
	}
}

// notify appends c to dst unless this call of Trigger has already done so.
func (r *Registry) notify(dst []ConnID, c ConnID) []ConnID {
	for int(c) >= len(r.lastEvent) {
		r.lastEvent = append(r.lastEvent, 0)
	}
	if r.lastEvent[c] == r.eventNumber {
		return dst
	}
	r.lastEvent[c] = r.eventNumber
	return append(dst, c)
}

// triggerAt triggers the watches on the path itself.
func (r *Registry) triggerAt(dst []ConnID, t *table, path string, hash uint32) []ConnID {
	e := t.find(path, hash)
	if e == 0 {
		return dst
	}
	for i := t.entries.at(e).head; i != 0; {
		w := t.watches.at(i)
		next := w.pathNext
		dst = r.notify(dst, w.watcher.conn())
		t.clear(i, Standard)
		i = next
	}
	return dst
}

// triggerAncestors triggers the Recursive watches on ancestors of the path.
func (r *Registry) triggerAncestors(dst []ConnID, path string) []ConnID {
	for len(path) > 1 {
		slash := strings.LastIndexByte(path, '/')
		if slash < 0 {
			break
		}
		path = path[:max(slash, 1)]
		e := r.data.find(path, r.hash(path))
		if e == 0 {
			continue
		}
		for i := r.data.entries.at(e).head; i != 0; {
			w := r.data.watches.at(i)
			if w.watcher.mode()&Recursive != 0 {
				dst = r.notify(dst, w.watcher.conn())
			}
			i = w.pathNext
		}
	}
	return dst
}

// Contains implements checkWatches. It reports whether the connection has a watch of type t on
// path. It returns false for an unknown type.
func (r *Registry) Contains(c ConnID, path string, t proto.WatcherType) bool {
	hash := r.hash(path)
	switch t {
	case proto.WatcherChildren:
		return r.child.get(path, hash, c)&Standard != 0
	case proto.WatcherData:
		return r.data.get(path, hash, c)&Standard != 0
	case proto.WatcherPersistent:
		return r.data.get(path, hash, c)&Persistent != 0
	case proto.WatcherPersistentRecursive:
		return r.data.get(path, hash, c)&Recursive != 0
	case proto.WatcherAny:
		return r.data.get(path, hash, c)|r.child.get(path, hash, c) != 0
	}
	return false
}

// Remove implements removeWatches. It removes the connection's watches of type t on path and
// reports whether there were any. It does nothing for an unknown type.
func (r *Registry) Remove(c ConnID, path string, t proto.WatcherType) bool {
	var data, child Mode
	switch t {
	case proto.WatcherChildren:
		child = Standard
	case proto.WatcherData:
		data = Standard
	case proto.WatcherPersistent:
		data, child = Persistent, Persistent
	case proto.WatcherPersistentRecursive:
		data = Recursive
	case proto.WatcherAny:
		data, child = allModes, allModes
	}
	hash := r.hash(path)
	inData := r.data.remove(path, hash, c, data)
	inChild := r.child.remove(path, hash, c, child)
	return inData || inChild
}

// RemoveSome removes at most limit watches of a connection from each table. It reports whether the
// connection has no more.
func (r *Registry) RemoveSome(c ConnID, limit int) (done bool) {
	dataDone := r.data.removeConn(c, limit)
	childDone := r.child.removeConn(c, limit)
	return dataDone && childDone
}

// TableStats contains the numbers of watches, of distinct paths, and of connections with at least
// one watch in a table.
type TableStats struct{ Watches, Paths, Connections int }

// Stats contains the numbers of watches in the registry.
type Stats struct {
	Data, Child TableStats
	Recursive   int // data watches whose mode includes Recursive
}

// Stats returns the current numbers in constant time.
func (r *Registry) Stats() Stats {
	return Stats{Data: r.data.stats(), Child: r.child.stats(), Recursive: r.data.recursiveCount}
}

func (t *table) stats() TableStats {
	return TableStats{Watches: t.watchCount, Paths: t.pathCount, Connections: t.connCount}
}

// Data calls yield for each data watch until yield returns false. The order is by path, then by
// registration. The commands wchp and wchc print them. The registry must not change meanwhile, and
// path is valid only until its next change.
func (r *Registry) Data(yield func(path string, c ConnID) bool) {
	t := &r.data
	order := make([]uint32, 0, t.pathCount)
	for i := uint32(1); i <= t.entries.used; i++ {
		if t.entries.at(i).pathRef != noPath {
			order = append(order, i)
		}
	}
	path := func(i uint32) string { return t.arena.path(t.entries.at(i).pathRef) }
	slices.SortFunc(order, func(a, b uint32) int { return strings.Compare(path(a), path(b)) })
	for _, e := range order {
		for i := t.entries.at(e).head; i != 0; i = t.watches.at(i).pathNext {
			if !yield(path(e), t.watches.at(i).watcher.conn()) {
				return
			}
		}
	}
}
