package mvcc

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

// writer makes the changes of one revision. Everything that could refuse them must be checked
// before the first change.
type writer struct {
	s       *Store
	events  []*mvccpb.Event
	view    View  // opened when something must be read
	failure error // set if the storage has failed
}

func (s *Store) writer() *writer { return &writer{s: s} }

// revision returns the revision that reads in the transaction see: the current one before the first
// change, then the next one.
func (w *writer) revision() int64 {
	if len(w.events) > 0 {
		return w.s.meta.Revision + 1
	}
	return w.s.meta.Revision
}

// end makes the changes the current revision, if there are any.
func (w *writer) end() { w.s.meta.Revision = w.revision() }

func (w *writer) close() {
	if w.view != nil {
		w.view.Close()
	}
}

// fetch reads a version. After a failure, which stops the server, it returns an empty one.
func (w *writer) fetch(v version) *mvccpb.KeyValue {
	if w.view == nil {
		w.view = w.s.storage.View()
	}
	kv, err := w.s.fetch(w.view, v)
	if err != nil {
		w.failure = err
		return &mvccpb.KeyValue{}
	}
	return kv
}

func (w *writer) put(r *pb.PutRequest) *pb.PutResponse {
	rev := w.s.meta.Revision + 1
	response := &pb.PutResponse{Header: &pb.ResponseHeader{Revision: rev}}
	w.s.index.keys.update(r.Key, rev, func(e *entry) {
		kv := &mvccpb.KeyValue{
			Key:            r.Key,
			Value:          r.Value,
			CreateRevision: rev,
			ModRevision:    rev,
			Version:        e.number + 1,
			Lease:          r.Lease,
		}
		if e.live {
			kv.CreateRevision = e.created
			response.PrevKv = w.inherit(kv, r, e)
		}
		w.s.index.put(e, w.record(e, kv, mvccpb.PUT))
		w.s.attach(r.Key, e, LeaseID(kv.Lease))
	})
	return response
}

// inherit copies to kv what a put keeps of an existing key. It returns the key as it was, if the
// put asks for that.
func (w *writer) inherit(kv *mvccpb.KeyValue, r *pb.PutRequest, e *entry) (prev *mvccpb.KeyValue) {
	if r.IgnoreLease {
		kv.Lease = int64(e.lease)
	}
	if r.PrevKv || r.IgnoreValue {
		prev = w.fetch(e.last)
	}
	if r.IgnoreValue {
		kv.Value = prev.Value
	}
	if !r.PrevKv {
		return nil
	}
	return prev
}

// delete deletes a key that exists, and returns the version that it had. The event keeps key.
func (w *writer) delete(key []byte) (last version) {
	w.s.index.keys.update(key, w.s.meta.Revision+1, func(e *entry) {
		last = e.last
		w.s.index.end(key, e, w.record(e, &mvccpb.KeyValue{Key: key}, mvccpb.DELETE))
		w.s.attach(key, e, 0)
	})
	return last
}

// record adds a change of the key with entry e to the batch, the digest, the events and the pending
// changes.
func (w *writer) record(e *entry, kv *mvccpb.KeyValue, t mvccpb.Event_EventType) version {
	s := w.s
	r := Revision{s.meta.Revision + 1, int64(len(w.events))}
	value, err := kv.Marshal()
	if err != nil { // cannot happen
		w.failure = err
	}
	key := appendChangeKey(make([]byte, 0, tombstoneKeyLen), r, t == mvccpb.DELETE)
	s.write(Op{Key: key, Value: value})
	s.digest.addChange(e, r.Main, key, value, t == mvccpb.DELETE)
	s.batch.stored = append(s.batch.stored, r)
	size := len(key) + len(value)
	s.size += int64(size)
	if t == mvccpb.DELETE {
		kv = &mvccpb.KeyValue{Key: kv.Key, ModRevision: r.Main}
	}
	s.pending[r] = kv
	w.events = append(w.events, &mvccpb.Event{Type: t, Kv: kv})
	return version{main: r.Main, sub: uint32(r.Sub), size: uint32(size)}
}

func (w *writer) deleteRange(r *pb.DeleteRangeRequest) *pb.DeleteRangeResponse {
	response := &pb.DeleteRangeResponse{}
	keys := w.s.index.liveKeys(spanOf(r.Key, r.RangeEnd))
	for _, key := range keys {
		last := w.delete(key)
		if r.PrevKv {
			response.PrevKvs = append(response.PrevKvs, w.fetch(last))
		}
	}
	response.Deleted = int64(len(keys))
	response.Header = &pb.ResponseHeader{Revision: w.revision()}
	return response
}
