package mvcc

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// maxCompactDeletes limits how many superseded changes one step of compaction deletes. They go into
// one write of the storage.
const maxCompactDeletes = 1024

// applyCompact makes all revisions below the given one unreadable at once. CompactStep deletes the
// changes that cannot be read any more.
func (s *Store) applyCompact(r *pb.CompactionRequest) (Message, error) {
	switch {
	case r.Revision <= s.meta.Scheduled:
		return nil, ErrCompacted
	case r.Revision > s.meta.Revision:
		return nil, ErrFutureRev
	}
	s.meta.Scheduled = r.Revision
	s.digest.compact(r.Revision)
	return &pb.CompactionResponse{Header: s.header()}, nil
}

// Compacting reports whether there are superseded changes to delete.
func (s *Store) Compacting() bool { return s.meta.Finished != s.meta.Scheduled }

// Replaced returns how many versions of keys have been replaced or deleted, counted from some time
// before Open. Compactions must keep up with this number.
func (s *Store) Replaced() int64 { return int64(s.index.replaced.last) }

// CompactStep continues to delete the changes that the last compaction has made superfluous. It
// adds up to n deletions to the batch. It reports whether there is more to do. If so, the caller
// commits the batch and calls CompactStep again, at any time. Servers need not do so at the same
// time: the only answer that depends on it is that of [Store.Size].
func (s *Store) CompactStep(n int) bool {
	if !s.Compacting() {
		return false
	}
	if s.index.compact(s.meta.Scheduled, min(n, maxCompactDeletes), s.drop) {
		s.meta.Finished = s.meta.Scheduled
	}
	s.closeBatchIfFull()
	return s.Compacting()
}

// drop deletes one superseded change.
func (s *Store) drop(v version, tombstone bool) {
	s.remove(appendChangeKey(make([]byte, 0, tombstoneKeyLen), v.revision(), tombstone))
	s.size -= int64(v.size)
	s.counts.Compacted++
}
