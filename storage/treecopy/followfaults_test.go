package treecopy

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var errInjected = errors.New("injected")

// memoryStore is a tree in memory. Each request fails with the result of before, and a check with
// that of health.
type memoryStore struct {
	before func(context.Context) error
	health func() error

	mu    sync.Mutex
	tree  Tree
	queue *changeQueue
}

// set creates or deletes a node, with or without an event.
func (s *memoryStore) set(path string, exists, event bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.tree[path] = Node{}
	if !exists {
		delete(s.tree, path)
	}
	if event {
		s.queue.add(path)
	}
}

func (s *memoryStore) read(ctx context.Context, path string, _ bool) (*node, error) {
	if err := s.before(ctx); err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return newTreeSource(s.tree)[path], nil
}

func (s *memoryStore) write(ctx context.Context, changes []change, done outcome) error {
	err := s.before(ctx)
	for i := 0; i < len(changes) && err == nil; i++ {
		s.set(changes[i].path, changes[i].kind != remove, false)
		err = done(&changes[i], nil)
	}
	return err
}

func (s *memoryStore) watch(_ context.Context, q *changeQueue) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.queue = q
	return nil
}

func (s *memoryStore) flush(ctx context.Context) error {
	s.set("/a/late", true, true)
	return s.before(ctx)
}

func (s *memoryStore) begin(ctx context.Context) (int, error) { return -1, s.before(ctx) }
func (s *memoryStore) counter(ctx context.Context, _ string) (int32, error) {
	return 9, s.before(ctx)
}
func (s *memoryStore) prepare(ctx context.Context) error { return s.before(ctx) }
func (s *memoryStore) check(context.Context) error       { return s.health() }
func (s *memoryStore) reserved(string) bool              { return false }
func (s *memoryStore) accepts(string) bool               { return true }
func (s *memoryStore) close()                            {}

// followWithFault follows a creation, a deletion, a change that only a rescan finds, and one that
// is pending at the stop. It does so once per request, which it replaces with fault.
func followWithFault(
	t *testing.T, fault func(context.Context, context.CancelCauseFunc) error,
	check func(request int32, p Progress, err error),
) {
	for n := int32(1); ; n++ {
		ctx, stop := context.WithCancelCause(t.Context())
		var requests atomic.Int32
		before := func(ctx context.Context) error {
			if requests.Add(1) == n {
				return fault(ctx, stop)
			}
			return ctx.Err()
		}
		healthy := func() error { return nil }
		src := &memoryStore{before: before, health: healthy, tree: Tree{"/a": {}}}
		dst := &memoryStore{before: before, health: healthy, tree: Tree{}}
		m := newMirror(Options{ACL: ACLSkip, Delete: true, Include: []string{"/a"}})
		m.src, m.dst, m.filter = src, dst, &filter{include: []pattern{{"a"}}}
		done := make(chan error)
		go func() { done <- m.Follow(ctx, 100*time.Millisecond) }()
		for _, exists := range []bool{true, false} {
			time.Sleep(10 * time.Millisecond)
			src.set("/a/n0000000001", exists, true)
		}
		src.set("/a/missed", true, false)
		time.Sleep(100 * time.Millisecond)
		stop(nil)
		err := <-done
		if requests.Load() < n {
			require.NoError(t, err)
			assert.Equal(t, Tree{"/a": {}, "/a/late": {}, "/a/missed": {}}, dst.tree)
			return
		}
		check(n, m.Progress(), err)
	}
}

func TestEachFailedRequestEndsFollow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fail := func(context.Context, context.CancelCauseFunc) error { return errInjected }
		followWithFault(t, fail, func(request int32, _ Progress, err error) {
			require.ErrorIs(t, err, errInjected, "request %d", request)
		})
	})
}

func TestStopInterruptsOnlyFirstPass(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		interrupt := func(ctx context.Context, stop context.CancelCauseFunc) error {
			stop(errInjected)
			time.Sleep(time.Millisecond)
			return ctx.Err()
		}
		followWithFault(t, interrupt, func(request int32, p Progress, err error) {
			if p.Following {
				require.NoError(t, err, "request %d", request)
			} else {
				require.ErrorIs(t, err, errInjected, "request %d", request)
			}
		})
	})
}

func TestMonitorGivesUp(t *testing.T) {
	const lost = "lost the source, so changes are not copied: injected"
	for _, c := range []struct {
		stopped  bool
		patience time.Duration
		src, dst string // one character per second, x for an outage; the last one lasts
		end      string
		notices  []string
	}{
		{false, 2 * time.Second, "..x.x", "x", "6s source: injected", []string{lost, "the source is reachable again", lost}},
		{true, time.Hour, "x", ".", "5s source: injected", []string{lost}},
		{true, time.Hour, ".", "x", "5s destination: injected", nil},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			end := func(outages string) store {
				return &memoryStore{health: func() error {
					if outages[min(int(time.Since(began).Seconds()), len(outages)-1)] == 'x' {
						return errInjected
					}
					return nil
				}}
			}
			var notices []string
			m := newMirror(Options{Patience: c.patience, Notify: func(s string) { notices = append(notices, s) }})
			m.dst = end(c.dst)
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			following, stop := context.WithCancel(ctx)
			defer stop()
			if c.stopped {
				stop()
			}
			err := m.monitor(ctx, following, end(c.src))
			assert.Equal(t, c.end, fmt.Sprint(time.Since(began).Round(time.Second), " ", err))
			assert.Equal(t, c.notices, notices)
		})
	}
}
