package mvcc

import (
	"errors"
	"fmt"
	"math"

	"go.etcd.io/etcd/api/v3/mvccpb"
)

// Changes are the events of one revision, in order.
type Changes struct {
	Revision int64
	Events   []*mvccpb.Event
}

// History returns the changes of the revisions in the range [from, to]. Compacted changes are
// missing. The history is complete from the compacted revision on.
func (s *Store) History(from, to int64) ([]Changes, error) {
	view := s.storage.View()
	defer view.Close()
	list, _, err := s.storedHistory(from, to).read(view, math.MaxInt)
	if err != nil {
		return nil, err
	}
	for rev := max(from, s.stored+1); rev <= to; rev++ {
		c := Changes{Revision: rev}
		for _, e := range s.pendingEvents(rev) {
			c.Events = append(c.Events, event(e.Kv, e.Type == mvccpb.DELETE))
		}
		list = append(list, c)
	}
	return list, nil
}

// errEnough ends a scan early.
var errEnough = errors.New("enough")

// historyRange is a range of revisions that are in the storage.
type historyRange struct {
	from, to int64
	digest   digest // the Store does not change its sums for these revisions any more
}

// storedHistory returns the part of the range [from, to] that is in the storage.
func (s *Store) storedHistory(from, to int64) historyRange {
	return historyRange{from: from, to: min(to, s.stored), digest: s.digest}
}

// read returns the changes of the range. It stops after the first revision with which the total
// size reaches limit. through is the last revision that it has read.
//
// It compares the changes after the last compaction with the digest. A check for gaps would not
// notice that the storage has lost the end of a revision.
func (h historyRange) read(view View, limit int) (list []Changes, through int64, err error) {
	if h.from > h.to {
		return nil, h.to, nil
	}
	var sum uint64
	through = h.to
	size := 0
	err = view.Scan(mainBound(h.from), mainBound(h.to+1), func(key, value []byte) error {
		r, tombstone, ok := parseChangeKey(key)
		if !ok {
			return fmt.Errorf("%w: key %x of a change", ErrDamaged, key)
		}
		if n := len(list); n > 0 && list[n-1].Revision != r.Main && size >= limit {
			through = list[n-1].Revision
			return errEnough
		}
		size += len(value)
		if r.Main > h.digest.first {
			sum += mix(uint64(recordChecksum(key, value)))
		}
		kv := &mvccpb.KeyValue{}
		if err := kv.Unmarshal(value); err != nil {
			return fmt.Errorf("%w: change %d.%d: %w", ErrDamaged, r.Main, r.Sub, err)
		}
		if tombstone {
			kv.ModRevision = r.Main
		}
		if n := len(list); n == 0 || list[n-1].Revision != r.Main {
			list = append(list, Changes{Revision: r.Main})
		}
		c := &list[len(list)-1]
		c.Events = append(c.Events, event(kv, tombstone))
		return nil
	})
	if err != nil && !errors.Is(err, errEnough) {
		return nil, 0, err
	}
	if sum != h.digest.sumUpTo(through)-h.digest.sumUpTo(h.from-1) {
		return nil, 0, fmt.Errorf("%w: changes of the revisions %d to %d are missing",
			ErrDamaged, h.from, through)
	}
	return list, through, nil
}

func event(kv *mvccpb.KeyValue, tombstone bool) *mvccpb.Event {
	if tombstone {
		return &mvccpb.Event{Type: mvccpb.DELETE, Kv: kv}
	}
	return &mvccpb.Event{Type: mvccpb.PUT, Kv: kv}
}
