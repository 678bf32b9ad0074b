package keyspace

import (
	"errors"
	"io"
	"slices"
	"sync"

	"go.uber.org/zap"

	"zebu/mvcc"
	"zebu/replica"
	"zebu/server/internal/env"
	"zebu/storage/replicastore"
)

// Transfer is the key space as it is sent to a learner or to a backup. It contains a view, which
// must be closed even if it is never sent.
type Transfer struct {
	ready          chan mvcc.View // contains the view as soon as it is open
	committerEnded <-chan struct{}
	tail           []replica.EtcdTxn

	mu   sync.Mutex // held while the key space is written
	done bool
}

// NewTransfer returns the current state of the key space. batches must contain all changes that the
// committer has not got yet. tail is sent after the keys. The caller holds the state lock.
func (s *Service) NewTransfer(batches []*mvcc.Batch, tail []replica.EtcdTxn) *Transfer {
	t := &Transfer{ready: make(chan mvcc.View, 1), committerEnded: s.committer.ended, tail: tail}
	p := s.current
	s.CommitThen(batches, func() { t.ready <- backendOf(p).View() })
	return t
}

// TransferAll is NewTransfer with all changes so far. It returns nil if there is no key space. s
// may be nil.
func (s *Service) TransferAll() *Transfer {
	if s == nil || s.current == nil {
		return nil
	}
	return s.NewTransfer(takeAll(s.current.Store.ForceTakeBatch), nil)
}

// Size returns about how many bytes a transfer would have. s may be nil. The caller does not hold
// the state lock.
func (s *Service) Size() int64 {
	if s == nil {
		return 0
	}
	s.state.RLock() // a compaction changes the size
	defer s.state.RUnlock()
	if s.current == nil {
		return 0
	}
	return s.current.Store.Size()
}

// IsDone reports whether the view has been sent or closed.
func (t *Transfer) IsDone() bool {
	if !t.mu.TryLock() {
		return false
	}
	defer t.mu.Unlock()
	return t.done
}

// Take returns the view at the first call. It returns nil at later calls, or if the view could not
// be opened.
func (t *Transfer) Take() mvcc.View {
	if t.done {
		return nil
	}
	t.done = true
	select {
	case v := <-t.ready:
		return v
	case <-t.committerEnded:
	}
	select {
	case v := <-t.ready:
		return v
	default:
		return nil
	}
}

// Close closes the view, unless it has been taken.
func (t *Transfer) Close() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if v := t.Take(); v != nil {
		v.Close()
	}
}

// Send writes the key space after the snapshot.
func (t *Transfer) Send(w io.Writer) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	v := t.Take()
	if v == nil {
		return errors.New("the etcd key space is closed")
	}
	defer v.Close()
	return replicastore.SendKeys(w, v, t.tail)
}

// Receive registers a key space that came with a leader's snapshot. The caller must pass it to
// Replace or to Discard.
func (s *Service) Receive(p *replicastore.OpenKeys) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.received = append(s.received, p)
}

// Replace makes p, which was received with a leader's snapshot, the key space in use. The caller
// holds the state lock.
func (s *Service) Replace(p *replicastore.OpenKeys) {
	s.forgetReceived(p)
	old := s.current
	s.current = p
	s.stopOnDamage(p)
	if old != nil {
		s.earlierCounts = addCounts(s.earlierCounts, old.Store.Counts())
		// The job comes after the batches that are still being written.
		s.queue.push(commitJob{then: func() { s.Discard(old) }})
		env.Signal(s.findKept)
	}
	env.Signal(s.catchUp)
}

// Discard closes a key space and removes its directory, in a goroutine of its own.
func (s *Service) Discard(p *replicastore.OpenKeys) {
	s.forgetReceived(p)
	s.tasks.Go(func() {
		if err := s.keys.Discard(p); err != nil {
			s.env.Log.Warn("cannot remove an old etcd key space", zap.String("dir", p.Dir),
				zap.Error(err))
		}
	})
}

func (s *Service) forgetReceived(p *replicastore.OpenKeys) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.received = slices.DeleteFunc(s.received,
		func(o *replicastore.OpenKeys) bool { return o == p })
}

// closeReceived closes the received key spaces at a stop. It keeps their directories, because one
// may belong to a snapshot that is already on disk. The next start removes the others.
func (s *Service) closeReceived() (err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.received {
		err = errors.Join(err, closeAtStop(p))
	}
	s.received = nil
	return err
}
