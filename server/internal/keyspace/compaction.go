package keyspace

import (
	"context"
	"time"

	"zebu/internal/sys/sleep"
	"zebu/mvcc"
)

// compactionPause is the time between two steps of a compaction. It leaves processors and disk to
// the clients. etcd has the same pause, and steps of the same size.
const compactionPause = 10 * time.Millisecond

// compactLoop deletes old revisions after each compaction.
func (s *Service) compactLoop() {
	for {
		select {
		case <-s.compact:
		case <-s.env.Stopped():
			return
		}
		if s.finishCompaction(context.Background(), compactionPause) != nil {
			return
		}
	}
}

// finishCompaction deletes the revisions that the last compaction has made unnecessary, in small
// steps. It waits until the deletions have been written.
func (s *Service) finishCompaction(ctx context.Context, pause time.Duration) error {
	for more := true; more; {
		done := make(chan struct{})
		s.state.Lock()
		p := s.current
		more = p.store.CompactStep(1000)
		s.CommitThen(takeAll(p.store.Take), func() { close(done) })
		s.state.Unlock()
		select {
		case <-done:
			sleep.For(ctx, pause)
		case <-ctx.Done():
			return ctx.Err()
		case <-s.committer.ended:
			return ErrStopped
		case <-s.env.Stopped():
			return ErrStopped
		}
	}
	return nil
}

// Defragment returns unused disk space to the file system, including that of the last compaction.
func (s *Service) Defragment(ctx context.Context) error {
	s.state.RLock()
	p := s.current
	if p == nil || s.closing {
		s.state.RUnlock()
		return mvcc.ErrNoLeader
	}
	release := p.backend.Retain()
	s.state.RUnlock()
	defer release()
	if err := p.backend.CheckSpace(0); err != nil {
		return err // there is no space to write the compaction either
	}
	if err := s.finishCompaction(ctx, 0); err != nil {
		return err
	}
	// The latest view keeps everything that has been deleted since it was opened.
	p.backend.Refresh()
	return p.backend.Collect()
}
