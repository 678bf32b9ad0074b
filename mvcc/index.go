package mvcc

import (
	"sort"

	"github.com/tidwall/btree"
)

// version is one change of a key: its revision, and the size of its record in storage. It takes
// only 16 bytes, because there is one for every change that is not compacted.
type version struct {
	main int64
	sub  uint32
	size uint32
}

func (v version) revision() Revision { return Revision{v.main, int64(v.sub)} }

// generation is the life of a key from its creation to its deletion, including the change that
// deletes it.
type generation struct {
	created  int64     // the revision that created the key
	count    int64     // version number of the last change, including the deletion
	versions []version // oldest first; compaction removes from the front
}

// entry is the index entry of a key.
type entry struct {
	past  []generation // ended generations, oldest first; each ends with a deletion
	live  generation   // has no versions if the key does not exist now
	lease LeaseID      // the lease that the key is attached to
	// leaseMissing says that the last change names a lease that does not exist. Data imported from
	// etcd can have such keys.
	leaseMissing bool
	checksum     uint32 // covers the last change, if the key exists; see [digest]
}

func (e *entry) exists() bool { return len(e.live.versions) > 0 }

// find returns the last version at or before a revision, with the key's create revision and its
// version number at that point.
func (e *entry) find(rev int64) (v version, created, number int64, ok bool) {
	g := e.generationAt(rev)
	if g == nil {
		return version{}, 0, 0, false
	}
	i := g.last(rev)
	return g.versions[i], g.created, g.count - int64(len(g.versions)-1-i), true
}

// generationAt returns the generation that the key was in at a revision, or nil if it did not
// exist.
func (e *entry) generationAt(rev int64) *generation {
	if g := &e.live; len(g.versions) > 0 && g.versions[0].main <= rev {
		return g
	}
	for i := len(e.past) - 1; i >= 0; i-- {
		g := &e.past[i]
		if g.versions[len(g.versions)-1].main <= rev {
			return nil
		}
		if g.versions[0].main <= rev {
			return g
		}
	}
	return nil
}

// last returns the index of the last version at or before a revision, or -1 if there is none.
func (g *generation) last(rev int64) int {
	n := len(g.versions)
	if n > 0 && g.versions[n-1].main <= rev {
		return n - 1 // most reads are of the current revision
	}
	return sort.Search(n, func(i int) bool { return g.versions[i].main > rev }) - 1
}

// put adds a change. It creates the key if it does not exist.
func (e *entry) put(v version) {
	if len(e.live.versions) == 0 {
		e.live.created = v.main
	}
	e.live.versions = append(e.live.versions, v)
	e.live.count++
}

// end adds the deletion of a key that exists.
func (e *entry) end(v version) {
	e.put(v)
	e.past = append(e.past, e.live)
	e.live = generation{}
}

// compact removes the versions that cannot be read any more when rev is compacted. It calls drop
// for each of them, the oldest first, at most limit times. It returns what is left of the limit,
// and whether it has removed all.
//
// The newest version at or before rev stays. A deletion exactly at rev stays too, so that a watch
// that starts at rev sees it, as in etcd since 3.5.16.
func (e *entry) compact(
	rev int64, limit int, drop func(v version, tombstone bool),
) (left int, done bool) {
	for len(e.past) > 0 && e.past[0].versions[len(e.past[0].versions)-1].main < rev {
		g := &e.past[0]
		n := min(limit, len(g.versions))
		for i, v := range g.versions[:n] {
			drop(v, i == len(g.versions)-1)
		}
		limit -= n
		g.versions = g.versions[n:]
		if len(g.versions) > 0 {
			return 0, false
		}
		e.past = e.past[1:]
	}
	g := &e.live
	if len(e.past) > 0 {
		g = &e.past[0]
	} else {
		e.past = nil
	}
	superseded := max(0, g.last(rev))
	n := min(limit, superseded)
	for _, v := range g.versions[:n] {
		drop(v, false)
	}
	g.versions = g.versions[n:]
	if n < superseded {
		return 0, false
	}
	if n > 0 {
		g.versions = append([]version(nil), g.versions...) // frees the old array
	}
	return limit - n, true
}

// empty reports whether nothing is left of the key.
func (e *entry) empty() bool { return len(e.past) == 0 && len(e.live.versions) == 0 }

// index contains all keys with the versions that are not compacted.
type index struct {
	keys     btree.Map[string, *entry]
	head     segment                     // the first segment
	segments btree.Map[string, *segment] // the others, by their first keys
}

// interval is a range of keys as in etcd's requests: a single key, all keys from key up to end, or
// all keys from key on.
type interval struct {
	key, end string
	single   bool
	open     bool // no end
}

func makeInterval(key, end []byte) interval {
	switch {
	case len(end) == 0:
		return interval{key: string(key), single: true}
	case len(end) == 1 && end[0] == 0:
		return interval{key: string(key), open: true}
	}
	return interval{key: string(key), end: string(end)}
}

func (iv interval) contains(key string) bool {
	if iv.single {
		return key == iv.key
	}
	return key >= iv.key && (iv.open || key < iv.end)
}

// visit calls f with the keys of an interval in order, until f returns false.
func (x *index) visit(iv interval, f func(key string, e *entry) bool) {
	if iv.single {
		if e, ok := x.keys.Get(iv.key); ok {
			f(iv.key, e)
		}
		return
	}
	x.keys.Ascend(iv.key, func(key string, e *entry) bool {
		return (iv.open || key < iv.end) && f(key, e)
	})
}

// entry returns the entry of a key, and creates it if there is none.
func (x *index) entry(key string) *entry {
	e, ok := x.keys.Get(key)
	if !ok {
		e = &entry{}
		x.keys.Set(key, e)
		x.added(key)
	}
	return e
}
