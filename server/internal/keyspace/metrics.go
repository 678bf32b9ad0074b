package keyspace

import (
	"zebu/mvcc"
	"zebu/replica"
	"zebu/server/etcdmetrics"
)

// Measure returns the state of the keys and watches. The caller holds the state lock for reading,
// and the key space is open.
func (s *Service) Measure(r *replica.Replica) *etcdmetrics.State {
	st := &etcdmetrics.State{
		Counts: addCounts(s.earlierCounts, r.Etcd().Counts()),
		Keys:   r.Etcd().NumKeys(),
	}
	s.state.AddWatchLock(func(r *replica.Replica) { st.SlowWatches = int64(r.EtcdHub().Lagging()) })
	s.mu.Lock()
	defer s.mu.Unlock()
	st.WatchStreams = int64(len(s.streams))
	for _, w := range s.streams {
		w.mu.Lock()
		st.PendingEvents += int64(w.waitingEvents + w.givenEvents)
		w.mu.Unlock()
	}
	return st
}

func addCounts(a, b mvcc.Counts) mvcc.Counts {
	return mvcc.Counts{
		Puts:      a.Puts + b.Puts,
		PutBytes:  a.PutBytes + b.PutBytes,
		Deletes:   a.Deletes + b.Deletes,
		Ranges:    a.Ranges + b.Ranges,
		Txns:      a.Txns + b.Txns,
		Compacted: a.Compacted + b.Compacted,
	}
}
