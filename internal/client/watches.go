package client

import (
	"maps"
	"slices"

	"zebu/proto"
)

// watches records what the session watches, by the server's paths, so that a new connection can set
// the watches again. kinds is indexed by watchKind.
type watches struct {
	kinds [5]map[string]bool
}

// watchKind is one of the lists in setWatches2 (docs/protocol/watches.md#reconnecting).
type watchKind int

const (
	dataWatch watchKind = iota
	existWatch
	childWatch
	persistentWatch
	recursiveWatch
)

func (w *watches) add(k watchKind, path string) {
	if w.kinds[k] == nil {
		w.kinds[k] = map[string]bool{}
	}
	w.kinds[k][path] = true
}

// removeTriggered forgets the one-shot watches that e has triggered
// (docs/protocol/watches.md#triggers).
func (w *watches) removeTriggered(e proto.WatcherEvent) {
	switch e.Type {
	case proto.EventNodeCreated, proto.EventNodeDataChanged:
		delete(w.kinds[dataWatch], e.Path)
		delete(w.kinds[existWatch], e.Path)
	case proto.EventNodeDeleted:
		delete(w.kinds[dataWatch], e.Path)
		delete(w.kinds[existWatch], e.Path)
		delete(w.kinds[childWatch], e.Path)
	case proto.EventNodeChildrenChanged:
		delete(w.kinds[childWatch], e.Path)
	}
}

// kindsOf returns the kinds of watches that removeWatches removes for a type.
func kindsOf(t proto.WatcherType) []watchKind {
	switch t {
	case proto.WatcherChildren:
		return []watchKind{childWatch}
	case proto.WatcherData:
		return []watchKind{dataWatch, existWatch}
	case proto.WatcherPersistent:
		return []watchKind{persistentWatch}
	case proto.WatcherPersistentRecursive:
		return []watchKind{recursiveWatch}
	}
	return []watchKind{dataWatch, existWatch, childWatch, persistentWatch, recursiveWatch}
}

// has reports whether there is a watch of a type at path.
func (w *watches) has(t proto.WatcherType, path string) bool {
	return slices.ContainsFunc(kindsOf(t), func(k watchKind) bool { return w.kinds[k][path] })
}

// remove forgets the watches of a type at path. It returns the types of the events that report it.
func (w *watches) remove(t proto.WatcherType, path string) []proto.EventType {
	var types []proto.EventType
	for _, k := range kindsOf(t) {
		if !w.kinds[k][path] {
			continue
		}
		delete(w.kinds[k], path)
		e := PersistentWatchRemoved
		switch k {
		case dataWatch, existWatch:
			e = DataWatchRemoved
		case childWatch:
			e = ChildWatchRemoved
		}
		if !slices.Contains(types, e) {
			types = append(types, e)
		}
	}
	return types
}

// maxSetWatchesBytes is the number of bytes of paths in one setWatches request. It keeps the frame
// far below jute.maxbuffer.
const maxSetWatchesBytes = 128 << 10

// setWatchesRequests encodes the requests that set all watches again. The server then reports
// changes since zxid last.
func (w *watches) setWatchesRequests(last proto.Zxid) []byte {
	var out []byte
	var lists [5][]string
	size, pending := 0, false
	flush := func() {
		if !pending {
			return
		}
		for k := range lists {
			if lists[k] == nil {
				lists[k] = []string{}
			}
		}
		if len(lists[persistentWatch])+len(lists[recursiveWatch]) == 0 {
			r := proto.SetWatches{
				RelativeZxid: last,
				DataWatches:  lists[0],
				ExistWatches: lists[1],
				ChildWatches: lists[2],
			}
			out = append(out, packet(proto.XidSetWatches, proto.OpSetWatches, r.Append(nil))...)
		} else {
			r := proto.SetWatches2{
				RelativeZxid:               last,
				DataWatches:                lists[0],
				ExistWatches:               lists[1],
				ChildWatches:               lists[2],
				PersistentWatches:          lists[3],
				PersistentRecursiveWatches: lists[4],
			}
			out = append(out, packet(proto.XidSetWatches, proto.OpSetWatches2, r.Append(nil))...)
		}
		lists, size, pending = [5][]string{}, 0, false
	}
	for k := range w.kinds {
		for _, p := range slices.Sorted(maps.Keys(w.kinds[k])) {
			size += len(p) + 4
			if size > maxSetWatchesBytes {
				flush()
				size = len(p) + 4
			}
			lists[k], pending = append(lists[k], p), true
		}
	}
	flush()
	return out
}
