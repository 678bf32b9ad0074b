package keyspace

import (
	"context"
	"slices"

	"zebu/mvcc"
	"zebu/proto"
)

// This file has a stream's part of [watchMemory].

// blockHeavyStreams blocks the streams that hold more unshared bytes than allowed.
func (s *Service) blockHeavyStreams(h *mvcc.Hub, allowance int64) {
	forBursts, now := s.memory.burstAllowance(), s.env.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, w := range s.streams {
		w.mu.Lock()
		allowed := allowance
		if w.keepsUp(now) {
			allowed = max(allowance, forBursts)
		}
		if !w.blocked && w.unshared() > allowed {
			w.blocked = true
			h.Block(w.id)
		}
		w.mu.Unlock()
	}
}

// keepsUp reports whether the stream holds only new events that it has just got. The caller holds
// mu.
func (w *WatchStream) keepsUp(now proto.Millis) bool {
	i := slices.IndexFunc(w.held, func(h *holding) bool { return h != nil })
	return i >= 0 && now < w.held[i].freshUntil
}

// unshared returns the stream's part of the memory. The caller holds mu.
func (w *WatchStream) unshared() int64 {
	sum := w.borrowed.bytes
	for _, h := range w.held {
		if h != nil {
			sum += h.bytes / h.streams.Load()
		}
	}
	return sum
}

// Holdings implements gateway.Watches.
func (w *WatchStream) Holdings() (own, excess int64, lacks bool) {
	m := &w.service.memory
	excess = m.excess()
	if excess <= 0 {
		return 0, excess, false
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	withoutRoom := m.withoutRoom.Load()
	lacks = w.awaitsLoan.Load() || (withoutRoom != nil && (*withoutRoom)[w.id])
	// New events cannot wait. Large ones that found no room count as if they did.
	overdraws := func(h *holding) bool { return h != nil && h.isLate && h.small > minAllowance }
	lacks = lacks || slices.ContainsFunc(w.held, overdraws)
	return w.unshared(), excess, lacks
}

// omittedFromFirst returns the bytes of the values that the oldest unread response lacks.
func (w *WatchStream) omittedFromFirst() int64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.isClosed {
		return 1 // it is not known any more, and borrow fails
	}
	return w.held[0].omitted
}

// borrow waits for memory, which the stream keeps until its client has read the next response.
func (w *WatchStream) borrow(ctx context.Context, bytes int64) error {
	if bytes == 0 {
		return nil
	}
	w.awaitsLoan.Store(true)
	l, err := w.service.memory.borrow(ctx, bytes)
	w.awaitsLoan.Store(false)
	if err != nil {
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.isClosed {
		w.service.memory.giveBack(l)
		return context.Canceled
	}
	w.borrowed = l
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
	w.borrowed = loan{}
}
