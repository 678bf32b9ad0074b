package mvcc

import (
	"hash/crc32"
	"slices"

	"go.etcd.io/etcd/api/v3/mvccpb"
)

// Hash is the result of HashKV. It is the same for equal histories on all servers, and the same as
// etcd's.
type Hash struct {
	Hash            uint32
	CompactRevision int64 // last compaction, or -1
	HashRevision    int64 // the last revision in the hash
	Revision        int64 // the current revision
}

// Hashing is a hash whose input has been selected. Only the values are left to read.
type Hashing struct {
	result  Hash
	kept    []Revision      // the changes up to the compaction that are in the hash
	pending []pendingChange // not stored yet, in order
	view    View
}

type pendingChange struct {
	r  Revision
	kv *mvccpb.KeyValue
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// HashKV hashes the changes up to a revision; 0 means the current one. It returns ErrCompacted,
// ErrFutureRev, or an error of the storage.
//
// etcd keeps the hashes that it computes during a compaction, and returns them for those revisions
// until it is restarted. Such a hash starts at the compaction before. The result here is always
// that of a restarted etcd.
func (s *Store) HashKV(rev int64) (Hash, error) {
	h, err := s.StartHash(rev)
	if err != nil {
		return Hash{}, err
	}
	return h.Finish()
}

// StartHash does the part of HashKV that needs the Store. The caller must then call
// [Hashing.Finish], which does not need the Store.
func (s *Store) StartHash(rev int64) (*Hashing, error) {
	switch {
	case rev > 0 && rev < s.meta.Scheduled:
		return nil, ErrCompacted
	case rev > s.meta.Revision:
		return nil, ErrFutureRev
	case rev <= 0:
		rev = s.meta.Revision
	}
	h := &Hashing{
		result: Hash{
			CompactRevision: s.meta.Scheduled,
			HashRevision:    rev,
			Revision:        s.meta.Revision,
		},
		kept: s.kept(rev),
		view: s.storage.View(),
	}
	for r, kv := range s.pending {
		h.pending = append(h.pending, pendingChange{r, kv})
	}
	slices.SortFunc(h.pending, func(a, b pendingChange) int { return a.r.compare(b.r) })
	return h, nil
}

// kept returns the changes up to the compaction that are in the hash: those that were alive at rev.
// If nothing was alive at rev, etcd uses those that were alive at the compaction.
func (s *Store) kept(rev int64) (kept []Revision) {
	if s.meta.Scheduled < 0 {
		return nil
	}
	kept = make([]Revision, 0, s.index.count(span{}, s.meta.Scheduled))
	alive := false
	for _, at := range []int64{rev, s.meta.Scheduled} {
		s.index.visit(nil, []byte{0}, func(e *entry) bool {
			if v, ok := s.index.find(e, at); ok {
				alive = true
				if v.main <= s.meta.Scheduled {
					kept = append(kept, v.revision())
				}
			}
			return true
		})
		if alive {
			break
		}
	}
	return kept
}

// Finish reads the values and returns the hash.
func (h *Hashing) Finish() (Hash, error) {
	defer h.view.Close()
	slices.SortFunc(h.kept, Revision.compare)
	sum := crc32.Update(0, castagnoli, []byte("key"))
	add := func(key, value []byte) {
		sum = crc32.Update(sum, castagnoli, key[1:])
		sum = crc32.Update(sum, castagnoli, value)
	}
	var last Revision
	end := mainBound(h.result.HashRevision + 1)
	err := h.view.Scan([]byte{prefixChange}, end, func(key, value []byte) error {
		r, _, ok := parseChangeKey(key)
		if !ok {
			return ErrDamaged
		}
		last = r
		if h.includes(r) {
			add(key, value)
		}
		return nil
	})
	if err != nil {
		return Hash{}, err
	}
	for _, p := range h.pending {
		tombstone := p.kv.CreateRevision == 0
		scanned := p.r.Main < last.Main || (p.r.Main == last.Main && p.r.Sub <= last.Sub)
		if scanned || !h.includes(p.r) {
			continue
		}
		kv := *p.kv
		if tombstone {
			kv.ModRevision = 0
		}
		value, err := kv.Marshal()
		if err != nil {
			return Hash{}, err
		}
		add(appendChangeKey(nil, p.r, tombstone), value)
	}
	h.result.Hash = sum
	return h.result, nil
}

func (h *Hashing) includes(r Revision) bool {
	switch {
	case r.Main > h.result.HashRevision:
		return false
	case r.Main <= h.result.CompactRevision:
		// This excludes all deletions, even one at the compaction that is kept for watches.
		_, ok := slices.BinarySearchFunc(h.kept, r, Revision.compare)
		return ok
	}
	return true
}
