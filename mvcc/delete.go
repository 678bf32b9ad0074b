package mvcc

import (
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

// A small request can delete millions of keys, and the server does nothing else meanwhile. So a
// deletion passes the index once, allocates for many keys together, and reads no values.

func (w *writer) deleteRange(r *pb.DeleteRangeRequest) *pb.DeleteRangeResponse {
	w.s.counts.Deletes++
	keys, tree := spanOf(r.Key, r.RangeEnd), &w.s.index.keys
	rev := w.s.meta.Revision + 1
	response := &pb.DeleteRangeResponse{Deleted: tree.root.count(keys, rev, countExisting)}
	w.expect(int(response.Deleted))
	wantsPrevious := r.PrevKv && w.hasCaller && response.Deleted > 0
	var previous []version
	if wantsPrevious {
		previous = make([]version, 0, response.Deleted)
	}
	tree.updateExisting(keys, rev, func(key []byte, e *entry) {
		if wantsPrevious {
			previous = append(previous, e.last)
		}
		w.delete(key, e)
		w.s.attach(key, e, 0)
	})
	if wantsPrevious {
		w.readPreviousLater(previous, func(all *pb.RangeResponse) { response.PrevKvs = all.Kvs })
	}
	response.Header = &pb.ResponseHeader{Revision: w.revision()}
	return response
}

// deleteLeased deletes the keys of a lease.
func (w *writer) deleteLeased(id LeaseID) {
	s, all, n := w.s, leasedSpan(id), 0
	s.leased.root.visit(all, func(_ *keyData, offsets []int, _ []leasedKey) bool {
		n += len(offsets)
		return true
	})
	w.expect(n)
	s.counts.Deletes += int64(n)
	s.visitLeased(id, func(key []byte) {
		s.index.keys.update(key, s.meta.Revision+1, func(e *entry) {
			w.delete(key, e)
			e.lease = 0
		})
	})
	s.leased.removeSpan(all)
}

// delete deletes a key that exists, during an update of its entry. It keeps no bytes of key.
func (w *writer) delete(key []byte, e *entry) {
	w.s.index.end(key, e, w.record(e, &mvccpb.KeyValue{Key: key}, mvccpb.DELETE))
}

// expect announces n changes.
func (w *writer) expect(n int) {
	w.space.expected = n
	w.events = slices.Grow(w.events, n)
	w.s.batch.Ops = slices.Grow(w.s.batch.Ops, n+2) // also for a lease, and the meta record
}

// changeSpace allocates the memory for changes.
type changeSpace struct {
	expected int // the number of changes that are known to follow
	events   []eventSpace
	bytes    []byte
}

type eventSpace struct {
	event mvccpb.Event
	kv    mvccpb.KeyValue
}

// An allocation is for at most this many changes and bytes, because one event keeps all of it.
const (
	bulkChanges = 128
	bulkBytes   = 16 << 10
)

// take returns the memory for a change whose record has at most size bytes.
func (c *changeSpace) take(size int) (event *eventSpace, record []byte) {
	n := min(max(c.expected, 1), bulkChanges)
	c.expected--
	if len(c.events) == 0 {
		c.events = make([]eventSpace, n)
	}
	if len(c.bytes) < size {
		c.bytes = make([]byte, max(size, min(n*size, bulkBytes)))
	}
	event, record = &c.events[0], c.bytes[:0:size]
	c.events, c.bytes = c.events[1:], c.bytes[size:]
	return event, record
}

// prevKVs is [Store.PrevKV] for many events.
func (s *Store) prevKVs(events []*mvccpb.Event) ([]*mvccpb.KeyValue, error) {
	versions := make([]version, 0, len(events))
	existed := make([]bool, len(events))
	for i, e := range events {
		if v, ok := s.findPrevious(e.Kv.Key, e.Kv.ModRevision); ok {
			versions, existed[i] = append(versions, v), true
		}
	}
	read := Read{versions: versions}
	read.retain(s, versions)
	defer read.Close()
	found, err := read.readValues(versions, func(int) error { return nil })
	if err != nil {
		return nil, err
	}
	kvs := make([]*mvccpb.KeyValue, len(events))
	for i := range kvs {
		if existed[i] {
			kvs[i], found = found[0], found[1:]
		}
	}
	return kvs, nil
}
