package mvcc

import "go.etcd.io/etcd/api/v3/mvccpb"

// pendingEvents returns the changes of a revision that has been applied but not stored yet, also of
// the one that is being applied. It returns nil for other revisions.
func (s *Store) pendingEvents(rev int64) []*mvccpb.Event {
	if i := rev - s.stored - 1; 0 <= i && i < int64(len(s.pending)) {
		return s.pending[i]
	}
	return nil
}

// pendingValue returns a change that is not stored yet, or nil.
func (s *Store) pendingValue(v version) *mvccpb.KeyValue {
	if events := s.pendingEvents(v.main); int(v.sub) < len(events) {
		return events[v.sub].Kv
	}
	return nil
}

// setPending records the changes of the revision that is being applied.
func (s *Store) setPending(events []*mvccpb.Event) {
	s.pending = append(s.pending[:s.meta.Revision-s.stored], events)
}

// BatchCommitted reports that a batch is committed. Views taken from now on must contain it.
func (s *Store) BatchCommitted(b *Batch) {
	if n := b.Meta.Revision - s.stored; n > 0 {
		clear(s.pending[:n])
		s.pending, s.stored = s.pending[n:], b.Meta.Revision
	}
}
