package keyspace

import (
	"bytes"
	"cmp"
	"context"
	"slices"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"zebu/internal/sys/sleep"
	"zebu/mvcc"
	"zebu/server/internal/watchbudget"
)

// A response that does not fit into [watchMemory] is queued without its large values. Its stream
// reads them again when it is about to send the response.

// stepBytes limits the values that a stream reads while it holds the state lock.
const stepBytes = 256 << 10

// reasonTooLarge is a reason for cancelling a watch.
const reasonTooLarge = "zebu: the events of the next revision do not fit into memory as JSON"

// omitted stands for a value that must be read again.
var omitted = []byte{0}

func isOmitted(kv *mvccpb.KeyValue) bool {
	return kv != nil && len(kv.Value) == 1 && &kv.Value[0] == &omitted[0]
}

// withoutLargeValues returns a copy of events that keeps none of their large values in memory.
func withoutLargeValues(events []*mvccpb.Event) []*mvccpb.Event {
	omit := func(kv *mvccpb.KeyValue) *mvccpb.KeyValue {
		if !isLarge(kv) {
			return kv
		}
		key := bytes.Clone(kv.Key) // it may be in one allocation with the value
		return &mvccpb.KeyValue{Key: key, ModRevision: kv.ModRevision, Value: omitted}
	}
	events = slices.Clone(events)
	for i, e := range events {
		if isLarge(e.Kv) || isLarge(e.PrevKv) {
			events[i] = &mvccpb.Event{Type: e.Type, Kv: omit(e.Kv), PrevKv: omit(e.PrevKv)}
		}
	}
	return events
}

// outlet is the part of a [WatchStream] that only the caller of Next uses.
type outlet struct {
	returned, rest []mvcc.WatchResponse // parts of given
	cancelled      map[int64]bool       // watches whose remaining responses are skipped
	json           watchbudget.JSON
}

// UseJSON implements gateway.Watches.
func (w *WatchStream) UseJSON(json watchbudget.JSON) { w.json = json }

// Next waits for responses: some small ones, or one large one. The caller must have sent the
// previous ones, because their memory no longer counts.
func (w *WatchStream) Next(ctx context.Context) (_ []mvcc.WatchResponse, err error) {
	for isSkipped := true; isSkipped; isSkipped = w.skips(&w.returned[0]) {
		w.release(len(w.returned))
		clear(w.returned)
		w.returned = nil
		if len(w.rest) == 0 {
			w.rest = nil // an idle stream keeps no large slice
			if w.rest, err = w.dequeue(ctx); err != nil {
				return nil, err
			}
		}
		n := w.countNext()
		w.returned, w.rest = w.rest[:n], w.rest[n:]
	}
	if err := w.prepare(ctx, &w.returned[0]); err != nil {
		return nil, err
	}
	return w.returned, nil
}

// countNext returns how many responses are sent together. Only single ones can be deferred, too
// large or skipped.
func (w *WatchStream) countNext() int {
	if len(w.cancelled) > 0 {
		return 1
	}
	size := 0
	for i := range w.rest {
		size += w.rest[i].Bytes
		if size > watchbudget.SmallResponse {
			return max(i, 1)
		}
	}
	return len(w.rest)
}

// prepare waits for the memory that a response needs besides its place in the queue, and reads the
// values that it lacks. It may replace the response with a cancellation.
func (w *WatchStream) prepare(ctx context.Context, r *mvcc.WatchResponse) error {
	if w.json.MaxSize > 0 && r.Bytes > w.json.MaxSize && !r.Fragment {
		w.cancelAt(r, r.Events[len(r.Events)-1].Kv.ModRevision+1, reasonTooLarge)
	}
	if r.Bytes <= watchbudget.SmallResponse {
		return nil
	}
	forJSON := int64(w.json.Copies) * int64(min(r.Bytes, w.json.MaxSize))
	lacking := w.omittedFromFirst()
	if err := w.borrow(ctx, forJSON+lacking); err != nil || lacking == 0 {
		return err
	}
	return w.complete(ctx, r)
}

// complete reads the values that a response lacks, or replaces it with a cancellation.
func (w *WatchStream) complete(ctx context.Context, r *mvcc.WatchResponse) (err error) {
	r.Events = slices.Clone(r.Events) // other streams share them
	events, first, compacted := r.Events, r.Events[0].Kv.ModRevision, int64(0)
	step := func(store *mvcc.Store) {
		for size := 0; len(events) > 0 && size < stepBytes && err == nil; events = events[1:] {
			events[0], err = withValues(events[0], store)
			size += events[0].Size()
		}
		if err == mvcc.ErrCompacted {
			compacted = store.Compacted()
		}
	}
	for len(events) > 0 && err == nil {
		if w.service.differs.Load() {
			return mvcc.ErrKeysDiffer
		}
		if !w.service.Read(step) && !w.service.waitIfStalled(ctx) {
			return cmp.Or(ctx.Err(), errNoKeySpace)
		}
	}
	switch {
	case compacted == 0:
		return err
	case first < compacted: // as for any watch that is behind
		w.cancelAt(r, compacted, "")
	default:
		w.cancelAt(r, compacted, mvcc.ReasonCompacted)
	}
	return nil
}

// withValues returns an event with the values that it lacks.
func withValues(e *mvccpb.Event, store *mvcc.Store) (_ *mvccpb.Event, err error) {
	if !isOmitted(e.Kv) && !isOmitted(e.PrevKv) {
		return e, nil
	}
	rev := e.Kv.ModRevision
	read := func(kv *mvccpb.KeyValue, at func([]byte, int64) (*mvccpb.KeyValue, error),
	) *mvccpb.KeyValue {
		if err != nil || !isOmitted(kv) {
			return kv
		}
		var found *mvccpb.KeyValue
		found, err = at(kv.Key, rev)
		switch {
		case err != nil || (found != nil && found.ModRevision == kv.ModRevision):
		case rev <= store.Compacted():
			err = mvcc.ErrCompacted
		default: // a snapshot has replaced the key space
			err = errNoKeySpace
		}
		return found
	}
	kv, previous := read(e.Kv, store.PutAt), read(e.PrevKv, store.PrevKV)
	return &mvccpb.Event{Type: e.Type, Kv: kv, PrevKv: previous}, err
}

// waitIfStalled reports whether a failed read should be repeated, because a stall ends no stream
// here. It pauses first.
func (s *Service) waitIfStalled(ctx context.Context) bool {
	r := s.state.RLockUnlessStalled()
	if r == nil {
		return sleep.For(ctx, unblockRetry)
	}
	defer s.state.RUnlock()
	return s.IsOpen(r) && !r.EtcdBehind() // the stall has just ended
}

// cancelAt replaces a response with the cancellation of its watch, which can resume at a revision.
func (w *WatchStream) cancelAt(r *mvcc.WatchResponse, revision int64, reason string) {
	id := r.Watch
	*r = mvcc.WatchResponse{
		Stream:          w.id,
		Watch:           id,
		Canceled:        true,
		CompactRevision: revision,
		Reason:          reason,
	}
	w.service.logCancellation(r)
	if w.cancelled == nil {
		w.cancelled = map[int64]bool{}
	}
	w.cancelled[id] = true
	ends := func(r mvcc.WatchResponse) bool { return r.Watch == id && r.Canceled }
	w.service.withHub(func(h *mvcc.Hub, _ *mvcc.Store) []mvcc.WatchResponse {
		w.mu.Lock()
		defer w.mu.Unlock()
		if slices.ContainsFunc(w.rest, ends) || slices.ContainsFunc(w.waiting, ends) {
			return nil // a new watch may have its id
		}
		return h.Cancel(w.id, id)
	})
}

// skips reports whether a response follows such a cancellation. The last one is that of the hub.
func (w *WatchStream) skips(r *mvcc.WatchResponse) bool {
	if r.Created { // a refusal has the id NoWatch, which a client can also give to a watch
		return false
	}
	isSkipped := w.cancelled[r.Watch]
	if r.Canceled {
		delete(w.cancelled, r.Watch)
	}
	return isSkipped
}
