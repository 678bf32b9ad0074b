package recipes

import (
	"context"
	"errors"
	"fmt"
	"math"
	"path"
	"strconv"
	"sync"

	"github.com/go-zookeeper/zk"
)

// SegmentIDs returns unique numbers. It reserves a range of them with one compare-and-set, and
// reserves the next range when half of the current one is used. Most calls therefore need no round
// trip, and a short outage of the servers does not delay them.
//
// No number is returned twice, in whatever session. The numbers of different clients are in no
// order. Numbers that a client has reserved but not returned before it ends are skipped.
type SegmentIDs struct {
	c    *Client
	path string
	size int64

	mu          sync.Mutex
	next, end   int64    // what is left of the current range
	nextSegment *segment // the next range
}

// segment is a range that is being reserved. The other fields are set when done is closed.
type segment struct {
	done       chan struct{}
	first, end int64
	err        error
}

// NewSegmentIDs returns numbers from 1, in ranges of the given size. The node at the path contains
// the first number that is not reserved, in decimal.
func NewSegmentIDs(c *Client, p string, size int) *SegmentIDs {
	return &SegmentIDs{c: c, path: path.Clean(p), size: int64(max(size, 1))}
}

// Next returns a number. It waits only if the current range is used up before the next one is
// reserved.
func (s *SegmentIDs) Next(ctx context.Context) (int64, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.next == s.end {
		p := s.prefetch()
		s.mu.Unlock()
		err := s.c.await(ctx, p.done)
		s.mu.Lock()
		if err != nil {
			return 0, fmt.Errorf("ids %s: %w", s.path, err)
		}
		if s.nextSegment == p { // no other goroutine has taken it
			s.nextSegment = nil
			if p.err != nil {
				return 0, fmt.Errorf("ids %s: %w", s.path, p.err)
			}
			s.next, s.end = p.first, p.end
		}
	}
	id := s.next
	s.next++
	if s.end-s.next <= s.size/2 {
		s.prefetch()
	}
	return id, nil
}

// prefetch starts to reserve a range, unless that is already in progress. The caller holds s.mu.
func (s *SegmentIDs) prefetch() *segment {
	if s.nextSegment == nil {
		p := &segment{done: make(chan struct{}), err: ErrClosed}
		s.nextSegment = p
		started := s.c.spawn(func() {
			defer close(p.done)
			p.first, p.end, p.err = s.reserve(context.Background()) // ends with the client
		})
		if !started {
			close(p.done)
		}
	}
	return s.nextSegment
}

// reserve takes the next range. If the connection is lost during the request, it skips the range
// that it may have reserved.
func (s *SegmentIDs) reserve(ctx context.Context) (first, end int64, err error) {
	for {
		n, err := s.c.get(ctx, s.path)
		if errors.Is(err, zk.ErrNoNode) {
			if err := s.c.ensure(ctx, s.path); err != nil {
				return 0, 0, err
			}
			continue
		}
		if err != nil {
			return 0, 0, err
		}
		first := int64(1)
		if len(n.data) > 0 {
			if first, err = strconv.ParseInt(string(n.data), 10, 64); err != nil {
				return 0, 0, err
			}
		}
		if first > math.MaxInt64-s.size {
			return 0, 0, fmt.Errorf("no range of %d numbers is left after %d", s.size, first)
		}
		next := strconv.AppendInt(nil, first+s.size, 10)
		_, err = s.c.compareAndSet(ctx, s.path, next, n.stat.Version)
		switch {
		case err == nil:
			return first, first + s.size, nil
		case !errors.Is(err, zk.ErrBadVersion) && !transient(err):
			return 0, 0, err
		}
	}
}
