package mvcc

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"

	"go.etcd.io/etcd/api/v3/mvccpb"
)

// The storage has the changes in the order of their revisions, so their keys are scattered over the
// index. To add them one by one would mostly wait for memory. So they are collected in groups, and
// the new keys of a group are added in the order of the index. While one group is added, the next
// one is read.

// A group is full when it has this many changes, or bytes of keys.
const (
	groupChanges  = 128 << 10
	groupKeyBytes = 8 << 20
)

// loadedChange is what the index needs of a change.
type loadedChange struct {
	version
	created, number  int64
	lease            LeaseID
	keyStart, keyEnd int // in [changeGroup.keys]
	checksum         uint32
	tombstone        bool
	added            bool
}

// changeGroup has consecutive changes.
type changeGroup struct {
	changes []loadedChange
	keys    []byte
	order   []sortedChange // by key, and then by revision
}

type sortedChange struct {
	word  uint64 // eight bytes of the key, at the depth that the sort has reached
	index int    // in [changeGroup.changes]
}

func (g *changeGroup) key(i int) []byte {
	return g.keys[g.changes[i].keyStart:g.changes[i].keyEnd]
}

// changeReader reads changes into groups. It does not use the Store, to which another goroutine may
// be adding a group.
type changeReader struct {
	revision int64
	gaps     gapChecker
	kv       mvccpb.KeyValue
	group    *changeGroup
}

// loadChanges adds all changes of a view to the index. See [Options.Background].
func (s *Store) loadChanges(view View, background func(task func()) (wait func())) error {
	reader := changeReader{
		revision: s.meta.Revision,
		gaps:     newGapChecker(s.meta.Scheduled),
		group:    &changeGroup{},
	}
	adding, wait := &changeGroup{}, func() {}
	var addErr error
	from, to := []byte{prefixChange}, []byte{prefixChange + 1}
	err := view.ScanOutlines(from, to, func(key []byte, o Outline) error {
		if g := reader.group; len(g.changes) >= groupChanges || len(g.keys) >= groupKeyBytes {
			g.sort()
			wait()
			if addErr != nil {
				return addErr
			}
			reader.group, adding = adding, g
			wait = background(func() { addErr = s.addGroup(g) })
		}
		return reader.read(key, o)
	})
	wait()
	if err := cmp.Or(addErr, err); err != nil {
		return err
	}
	reader.group.sort()
	return s.addGroup(reader.group)
}

func (l *changeReader) read(key []byte, o Outline) error {
	r, tombstone, ok := parseChangeKey(key)
	if !ok {
		return fmt.Errorf("%w: key %x of a change", ErrDamaged, key)
	}
	if r.Main > l.revision {
		return fmt.Errorf("%w: change %d.%d is above the revision", ErrDamaged, r.Main, r.Sub)
	}
	if err := l.gaps.add(r); err != nil {
		return err
	}
	l.kv = mvccpb.KeyValue{Key: l.kv.Key[:0], Value: l.kv.Value[:0]} // Unmarshal reuses both
	if err := l.kv.Unmarshal(o.KeyValue); err != nil {
		return fmt.Errorf("%w: change %d.%d: %w", ErrDamaged, r.Main, r.Sub, err)
	}
	g := l.group
	g.changes = append(g.changes, loadedChange{
		version:   version{main: r.Main, sub: uint32(r.Sub), size: uint32(len(key) + o.Size)},
		created:   l.kv.CreateRevision,
		number:    l.kv.Version,
		lease:     LeaseID(l.kv.Lease),
		keyStart:  len(g.keys),
		keyEnd:    len(g.keys) + len(l.kv.Key),
		checksum:  o.Checksum,
		tombstone: tombstone,
	})
	g.keys = append(g.keys, l.kv.Key...)
	return nil
}

// sort fills g.order.
func (g *changeGroup) sort() {
	g.order = slices.Grow(g.order[:0], len(g.changes))
	for i := range g.changes {
		g.order = append(g.order, sortedChange{index: i})
	}
	g.sortFrom(g.order, 0)
}

// sortFrom sorts changes whose keys are equal up to a depth, if zeros are added to shorter keys. It
// sorts by the next eight bytes first, which does not need the keys for each comparison.
func (g *changeGroup) sortFrom(list []sortedChange, depth int) {
	const minRun, maxDepth = 8, 128
	if len(list) < minRun || depth >= maxDepth {
		slices.SortFunc(list, func(a, b sortedChange) int {
			return cmp.Or(bytes.Compare(g.key(a.index), g.key(b.index)), a.index-b.index)
		})
		return
	}
	longest := 0
	for i := range list {
		var word [8]byte
		key := g.key(list[i].index)
		copy(word[:], key[min(depth, len(key)):])
		list[i].word, longest = binary.BigEndian.Uint64(word[:]), max(longest, len(key))
	}
	if longest <= depth {
		g.sortFrom(list, maxDepth)
		return
	}
	slices.SortFunc(list, func(a, b sortedChange) int { return cmp.Compare(a.word, b.word) })
	for len(list) > 0 {
		n := 1
		for n < len(list) && list[n].word == list[0].word {
			n++
		}
		if n > 1 {
			g.sortFrom(list[:n], depth+8)
		}
		list = list[n:]
	}
}

// addGroup adds the changes of a sorted group, and empties it. A put of a key that the index does
// not have may be added early, because it replaces nothing. All other changes keep their order,
// which is that of the queues for compaction.
func (s *Store) addGroup(g *changeGroup) (err error) {
	for i, next := range g.order {
		c, key := &g.changes[next.index], g.key(next.index)
		if c.tombstone || (i > 0 && bytes.Equal(key, g.key(g.order[i-1].index))) {
			continue
		}
		s.index.keys.update(key, c.main, func(e *entry) {
			if e.last == (version{}) {
				err = s.addLoaded(key, e, c)
			}
		})
		if err != nil {
			return err
		}
	}
	for i := range g.changes {
		c, key := &g.changes[i], g.key(i)
		s.size += int64(c.size)
		s.digest.addToHistory(c.main, c.checksum)
		if !c.added {
			s.index.keys.update(key, c.main, func(e *entry) { err = s.addLoaded(key, e, c) })
		}
		if err != nil {
			return err
		}
	}
	g.changes, g.keys = g.changes[:0], g.keys[:0]
	return nil
}

// addLoaded adds a change to the entry of its key.
func (s *Store) addLoaded(key []byte, e *entry, c *loadedChange) error {
	c.added = true
	s.digest.setCurrent(e, c.checksum, c.tombstone)
	compacted := c.main <= s.meta.Scheduled
	if c.tombstone {
		if !e.live && !compacted {
			return fmt.Errorf("%w: change %d.%d deletes what does not exist",
				ErrDamaged, c.main, c.sub)
		}
		s.index.end(key, e, c.version)
		s.attach(key, e, 0)
		return nil
	}
	s.index.put(e, c.version)
	if compacted {
		// Earlier changes may have been deleted.
		e.created, e.number = c.created, c.number
	}
	if e.created != c.created || e.number != c.number {
		return fmt.Errorf("%w: change %d.%d has version %d of its key instead of %d", ErrDamaged,
			c.main, c.sub, c.number, e.number)
	}
	s.attach(key, e, c.lease)
	return nil
}
