package mvcc

// version is one change of a key: its revision, and the size of its record in storage.
type version struct {
	main int64
	sub  uint32
	size uint32
}

func (v version) revision() Revision { return Revision{v.main, int64(v.sub)} }

// entry is the index entry of a key. It describes the last change, and must have no pointers.
type entry struct {
	last     version  // zero in a new entry
	older    position // the version before last
	created  int64    // the revision that created the key; 0 if it does not exist
	number   int64    // the version number; 0 if the key does not exist
	lease    LeaseID
	checksum uint32 // covers the last change, if the key exists; see [digest]
	live     bool   // the last change is not a deletion
}

func (e entry) exists() bool { return e.live }

// index contains all keys with the versions that are not compacted.
type index struct {
	keys     tree[entry]
	replaced replacedVersions
	delayed  delayedDeletes
}

// find returns the version that a key had at a revision that is not compacted, if it existed.
func (x *index) find(e *entry, rev int64) (v version, ok bool) {
	if e.last.main <= rev {
		return e.last, e.live
	}
	if old := x.replaced.find(e.older, rev); old != nil {
		return old.version, !old.tombstone
	}
	return version{}, false
}

// findKey is like find, for a key that may have no entry.
func (x *index) findKey(key []byte, rev int64) (v version, ok bool) {
	if e := x.keys.get(key); e != nil {
		return x.find(e, rev)
	}
	return version{}, false
}

// findPut returns the version that a revision has put.
func (x *index) findPut(key []byte, rev int64) (v version, ok bool) {
	e := x.keys.get(key)
	if e == nil {
		return version{}, false
	}
	if v, ok := x.find(e, rev); ok {
		return v, v.main == rev
	}
	for old := x.replaced.at(e.older); old != nil && old.main >= rev; old = x.replaced.at(old.older) {
		if old.main == rev && !old.tombstone {
			return old.version, true
		}
	}
	return version{}, false
}

// put adds a change to an entry, during [tree.update]. It creates the key if it does not exist.
func (x *index) put(e *entry, v version) {
	x.replace(e, v)
	if !e.live {
		e.live, e.created = true, v.main
	}
	e.number++
}

// end adds a deletion to the entry of a key, during [tree.update].
func (x *index) end(key []byte, e *entry, v version) {
	x.replace(e, v)
	e.live, e.created, e.number = false, 0, 0
	x.delayed.push(delayedDelete{version: v, tombstone: true, key: key})
}

// replace makes v the last version of an entry.
func (x *index) replace(e *entry, v version) {
	if e.last != (version{}) {
		old := replacedVersion{version: e.last, until: v.main, older: e.older, tombstone: !e.live}
		old.delayed = old.tombstone
		if e.live && e.last.main == v.main && x.wasDeletedIn(e, v.main) {
			old.delayed = true
			x.delayed.push(delayedDelete{version: e.last})
		}
		e.older = x.replaced.push(old)
	}
	e.last = v
}

// wasDeletedIn reports whether a replaced version of a key is a deletion in the newest revision.
func (x *index) wasDeletedIn(e *entry, rev int64) bool {
	for v := x.replaced.at(e.older); v != nil && v.main == rev; v = x.replaced.at(v.older) {
		if v.tombstone {
			return true
		}
	}
	return false
}

// compact removes up to limit versions that cannot be read any more when rev is compacted, and
// calls drop for their records. It reports whether it has removed all.
//
// The newest version of a key at or before rev stays, unless it is a deletion. A deletion exactly
// at rev stays too, with the later changes of the key in that revision. So a watch that starts at
// rev sees it, as in etcd since 3.5.16.
//
// A deletion is dropped after all older versions of its key. Otherwise the key would exist again
// after a restart in between.
func (x *index) compact(rev int64, limit int, drop func(v version, tombstone bool)) (done bool) {
	for v := x.replaced.front(); v != nil && v.until <= rev; v = x.replaced.front() {
		if limit <= 0 {
			return false
		}
		limit--
		if !v.delayed {
			drop(v.version, false)
		}
		x.replaced.pop()
	}
	for d, ok := x.delayed.front(); ok && d.main < rev; d, ok = x.delayed.front() {
		if limit <= 0 {
			return false
		}
		limit--
		drop(d.version, d.tombstone)
		if e := x.keys.get(d.key); e != nil && e.last == d.version {
			x.keys.remove(d.key)
		}
		x.delayed.pop()
	}
	return true
}

// spanOf returns the keys that a request names: a single key, all keys from key up to end, or all
// keys from key on.
func spanOf(key, end []byte) span {
	switch {
	case len(end) == 0:
		return span{key, append(key[:len(key):len(key)], 0)}
	case len(end) == 1 && end[0] == 0:
		return span{from: key}
	}
	return span{key, end}
}

// visit calls f with the entries of the keys that a request names, in order, until f returns false.
func (x *index) visit(key, end []byte, f func(e *entry) bool) {
	if len(end) == 0 {
		if e := x.keys.get(key); e != nil {
			f(e)
		}
		return
	}
	x.keys.root.visit(spanOf(key, end), func(_ *keyData, _ []int, entries []entry) bool {
		for i := range entries {
			if !f(&entries[i]) {
				return false
			}
		}
		return true
	})
}

// count returns how many keys of a span exist at a revision that is not compacted.
func (x *index) count(s span, rev int64) int64 {
	return x.keys.root.count(s, rev, func(entries []entry) (n int64) {
		for i := range entries {
			if _, ok := x.find(&entries[i], rev); ok {
				n++
			}
		}
		return n
	})
}
