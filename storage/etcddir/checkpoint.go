package etcddir

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"zebu/mvcc"
)

// Checkpoint is a state on which etcd's voters agree. 'zebu fence-etcd' writes it into etcd's log,
// where each member finds it and compares it with its own replay.
//
// It is logged as a request to read a role, which has no effect and passes the fence.
type Checkpoint struct {
	ID     uint64
	Import uint64 // the id of the import on the member where the command runs
	Voters int
	// Members is etcd's own list. Flags are those of the zebu that waits on the member where the
	// command runs, if there is one. A checkpoint that 0.6.0 has logged has neither.
	Members map[uint64]Member `json:",omitempty"`
	Flags   *Flags            `json:",omitempty"`
	State
}

// Flags are the flags on which the id of the new cluster depends.
type Flags struct {
	Token          string `json:"token"`
	InitialCluster string `json:"initialCluster"`
}

// State summarises a key space at one revision.
type State struct {
	Revision int64
	// Without Since, Hash is the result of HashKV, which depends on Compacted. Otherwise it covers
	// the changes after Since, and is computed by [AddEvent].
	Since, Compacted int64
	Hash             uint32

	// Fenced means that this is the final state. Only that has the following fields.
	Fenced       bool
	Leases       uint32 // computed by [AddLease]
	AuthRevision uint64 // 0 if etcd does not report it, as in 3.4
	AuthEnabled  bool
}

const checkpointPrefix = "zebu-cutover-checkpoint "

// Request returns the request that logs c.
func (c Checkpoint) Request() *pb.AuthRoleGetRequest {
	text, _ := json.Marshal(c) // it cannot fail
	return &pb.AuthRoleGetRequest{Role: checkpointPrefix + string(text)}
}

// CheckpointOf returns the checkpoint in a record of a [Tail], if there is one.
func CheckpointOf(w mvcc.Record) (c Checkpoint, ok bool) {
	r, _ := w.Request.(*pb.AuthRoleGetRequest)
	text, ok := strings.CutPrefix(r.GetRole(), checkpointPrefix)
	ok = ok && json.Unmarshal([]byte(text), &c) == nil
	return c, ok
}

func isCheckpoint(w mvcc.Record) bool {
	_, ok := CheckpointOf(w)
	return ok
}

// AddEvent adds the next change to a hash.
func AddEvent(hash uint32, e *mvccpb.Event) uint32 {
	data, _ := (&mvccpb.Event{Type: e.Type, Kv: e.Kv}).Marshal() // it cannot fail
	return crc32.Update(hash, crc32.IEEETable, data)
}

// AddLease adds a lease to a hash, in any order.
func AddLease(hash uint32, id int64) uint32 {
	return hash + crc32.ChecksumIEEE(binary.BigEndian.AppendUint64(nil, uint64(id)))
}

// ErrIncomparable means that a compaction has removed some of what a [State] covers.
var ErrIncomparable = errors.New("a compaction has interrupted the comparison")

// Compare returns an error unless a store has had the state s. Errors about a difference wrap
// [ErrDiffers].
func (s State) Compare(store *mvcc.Store) error {
	if store.Revision() < s.Revision || (s.Fenced && store.Revision() > s.Revision) {
		return differs("etcd is at revision %d, and the import at %d", s.Revision, store.Revision())
	}
	hash, err := s.hashOf(store)
	switch {
	case err != nil:
		return err
	case hash != s.Hash:
		return differs("the changes up to revision %d have another hash", s.Revision)
	case !s.Fenced:
		return nil
	}
	var leases uint32
	for _, l := range store.Leases() {
		leases = AddLease(leases, int64(l.ID))
	}
	if leases != s.Leases {
		return differs("the leases differ")
	}
	ours := positionOfStore(store)
	if s.AuthRevision > 0 && ours != (Position{s.Revision, s.AuthRevision, s.AuthEnabled}) {
		return differs("the users or roles differ")
	}
	return nil
}

func (s State) hashOf(store *mvcc.Store) (hash uint32, err error) {
	if s.Since == 0 && s.Compacted == store.Compacted() {
		result, err := store.HashKV(s.Revision)
		return result.Hash, err
	}
	if s.Since == 0 || s.Since < store.Compacted() {
		return 0, ErrIncomparable
	}
	err = eachChange(store, s.Since, s.Revision, func(e *mvccpb.Event) error {
		hash = AddEvent(hash, e)
		return nil
	})
	return hash, err
}

// ErrDiffers means that etcd's data is not what zebu has imported and replayed.
var ErrDiffers = errors.New("the import does not match etcd's data")

func differs(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrDiffers, fmt.Sprintf(format, args...))
}
