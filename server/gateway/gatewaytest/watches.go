package gatewaytest

import (
	"context"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/mvcc"
	"zebu/server/gateway"
	"zebu/server/internal/watchbudget"
)

// watches is a stream of watches. The node's lock guards all fields except ready.
type watches struct {
	node    *Node
	id      mvcc.StreamID
	queue   []mvcc.WatchResponse
	taken   []mvcc.WatchResponse // the result of the last call of Next
	blocked bool
	ended   error
	ready   chan struct{} // wakes Next
}

// OpenWatches implements gateway.Node.
func (n *Node) OpenWatches() gateway.Watches {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.last++
	w := &watches{node: n, id: n.last, ready: make(chan struct{}, 1), ended: n.failure}
	n.streams[w.id] = w
	return w
}

// enqueue adds responses to the queues of their streams. It blocks a stream whose queue is full.
// The caller holds mu.
func (n *Node) enqueue(list []mvcc.WatchResponse) {
	for _, d := range list {
		w := n.streams[d.Stream]
		if w == nil {
			continue
		}
		w.queue = append(w.queue, d)
		if len(w.queue) >= maxQueue && !w.blocked {
			w.blocked = true
			n.hub.Block(w.id)
		}
		w.notify()
	}
}

// catchUp sends old events to watches that lag behind, until no more can catch up. The caller holds
// mu.
func (n *Node) catchUp() error {
	for n.hub.Lagging() > 0 {
		list, job, err := n.hub.StartCatchUp(n.store)
		n.enqueue(list)
		if err != nil || job == nil {
			return err
		}
		view := n.storage.View()
		err = job.Read(view)
		view.Close()
		if err != nil {
			return err
		}
		list, err = n.hub.FinishCatchUp(job, n.store)
		n.enqueue(list)
		if err != nil {
			return err
		}
	}
	return nil
}

func (w *watches) notify() {
	select {
	case w.ready <- struct{}{}:
	default:
	}
}

func (w *watches) end(why error) {
	w.ended = why
	w.notify()
}

// do calls f with the lock held, queues the result, and lets watches catch up.
func (w *watches) do(f func(*mvcc.Hub) []mvcc.WatchResponse) {
	n := w.node
	n.mu.Lock()
	defer n.mu.Unlock()
	n.enqueue(f(n.hub))
	if err := n.catchUp(); err != nil {
		n.failure = err
	}
}

// Create implements gateway.Watches.
func (w *watches) Create(r *pb.WatchCreateRequest) {
	w.do(func(h *mvcc.Hub) []mvcc.WatchResponse { return []mvcc.WatchResponse{h.Create(w.id, r)} })
}

// Cancel implements gateway.Watches.
func (w *watches) Cancel(watch int64) {
	w.do(func(h *mvcc.Hub) []mvcc.WatchResponse { return h.Cancel(w.id, watch) })
}

// Progress implements gateway.Watches.
func (w *watches) Progress() {
	w.do(func(h *mvcc.Hub) []mvcc.WatchResponse { return h.Progress(w.id) })
}

// UseJSON implements gateway.Watches. The node does not limit the memory of watches.
func (w *watches) UseJSON(watchbudget.JSON) {}

// Holdings implements gateway.Watches.
func (w *watches) Holdings() (own, excess int64, lacks bool) { return 0, 0, false }

// Next implements gateway.Watches.
func (w *watches) Next(ctx context.Context) ([]mvcc.WatchResponse, error) {
	for {
		if list, err := w.take(); len(list) > 0 || err != nil {
			return list, err
		}
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-w.ready:
		}
	}
}

func (w *watches) take() ([]mvcc.WatchResponse, error) {
	n := w.node
	n.mu.Lock()
	defer n.mu.Unlock()
	if w.ended != nil {
		return nil, w.ended
	}
	clear(w.taken)
	w.taken, w.queue = w.queue, w.taken[:0]
	if !w.blocked {
		return w.taken, nil
	}
	w.blocked = false
	n.hub.Unblock(w.id)
	return w.taken, n.catchUp()
}

// Close implements gateway.Watches.
func (w *watches) Close() {
	n := w.node
	n.mu.Lock()
	defer n.mu.Unlock()
	n.hub.CloseStream(w.id)
	delete(n.streams, w.id)
}
