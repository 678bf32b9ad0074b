package backend

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/dgraph-io/badger/v4"
	"go.uber.org/zap"

	"zebu/internal/sys/vfs"
	"zebu/mvcc"
	"zebu/storage/backend/internal/badgerfiles"
)

// A segment is removed when it has no live values. The last ones may never be deleted, so they are
// moved to the current segment. A pass chooses sparse segments, and then reads all of Badger's
// records to find their values. That keeps the values in the order of their revisions.

const (
	// sparsePercent is the share of live bytes up to which a segment is emptied. At 50, no more
	// bytes are moved than become free.
	sparsePercent = 50
	// collectPercent is the same for Collect.
	collectPercent = 95
	// A pass begins when it would free a segment, and this part of all live bytes. So its cost for
	// each byte that it frees does not depend on the size of the store.
	passPart = 8
	// stepRecords is how many records a step of a pass reads. Commit waits meanwhile.
	stepRecords = 8192
)

// sparse returns the segments, except the current one, that have at most the given share of live
// bytes. It also reports whether they are worth a pass.
func (s *segments) sparse(percent int64) (numbers map[uint32]bool, due bool) {
	numbers = map[uint32]bool{}
	var gain int64
	for _, f := range s.all() {
		if f != s.current && !f.obsolete && 100*f.live.Load() <= percent*f.size {
			numbers[f.number] = true
			gain += f.size - f.live.Load()
		}
	}
	return numbers, gain >= max(s.full, s.liveBytes()/passPart)
}

// runMoves is the goroutine that empties sparse segments. Commit wakes it after deletions.
func (b *Backend) runMoves() {
	for {
		b.writeMu.Lock()
		from, due := b.segments.sparse(sparsePercent)
		b.writeMu.Unlock()
		if due {
			if err := b.empty(from); err != nil {
				b.log.Warn("cannot free the space of deleted etcd values", zap.Error(err))
				if !b.pause(moveRetry) {
					return
				}
				continue
			}
		}
		select {
		case <-b.deleted:
		case <-b.closing:
			return
		}
	}
}

// moveRetry is the time after which a pass that has failed is repeated.
const moveRetry = 30 * time.Second

// collectSegments empties all segments in which that gains anything to speak of.
func (b *Backend) collectSegments() error {
	b.writeMu.Lock()
	if f := b.segments.current; f != nil && 100*f.live.Load() <= collectPercent*f.size {
		b.segments.seal()
		b.wrote(nil)
	}
	from, _ := b.segments.sparse(collectPercent)
	b.writeMu.Unlock()
	return b.empty(from)
}

// empty moves all values out of the given segments, unless the Backend is closed before that. If
// the disk is nearly full, it makes several passes.
func (b *Backend) empty(from map[uint32]bool) error {
	if err := b.freeObsolete(0); err != nil {
		return err
	}
	for len(from) > 0 {
		part, err := b.takeFitting(from)
		if err != nil {
			return err
		}
		if err := b.pass(part); err != nil {
			return err
		}
	}
	return nil
}

// takeFitting takes as many segments out of from as the disk has space to empty, or returns a
// [SpaceError] if that is none. A pass that could not finish might free nothing, and would use up
// the space that clients need to delete keys.
func (b *Backend) takeFitting(from map[uint32]bool) (map[uint32]bool, error) {
	b.writeMu.Lock()
	defer b.writeMu.Unlock()
	left := slices.DeleteFunc(b.segments.all(), func(f *segment) bool {
		return !from[f.number] || f.obsolete
	})
	slices.SortFunc(left, func(x, y *segment) int { return cmp.Compare(x.live.Load(), y.live.Load()) })
	part, needed := map[uint32]bool{}, b.stepBytes()
	for _, f := range left {
		needed += f.live.Load()
		if err := b.CheckSpace(needed); err != nil {
			if len(part) == 0 {
				return nil, err
			}
			return part, nil
		}
		part[f.number] = true
		delete(from, f.number)
	}
	clear(from) // the others are empty already
	return part, nil
}

// pass moves all values out of the given segments, unless the Backend is closed before that. It
// removes each segment as soon as it can.
func (b *Backend) pass(from map[uint32]bool) (err error) {
	for next := []byte{changeKeyLetter}; next != nil && len(from) > 0 && b.pause(0); {
		if next, err = b.moveStep(from, next); err != nil {
			return err
		}
		if err := b.freeObsolete(0); err != nil {
			return err
		}
	}
	return nil
}

// stepBytes returns about how many bytes of values a step of a pass moves.
func (b *Backend) stepBytes() int64 { return b.db.Opts().MemTableSize / 2 }

// move is the records whose values one step moves.
type move struct {
	changes []mvcc.Op
	from    []extent
	next    []byte // the key at which the next step begins, or nil
}

// moveStep moves some values from the key start on. Nothing else is written meanwhile, so a record
// that it has read still exists when it replaces it.
func (b *Backend) moveStep(from map[uint32]bool, start []byte) (next []byte, err error) {
	b.writeMu.Lock()
	defer b.writeMu.Unlock()
	limit := b.stepBytes()
	if err := b.beginWrite(limit); err != nil {
		return nil, err
	}
	m, err := b.findMove(from, start, int(limit))
	if err == nil && len(m.changes) > 0 {
		err = b.writeMove(m)
	}
	if err != nil && !errors.Is(err, errNoSpaceForValues) {
		b.fail(err)
	}
	return m.next, err
}

// findMove reads about limit bytes of values that are in the given segments.
func (b *Backend) findMove(from map[uint32]bool, start []byte, limit int) (m move, err error) {
	r := b.segments.reader() // the values are live, so no view need keep their files
	defer r.close()
	txn := b.db.NewTransaction(false)
	defer txn.Discard()
	records := 0
	err = eachRecord(txn, start, func(item *badger.Item) (bool, error) {
		if records == stepRecords || limit <= 0 {
			m.next = item.KeyCopy(nil)
			return false, nil
		}
		records++
		e, ok, err := extentOf(item)
		if !ok || !from[e.segment] {
			return true, err
		}
		value, err := r.read(item.Key(), e)
		if err != nil {
			b.reportDamage(err)
			return false, err
		}
		m.changes = append(m.changes, mvcc.Op{Key: item.KeyCopy(nil), Value: bytes.Clone(value)})
		m.from = append(m.from, e)
		limit -= len(value)
		return true, nil
	})
	return m, err
}

// writeMove writes the values again, and replaces their records. A crash may leave any of the
// records as they were: both copies of the value exist until the new record is durable.
func (b *Backend) writeMove(m move) error {
	to, err := b.segments.write(m.changes)
	if vfs.IsDiskFull(err) {
		return fmt.Errorf("%w: %w", errNoSpaceForValues, err)
	}
	if err != nil {
		return err
	}
	w := b.writes()
	defer w.discard()
	for i, c := range m.changes {
		w.add(mvcc.Op{Key: c.Key, Value: appendRecord(nil, to[i], c.Value)}, extentMeta, true)
		if err := errors.Join(b.segments.refer(to[i]), b.segments.unrefer(m.from[i])); err != nil {
			return err
		}
	}
	if err := w.commit(); err != nil {
		return err
	}
	b.touch(w.total)
	b.wrote(nil)
	return nil
}

var errNoSpaceForValues = errors.New("no space to move values")

// eachRecord calls visit with the changes and commit records from the key start on, while it
// returns true and no error.
func eachRecord(txn *badger.Txn, start []byte, visit func(*badger.Item) (bool, error)) error {
	it, err := badgerfiles.NewIterator(txn, badger.IteratorOptions{})
	if err != nil {
		return err
	}
	defer it.Close()
	for it.Seek(start); it.Valid() && mvcc.IsChange(it.Item().Key()); it.Next() {
		if more, err := visit(it.Item()); !more || err != nil {
			return err
		}
	}
	return nil
}

// extentOf returns where the value of a record is, if it is in a segment.
func extentOf(item *badger.Item) (e extent, ok bool, err error) {
	if item.UserMeta() != extentMeta {
		return e, false, nil
	}
	err = item.Value(func(b []byte) (err error) {
		e, err = decodeExtent(b)
		return err
	})
	return e, err == nil, err
}
