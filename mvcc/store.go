package mvcc

import (
	"cmp"
	"fmt"
	"math"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"zebu/proto"
)

// DefaultQuota is the default space quota in bytes, as in etcd.
const DefaultQuota = 2 << 30

// Options configure a Store.
type Options struct {
	// Quota limits the total size of all records, in bytes. 0 means [DefaultQuota], and a negative
	// value means no limit. It decides whether a write is answered with ErrNoSpace, but never
	// whether a record takes effect.
	Quota int64
	// MaxResponse is about the most memory that a response may need, in bytes; 0 means no limit.
	// It limits what a transaction selects, and the previous values for watches. It never decides
	// whether a record takes effect.
	MaxResponse int64
	// Authority returns the Authority for a Store that has just been opened. It must not change the
	// Store. The Authority checks what is applied, and applies authentication requests. Without an
	// Authority everything is permitted, and authentication requests return ErrNoAuth.
	Authority func(*Store) (Authority, error)
	// Background starts a task in another goroutine, and returns a function that waits for its end
	// and may be called twice. With it, Open builds the index while it reads the storage. It may be
	// nil.
	Background func(task func()) (wait func())
}

// Store is the key space at some zxid, with its leases and alarms. It has no lock. Methods that
// change it need exclusive access; the others may run concurrently. After an error that is not the
// result of a request, the Store must not be used any more.
type Store struct {
	storage   Storage
	quota     int64
	authority Authority

	maxResponse int64

	meta    Meta
	stored  int64 // changes up to this revision are in storage, later ones in pending
	index   index
	pending [][]*mvccpb.Event // for each revision after stored
	leases  map[LeaseID]lease
	leased  tree[leasedKey] // the keys of all leases; see [leasedKeyOf]
	alarms  map[alarm]struct{}
	auth    authRecords
	size    int64 // bytes of all records
	digest  digest
	counts  Counts

	batch     Batch    // changes since the last Take
	atomicOps int      // operations in batch that are not new changes
	full      []*Batch // full batches, older than batch
	taken     Meta     // Meta of the last batch taken or sealed
}

// Open returns a Store with the contents of a storage, which may be empty. It reads all changes,
// which takes a second or two for a million. Errors wrap ErrDamaged if the records cannot be
// what the committed batches have written, for example because some are missing.
func Open(storage Storage, o Options) (*Store, error) {
	s := &Store{
		storage: storage,
		quota:   o.Quota,
		leases:  map[LeaseID]lease{},
		alarms:  map[alarm]struct{}{},
	}
	if s.quota == 0 {
		s.quota = DefaultQuota
	}
	s.maxResponse = cmp.Or(o.MaxResponse, math.MaxInt64)
	view := storage.View()
	defer view.Close()
	var err error
	if s.meta, err = ReadMeta(view); err != nil {
		return nil, fmt.Errorf("open etcd storage: %w", err)
	}
	s.taken, s.stored = s.meta, s.meta.Revision
	s.digest = newDigest(s.meta.Scheduled)
	if err := s.load(view, o); err != nil {
		return nil, fmt.Errorf("open etcd storage at zxid %v, revision %d: %w",
			s.meta.Applied, s.meta.Revision, err)
	}
	if o.Authority != nil {
		if s.authority, err = o.Authority(s); err != nil {
			return nil, fmt.Errorf("open etcd storage at zxid %v: users and roles: %w",
				s.meta.Applied, err)
		}
	}
	return s, nil
}

// Applied returns the zxid of the last record applied. The log must be replayed from the next one
// on.
func (s *Store) Applied() proto.Zxid { return s.meta.Applied }

// Revision returns the current revision of the key space.
func (s *Store) Revision() int64 { return s.meta.Revision }

// Compacted returns the revision of the last compaction, or -1. Reads of older revisions fail.
func (s *Store) Compacted() int64 { return s.meta.Scheduled }

// Empty reports whether the state is empty: no key was ever changed, and there are no leases,
// alarms, users or roles.
func (s *Store) Empty() bool {
	neverChanged := s.meta.Revision == 1
	return neverChanged && len(s.leases) == 0 && len(s.alarms) == 0 && s.auth.records.Len() == 0
}

// Size returns the size of all records in storage, in bytes. This includes superseded changes that
// are not deleted yet. The quota limits this size.
func (s *Store) Size() int64 { return s.size }

// Advance records that all transactions up to z have been handled, and that the new ones were not
// for the etcd key space. The storage gets the zxid with the next batch, or with
// [Store.ForceTakeBatch].
func (s *Store) Advance(z proto.Zxid) {
	if z > s.meta.Applied {
		s.meta.Applied = z
	}
}

// BatchSize returns the number of writes since the last TakeBatch, and the size of their keys and
// values.
func (s *Store) BatchSize() (n, bytes int) {
	n, bytes = len(s.batch.Ops), s.batch.Bytes
	for _, b := range s.full {
		n, bytes = n+len(b.Ops), bytes+b.Bytes
	}
	return n, bytes
}

// TakeBatch returns the changes since the last call as a batch to commit, or nil if there are none.
// Many changes are split into several batches, so the caller must call TakeBatch until it returns
// nil. It must commit the batches in the order in which it has taken them. Until
// [Store.BatchCommitted] is called, the changes in a batch are read from memory.
func (s *Store) TakeBatch() *Batch {
	if b := s.takeFullBatch(); b != nil {
		return b
	}
	before := s.taken
	before.Applied = s.meta.Applied
	if s.meta == before && len(s.batch.Ops) == 0 {
		return nil
	}
	return s.ForceTakeBatch()
}

// ForceTakeBatch is like TakeBatch, but returns a batch even if only the zxid has changed. It is
// called before logs are deleted, so that transactions that were not for the key space need not be
// replayed.
func (s *Store) ForceTakeBatch() *Batch {
	if b := s.takeFullBatch(); b != nil {
		return b
	}
	if s.meta == s.taken && len(s.batch.Ops) == 0 {
		return nil
	}
	return s.close()
}

// maxAtomicOps limits the operations in a batch that are not new changes. A storage must commit
// these at once, which costs more if they are many thousands. The last record or step of
// compaction in a batch may exceed the limit.
const maxAtomicOps = 4096

// closeBatchIfFull closes a batch that must not grow any more. It is called between two records.
func (s *Store) closeBatchIfFull() {
	if s.atomicOps >= maxAtomicOps {
		s.full = append(s.full, s.close())
	}
}

func (s *Store) takeFullBatch() *Batch {
	if len(s.full) == 0 {
		return nil
	}
	b := s.full[0]
	s.full[0] = nil
	s.full = s.full[1:]
	return b
}

func (s *Store) close() *Batch {
	b := s.batch
	b.Meta = s.meta
	b.Ops = append(b.Ops, Op{Key: metaKey, Value: s.meta.encode()})
	s.taken, s.batch, s.atomicOps = s.meta, Batch{}, 0
	s.auth.inBatch = nil
	return &b
}

// fetch reads a change that is not a deletion. A change that has been applied but not stored yet is
// in pending.
func (s *Store) fetch(view View, v version) (*mvccpb.KeyValue, error) {
	if kv := s.pendingValue(v); kv != nil {
		copied := *kv
		return &copied, nil
	}
	return fetch(view, v)
}

// fetch reads a change that is not a deletion from the storage.
func fetch(view View, v version) (*mvccpb.KeyValue, error) {
	kv := &mvccpb.KeyValue{}
	var buf [tombstoneKeyLen]byte
	found, err := view.Get(appendChangeKey(buf[:0], v.revision(), false), kv.Unmarshal)
	switch {
	case err != nil:
		return nil, fmt.Errorf("read change %d.%d: %w", v.main, v.sub, err)
	case !found:
		err = fmt.Errorf("%w: change %d.%d is missing", ErrDamaged, v.main, v.sub)
		view.ReportLoss(err)
		return nil, err
	}
	return kv, nil
}

// PrevKV returns a key as it was just before a revision. It returns nil if the key did not exist or
// that revision is compacted.
func (s *Store) PrevKV(key []byte, rev int64) (*mvccpb.KeyValue, error) {
	v, ok := s.findPrevious(key, rev)
	if !ok {
		return nil, nil
	}
	view := s.storage.View()
	defer view.Close()
	return s.fetch(view, v)
}

// PutAt returns a key as a revision has put it, even if that revision then deleted it. It returns
// nil if there is no such put, or if a compaction has removed it.
func (s *Store) PutAt(key []byte, rev int64) (*mvccpb.KeyValue, error) {
	v, ok := s.index.findPut(key, rev)
	if !ok || rev < s.meta.Scheduled {
		return nil, nil
	}
	view := s.storage.View()
	defer view.Close()
	return s.fetch(view, v)
}

// findPrevious returns the version that PrevKV reads, if there is one.
func (s *Store) findPrevious(key []byte, rev int64) (v version, ok bool) {
	if rev-1 < s.meta.Scheduled {
		return version{}, false
	}
	return s.index.findKey(key, rev-1)
}

// set writes a record other than a change of a key. The caller has taken an earlier value out of
// the digest.
func (s *Store) set(key, value []byte) {
	s.digest.add(key, value)
	s.write(Op{Key: key, Value: value})
	s.atomicOps++
}

func (s *Store) remove(key []byte) {
	s.write(Op{Key: key, Delete: true})
	s.atomicOps++
}

func (s *Store) write(op Op) {
	s.batch.Ops = append(s.batch.Ops, op)
	s.batch.Bytes += len(op.Key) + len(op.Value)
}
