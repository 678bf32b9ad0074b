package server

import (
	"context"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	grpcstatus "google.golang.org/grpc/status"

	"zebu/mvcc"
)

// Limits for the deliveries that wait in a stream, in number and in bytes. Above them the stream
// accepts no more, and its watches catch up later.
const (
	maxDeliveries    = 1024
	maxDeliveryBytes = 4 << 20
)

// maxKept is the capacity up to which a stream reuses its slice of deliveries.
const maxKept = 64

// watchStream is a stream of watches of one client.
type watchStream struct {
	e  *etcd
	id mvcc.StreamID

	mu      sync.Mutex
	waiting []mvcc.Delivery
	bytes   int // of the waiting deliveries
	given   []mvcc.Delivery
	wake    chan struct{} // contains a token while deliveries wait
	blocked bool          // the hub sends no more deliveries
	failed  error         // the error with which the stream ends
	// the client has asked for the progress; it is answered when the stream is synced
	progressRequested bool
}

// OpenWatches implements gateway.Node.
func (s *Server) OpenWatches() *watchStream {
	e := s.etcd
	e.mu.Lock()
	defer e.mu.Unlock()
	e.lastID++
	w := &watchStream{e: e, id: e.lastID, wake: make(chan struct{}, 1)}
	e.streams[w.id] = w
	return w
}

// hub locks the watches and calls f. If this server has no key space, it returns false and does not
// call f.
func (e *etcd) hub(f func(h *mvcc.Hub) []mvcc.Delivery) bool {
	e.s.state.RLock()
	defer e.s.state.RUnlock()
	e.s.watchMu.Lock()
	defer e.s.watchMu.Unlock()
	h := e.s.rep.EtcdHub()
	if h == nil {
		return false
	}
	e.deliver(h, f(h))
	return true
}

// deliver adds deliveries to their streams. The caller holds the state lock, or holds it for
// reading together with Server.watchMu.
func (e *etcd) deliver(h *mvcc.Hub, out []mvcc.Delivery) {
	for i := range out {
		e.mu.Lock()
		w := e.streams[out[i].Stream]
		e.mu.Unlock()
		if w == nil {
			continue
		}
		w.mu.Lock()
		w.waiting = append(w.waiting, out[i])
		w.bytes += out[i].Bytes
		if (len(w.waiting) >= maxDeliveries || w.bytes >= maxDeliveryBytes) && !w.blocked {
			w.blocked = true
			h.Block(w.id)
		}
		w.mu.Unlock()
		signal(w.wake)
	}
}

// endStreams ends all streams with an error. e is nil if the server has no etcd API.
func (e *etcd) endStreams(err error) {
	if e == nil {
		return
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, w := range e.streams {
		w.fail(err)
	}
}

func (w *watchStream) fail(err error) {
	w.mu.Lock()
	w.failed = err
	w.mu.Unlock()
	signal(w.wake)
}

// errNoKeySpace ends a stream if the client creates a watch while the server has no key space.
// Clients then continue at another server.
var errNoKeySpace = grpcstatus.Error(codes.Unavailable, "etcdserver: server waits for the key space from the leader")

// Create starts a watch.
func (w *watchStream) Create(r *pb.WatchCreateRequest) {
	if w.e.differs.Load() {
		w.fail(mvcc.ErrKeysDiffer)
		return
	}
	if !w.e.hub(func(h *mvcc.Hub) []mvcc.Delivery { return []mvcc.Delivery{h.Create(w.id, r)} }) {
		w.fail(errNoKeySpace)
		return
	}
	if r.StartRevision > 0 {
		signal(w.e.catchUp)
	}
}

// Cancel ends a watch.
func (w *watchStream) Cancel(watch int64) {
	w.e.hub(func(h *mvcc.Hub) []mvcc.Delivery { return h.Cancel(w.id, watch) })
}

// Progress requests a notification of how far the stream has progressed.
func (w *watchStream) Progress() {
	w.e.hub(func(h *mvcc.Hub) []mvcc.Delivery {
		out := h.Progress(w.id)
		w.mu.Lock()
		w.progressRequested = len(out) == 0
		w.mu.Unlock()
		return out
	})
}

// Next waits for deliveries.
func (w *watchStream) Next(ctx context.Context) ([]mvcc.Delivery, error) {
	for {
		w.mu.Lock()
		clear(w.given)
		if cap(w.given) > maxKept {
			w.given = nil
		}
		w.given, w.waiting, w.bytes = w.waiting, w.given[:0], 0
		blocked, failed := w.blocked, w.failed
		w.mu.Unlock()
		if failed != nil {
			return nil, failed
		}
		if blocked {
			w.e.hub(w.unblock)
			signal(w.e.catchUp)
		}
		if len(w.given) > 0 {
			return w.given, nil
		}
		select {
		case <-w.wake:
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-w.e.s.stopped:
			return nil, errStopped
		}
	}
}

// unblock lets the hub send more deliveries. It runs with the watches locked, so that the stream
// and the hub always agree whether the stream is blocked.
func (w *watchStream) unblock(h *mvcc.Hub) []mvcc.Delivery {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.blocked = false
	h.Unblock(w.id)
	return nil
}

// Close ends the stream.
func (w *watchStream) Close() {
	w.e.hub(func(h *mvcc.Hub) []mvcc.Delivery { h.CloseStream(w.id); return nil })
	w.e.mu.Lock()
	defer w.e.mu.Unlock()
	delete(w.e.streams, w.id)
}

// catchUpLoop sends missed events to the watches that are behind. At intervals it also sends
// progress notifications to the watches that have requested them and have received nothing since
// the last one.
func (e *etcd) catchUpLoop() {
	tick := time.NewTicker(e.s.cfg.Etcd.ProgressInterval)
	defer tick.Stop()
	for {
		select {
		case <-e.catchUp:
			if err := e.catchUpAll(); err != nil {
				e.committer.fail(err)
				return
			}
		case <-tick.C:
			e.hub((*mvcc.Hub).ProgressTick)
		case <-e.s.stopped:
			return
		}
	}
}

// catchUpAll reads and sends missed events until there are no more to read.
func (e *etcd) catchUpAll() error {
	for {
		var round *mvcc.CatchUp
		var view mvcc.View
		var failure error
		e.hub(func(h *mvcc.Hub) (out []mvcc.Delivery) {
			e.lagging.Store(false)
			store := e.s.rep.Etcd()
			if out, round, failure = h.StartCatchUp(store); round != nil {
				view = e.space.backend.View()
			} else if h.Lagging() > 0 {
				// The changes have not been written yet, or the streams are blocked.
				e.lagging.Store(true)
			}
			return out
		})
		if round == nil || failure != nil {
			e.answerProgress()
			return failure
		}
		err := round.Read(view)
		view.Close()
		if err != nil {
			return err
		}
		e.hub(func(h *mvcc.Hub) (out []mvcc.Delivery) {
			out, failure = h.FinishCatchUp(round, e.s.rep.Etcd())
			return out
		})
		if failure != nil {
			return failure
		}
	}
}

// answerProgress tries again to answer the streams whose clients have asked for the progress. That
// succeeds when the stream is synced.
func (e *etcd) answerProgress() {
	e.mu.Lock()
	var asking []*watchStream
	for _, w := range e.streams {
		w.mu.Lock()
		if w.progressRequested {
			asking = append(asking, w)
		}
		w.mu.Unlock()
	}
	e.mu.Unlock()
	for _, w := range asking {
		w.Progress()
	}
}
