package keyspace

import (
	"context"

	"zebu/mvcc"
	"zebu/replica"
)

// Read calls f with the keys, even if they differ from those of other members. It returns false and
// does not call f if there is no key space, if it is behind or has been closed, or if a stalled
// server holds it. s may be nil.
func (s *Service) Read(f func(*mvcc.Store)) bool {
	if s == nil {
		return false
	}
	r := s.state.RLockUnlessStalled()
	if r == nil {
		return false
	}
	defer s.state.RUnlock()
	if !s.IsOpen(r) || r.EtcdBehind() {
		return false
	}
	f(r.Etcd())
	return true
}

// IsOpen reports whether r has a key space that may be read. The caller holds the state lock. s may
// be nil.
func (s *Service) IsOpen(r *replica.Replica) bool {
	return s != nil && r.Etcd() != nil && !s.closing
}

// View returns a view of the key space in its current state. It first calls check with the state
// lock held, and returns its error.
func (s *Service) View(ctx context.Context, check func(*replica.Replica) error) (mvcc.View, error) {
	views := make(chan mvcc.View)
	r := s.state.Lock()
	p := s.current
	if p == nil || s.closing {
		s.state.Unlock()
		return nil, mvcc.ErrNoLeader
	}
	if err := check(r); err != nil {
		s.state.Unlock()
		return nil, err
	}
	s.CommitThen(takeAll(p.Store.ForceTakeBatch), func() {
		v := backendOf(p).View()
		select {
		case views <- v:
		case <-ctx.Done():
			v.Close()
		case <-s.env.Stopped():
			v.Close()
		}
	})
	s.state.Unlock()
	select {
	case v := <-views:
		return v, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-s.committer.ended:
		return nil, ErrStopped
	case <-s.env.Stopped():
		return nil, ErrStopped
	}
}
