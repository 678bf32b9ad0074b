package keyspace

import (
	"context"
	"time"

	"zebu/internal/sys/sleep"
	"zebu/mvcc"
)

const (
	// compactionPause is the time between two rounds of a compaction, and compactionStep is how
	// many changes are deleted with the state lock held. They leave processors and disk to the
	// clients. etcd has the same pause, and steps of the same size.
	compactionPause = 10 * time.Millisecond
	compactionStep  = 1000
	maxRoundSteps   = 16
)

// roundSteps returns the number of steps in a round of a compaction, if clients have replaced that
// many versions during the round before. Each may leave two records to delete, itself and a
// tombstone. A round waits behind the clients' batches, so a fixed number would fall behind them.
func roundSteps(replaced int64) int {
	return 1 + int(min(max(0, 2*replaced/compactionStep), maxRoundSteps-1))
}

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
	var store *mvcc.Store
	var replaced int64
	metrics, start, hasWorked := &s.env.Etcd.Keys, time.Now(), false
	for more := true; more; {
		s.state.Lock()
		steps := 1
		if store == s.current.Store {
			steps = roundSteps(store.Replaced() - replaced)
		}
		store, replaced = s.current.Store, s.current.Store.Replaced()
		s.state.Unlock()
		for ; steps > 0 && more; steps-- {
			var worked bool
			worked, more = s.compactStep()
			hasWorked = hasWorked || worked
		}
		done, queued := make(chan struct{}), time.Now()
		s.state.Lock()
		s.CommitThen(takeAll(s.current.Store.TakeBatch), func() { close(done) })
		s.state.Unlock()
		select {
		case <-done:
			if hasWorked {
				metrics.StoragePause.Observe(millisSince(queued))
			}
			sleep.For(ctx, pause)
		case <-ctx.Done():
			return ctx.Err()
		case <-s.committer.ended:
			return ErrStopped
		case <-s.env.Stopped():
			return ErrStopped
		}
	}
	if hasWorked {
		metrics.Compaction.Observe(millisSince(start))
		metrics.LastCompaction.SetToCurrentTime()
	}
	return nil
}

// compactStep reports whether a compaction was in progress, and whether it still is.
func (s *Service) compactStep() (worked, more bool) {
	s.state.Lock()
	defer s.state.Unlock()
	if !s.current.Store.Compacting() {
		return false, false
	}
	start := time.Now()
	more = s.current.Store.CompactStep(compactionStep)
	s.env.Etcd.Keys.IndexPause.Observe(millisSince(start))
	return true, more
}

func millisSince(t time.Time) float64 { return float64(time.Since(t)) / float64(time.Millisecond) }

// Defragment returns unused disk space to the file system, including that of the last compaction.
func (s *Service) Defragment(ctx context.Context) error {
	s.state.RLock()
	p := s.current
	if p == nil || s.closing {
		s.state.RUnlock()
		return mvcc.ErrNoLeader
	}
	release := backendOf(p).Retain()
	s.state.RUnlock()
	defer release()
	if err := backendOf(p).CheckSpace(0); err != nil {
		return err // there is no space to write the compaction either
	}
	if err := s.finishCompaction(ctx, 0); err != nil {
		return err
	}
	// The latest view keeps everything that has been deleted since it was opened.
	backendOf(p).Refresh()
	return backendOf(p).Collect()
}
