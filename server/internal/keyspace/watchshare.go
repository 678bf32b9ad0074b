package keyspace

import (
	"context"
	"slices"

	"zebu/internal/optional"
	"zebu/mvcc"
)

// This file has a stream's part of [watchMemory].

var _ optional.CountedWatches = (*WatchStream)(nil)

// blockHeavyStreams blocks the streams that hold more unshared bytes than allowed.
func (s *Service) blockHeavyStreams(h *mvcc.Hub, allowance int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, w := range s.streams {
		w.mu.Lock()
		if !w.blocked && w.unshared() > allowance {
			w.blocked = true
			h.Block(w.id)
		}
		w.mu.Unlock()
	}
}

// unshared returns the stream's part of the memory. The caller holds mu.
func (w *WatchStream) unshared() int64 {
	sum := w.borrowed
	for _, h := range w.held {
		if h != nil {
			sum += h.bytes / h.streams.Load()
		}
	}
	return sum
}

// Holdings implements [optional.CountedWatches].
func (w *WatchStream) Holdings() (own, excess int64) {
	excess = w.service.memory.excess()
	if excess > 0 {
		w.mu.Lock()
		defer w.mu.Unlock()
		own = w.unshared()
	}
	return own, excess
}

// isFirstDeferred reports whether the oldest unread response lacks its large values.
func (w *WatchStream) isFirstDeferred() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.isClosed || w.held[0].isDeferred
}

// borrow waits for memory, which the stream keeps until its client has read the next response.
func (w *WatchStream) borrow(ctx context.Context, bytes int64) error {
	if bytes == 0 {
		return nil
	}
	if err := w.service.memory.borrow(ctx, bytes); err != nil {
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.isClosed {
		w.service.memory.giveBack(bytes)
		return context.Canceled
	}
	w.borrowed = bytes
	return nil
}

// release frees the memory of the oldest n responses, or of all if there are fewer.
func (w *WatchStream) release(n int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	n = min(n, len(w.held))
	for _, h := range w.held[:n] {
		w.service.memory.release(h)
	}
	w.held = slices.Delete(w.held, 0, n)
	if len(w.held) == 0 && cap(w.held) > maxKept {
		w.held = nil
	}
	w.service.memory.giveBack(w.borrowed)
	w.borrowed = 0
}
