package gateway

import (
	"context"
	"sync"
	"time"

	"go.uber.org/zap"
)

// maxSnapshots is the number of snapshots that are made and sent at the same time. One for a slow
// client may need as much disk space as the key space.
const maxSnapshots = 4

// snapshotSlots limits the number of concurrent snapshots to maxSnapshots.
type snapshotSlots struct {
	taken chan struct{} // one element for each snapshot
	log   *zap.Logger

	mu    sync.Mutex
	conns map[*clientConn]int // number of snapshots for each connection
}

func newSnapshotSlots(log *zap.Logger) *snapshotSlots {
	return &snapshotSlots{
		taken: make(chan struct{}, maxSnapshots),
		log:   log,
		conns: map[*clientConn]int{},
	}
}

// take waits for a slot. While it waits, it closes connections that have a slot but do not read.
func (s *snapshotSlots) take(ctx context.Context, r *reservation) (free func(), err error) {
	var conn *clientConn // nil for a client inside the process
	if r != nil {
		conn = r.conn
	}
	for {
		select {
		case s.taken <- struct{}{}:
			s.count(conn, 1)
			return func() { s.count(conn, -1); <-s.taken }, nil
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-time.After(stallInterval):
			s.closeSlowReaders(time.Now())
		}
	}
}

func (s *snapshotSlots) count(c *clientConn, more int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.conns[c] += more
	if s.conns[c] == 0 {
		delete(s.conns, c)
	}
}

func (s *snapshotSlots) closeSlowReaders(now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.conns {
		if c == nil {
			continue
		}
		c.unread.mu.Lock()
		stalled := c.isStalled(now)
		c.unread.mu.Unlock()
		if stalled {
			s.log.Warn("connection closed: the etcd client does not read its snapshot, and other "+
				"clients are waiting", zap.Stringer("client", c.RemoteAddr()))
			_ = c.Close()
			return
		}
	}
}
