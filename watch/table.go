package watch

// entry is a watched path. It is the head of a list of the path's watches in the order of their
// registration.
type entry struct {
	pathRef
	head, tail uint32 // watches; in an unused entry, head is the next unused entry
}

// watchRecord is the watch of one connection on one path. It is in two lists, that of its path and
// that of its connection.
type watchRecord struct {
	path               uint32 // index in table.entries
	watcher            watcher
	pathPrev, pathNext uint32 // in an unused record, pathNext is the next unused record
	connPrev, connNext uint32
}

// watcher combines a connection, the modes of its watch, and a flag that is set if the watch is in
// connWatches.byPath.
type watcher uint32

const (
	connBits             = 28
	connMask     watcher = 1<<connBits - 1
	modeShift            = connBits
	indexed      watcher = 1 << 31
	allModes             = Standard | Persistent | Recursive
	shortListLen         = 8
)

func (w watcher) conn() ConnID { return ConnID(w & connMask) }
func (w watcher) mode() Mode   { return Mode(w>>modeShift) & allModes }

// connWatches is the list of a connection's watches.
type connWatches struct {
	first, count uint32
	// byPath has the watches on paths with many watchers, by entry. One small index per connection
	// stays in the CPU cache while a client restores thousands of watches.
	byPath map[uint32]uint32
}

// table holds the data watches or the child watches. Either all watches of a path are indexed, or
// none is and there are at most shortListLen. Most paths have few watches, which need no index.
type table struct {
	entries     chunkedArray[entry]
	watches     chunkedArray[watchRecord]
	paths       index // entries by hash of the path
	arena       arena
	conns       []connWatches
	unusedEntry uint32
	unusedWatch uint32

	pathCount, watchCount, connCount, recursiveCount int
}

// reset empties t. conns must have no watches; it keeps its capacity.
func (t *table) reset(conns []connWatches) {
	clear(conns)
	*t = table{conns: conns}
	t.arena.owners = &t.entries
}

// find returns the entry of a path, or 0 if there is no watch on it.
func (t *table) find(path string, hash uint32) uint32 {
	i := t.paths.first(hash)
	for i != 0 && t.arena.path(t.entries.at(i).pathRef) != path {
		i = t.paths.next(i)
	}
	return i
}

// findWatch returns the watch of a connection on a path, or 0 if there is none. If long is set, the
// path has so many watches that a new one must be indexed.
func (t *table) findWatch(path uint32, c ConnID) (watch uint32, long bool) {
	n := 0
	for i := t.entries.at(path).tail; i != 0; n++ {
		switch w := t.watches.at(i); {
		case w.watcher&indexed != 0:
			if int(c) >= len(t.conns) {
				return 0, true
			}
			return t.conns[c].byPath[path], true
		case w.watcher.conn() == c:
			return i, false
		default:
			i = w.pathPrev
		}
	}
	return 0, n >= shortListLen
}

// indexUpTo indexes watch i and all earlier watches of its path.
func (t *table) indexUpTo(i uint32) {
	for i != 0 && t.watches.at(i).watcher&indexed == 0 {
		w := t.watches.at(i)
		c := &t.conns[w.watcher.conn()]
		if c.byPath == nil {
			c.byPath = map[uint32]uint32{}
		}
		c.byPath[w.path] = i
		w.watcher |= indexed
		i = w.pathPrev
	}
}

// get returns the modes of a connection's watch on a path.
func (t *table) get(path string, hash uint32, c ConnID) Mode {
	e := t.find(path, hash)
	if e == 0 {
		return 0
	}
	i, _ := t.findWatch(e, c)
	if i == 0 {
		return 0
	}
	return t.watches.at(i).watcher.mode()
}

// add adds modes to a connection's watch on a path.
func (t *table) add(path string, hash uint32, c ConnID, mode Mode) {
	if mode == 0 {
		return
	}
	e := t.find(path, hash)
	if e == 0 {
		e = t.newEntry(path, hash)
	}
	i, long := t.findWatch(e, c)
	if i == 0 {
		i = t.newWatch(e, c, long)
	}
	w := t.watches.at(i)
	if mode&^w.watcher.mode()&Recursive != 0 {
		t.recursiveCount++
	}
	w.watcher |= watcher(mode) << modeShift
}

func (t *table) newEntry(path string, hash uint32) uint32 {
	i := t.unusedEntry
	if i == 0 {
		i = t.entries.extend()
	} else {
		t.unusedEntry = t.entries.at(i).head
	}
	e := t.entries.at(i)
	*e = entry{pathRef: noPath}
	e.pathRef = t.arena.put(i, path)
	t.paths.insert(i, hash)
	t.pathCount++
	return i
}

func (t *table) newWatch(path uint32, c ConnID, long bool) uint32 {
	i := t.unusedWatch
	if i == 0 {
		i = t.watches.extend()
	} else {
		t.unusedWatch = t.watches.at(i).pathNext
	}
	for int(c) >= len(t.conns) {
		t.conns = append(t.conns, connWatches{})
	}
	e := t.entries.at(path)
	w := t.watches.at(i)
	*w = watchRecord{path: path, watcher: watcher(c), pathPrev: e.tail, connNext: t.conns[c].first}
	if e.tail == 0 {
		e.head = i
	} else {
		t.watches.at(e.tail).pathNext = i
	}
	e.tail = i
	if w.connNext == 0 {
		t.connCount++
	} else {
		t.watches.at(w.connNext).connPrev = i
	}
	t.conns[c].first = i
	t.conns[c].count++
	if long {
		t.indexUpTo(i)
	}
	t.watchCount++
	return i
}

// clear removes modes from a watch. If none is left, it removes the watch, and the path's entry
// after its last watch.
func (t *table) clear(i uint32, mode Mode) {
	w := t.watches.at(i)
	if mode&w.watcher.mode()&Recursive != 0 {
		t.recursiveCount--
	}
	w.watcher &^= watcher(mode) << modeShift
	if w.watcher.mode() != 0 {
		return
	}
	t.unlink(i, w)
	if w.watcher&indexed != 0 {
		delete(t.conns[w.watcher.conn()].byPath, w.path)
	}
	t.watchCount--
	t.conns[w.watcher.conn()].count--
	if e := w.path; t.entries.at(e).head == 0 {
		t.freeEntry(e)
	}
	*w = watchRecord{pathNext: t.unusedWatch}
	t.unusedWatch = i
}

// unlink removes a watch from its two lists.
func (t *table) unlink(i uint32, w *watchRecord) {
	e := t.entries.at(w.path)
	if w.pathPrev == 0 {
		e.head = w.pathNext
	} else {
		t.watches.at(w.pathPrev).pathNext = w.pathNext
	}
	if w.pathNext == 0 {
		e.tail = w.pathPrev
	} else {
		t.watches.at(w.pathNext).pathPrev = w.pathPrev
	}
	if w.connNext != 0 {
		t.watches.at(w.connNext).connPrev = w.connPrev
	}
	if w.connPrev != 0 {
		t.watches.at(w.connPrev).connNext = w.connNext
		return
	}
	t.conns[w.watcher.conn()].first = w.connNext
	if w.connNext == 0 {
		t.connCount--
	}
}

func (t *table) freeEntry(i uint32) {
	e := t.entries.at(i)
	t.paths.remove(i)
	p := e.pathRef
	*e = entry{pathRef: noPath, head: t.unusedEntry}
	t.unusedEntry = i
	t.pathCount--
	t.arena.remove(p)
}

// shrink frees the memory of an empty table that has held at least one chunk of watches or paths.
// It must not be called during an iteration over watches.
func (t *table) shrink() {
	if t.watchCount == 0 && (t.watches.used >= chunkSize || t.entries.used >= chunkSize) {
		t.reset(t.conns)
	}
}

// removeConn removes at most limit watches of a connection, and reports whether it has no more.
func (t *table) removeConn(c ConnID, limit int) bool {
	if int(c) >= len(t.conns) {
		return true
	}
	for ; limit > 0 && t.conns[c].first != 0; limit-- {
		t.clear(t.conns[c].first, allModes)
	}
	if t.conns[c].first != 0 {
		return false
	}
	t.conns[c].byPath = nil
	t.shrink()
	return true
}

// remove removes modes from a connection's watch on a path. It reports whether the watch had any of
// them.
func (t *table) remove(path string, hash uint32, c ConnID, mode Mode) bool {
	e := t.find(path, hash)
	if e == 0 {
		return false
	}
	i, _ := t.findWatch(e, c)
	if i == 0 || t.watches.at(i).watcher.mode()&mode == 0 {
		return false
	}
	t.clear(i, mode)
	t.shrink()
	return true
}
