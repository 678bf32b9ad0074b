package etcddir

import (
	"bytes"
	"encoding/binary"
	"fmt"

	"go.etcd.io/bbolt"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"zebu/mvcc"
)

// Position is a point in the history of a cluster.
type Position struct {
	Revision     int64
	AuthRevision uint64 // counts the changes of users and roles
	AuthEnabled  bool
}

// Summary differs between two states of a history if a client's write separates them.
type Summary struct {
	Position
	Leases int64 // their number
}

// Summarize describes zebu's keys.
func Summarize(keys *mvcc.Store) Summary {
	return Summary{positionOfStore(keys), int64(keys.NumLeases())}
}

// enablesAuth reports whether p has authentication enabled, although it is not before limit, which
// has it disabled. Enabling it changes no revision.
func (p Position) enablesAuth(limit Position) bool {
	return p.AuthEnabled && !limit.AuthEnabled && p.AuthRevision >= limit.AuthRevision
}

// revisionSize is the size of a key in the bucket "key". That of a deletion has one more byte.
const revisionSize = 17

// HasWritesAfter reports whether clients may have written after p. logged is the result of
// [Dir.ReadLog]. The end of a lease does not count: it needs no client, and a copy at p ends the
// lease too.
func (d *Dir) HasWritesAfter(p Position, logged []mvcc.Record) (later bool, err error) {
	p.AuthRevision = max(p.AuthRevision, 1) // that of a new cluster
	err = recoverPanic(func() error {
		return d.db.View(func(tx *bbolt.Tx) (err error) {
			stored := positionOf(tx)
			later = stored.AuthRevision > p.AuthRevision ||
				compactedRevision(tx) > p.Revision ||
				passes(stored, withoutFenced(logged, fencesOf(tx)), p)
			if !later {
				later, err = hasChangesAfter(tx, p.Revision)
			}
			return err
		})
	})
	if err != nil {
		return false, fmt.Errorf("read %s: %w", d.Database, err)
	}
	return later, nil
}

// number returns the number at the start of a value, or 0 if there is none.
func number(tx *bbolt.Tx, bucket, key string) uint64 {
	if b := tx.Bucket([]byte(bucket)); b != nil && len(b.Get([]byte(key))) >= 8 {
		return binary.BigEndian.Uint64(b.Get([]byte(key)))
	}
	return 0
}

func compactedRevision(tx *bbolt.Tx) int64 {
	scheduled := number(tx, "meta", "scheduledCompactRev")
	return int64(max(scheduled, number(tx, "meta", "finishedCompactRev")))
}

func positionOf(tx *bbolt.Tx) Position {
	p := Position{
		Revision:     max(1, compactedRevision(tx)),
		AuthRevision: max(1, number(tx, "auth", "authRevision")),
	}
	if b := tx.Bucket([]byte("auth")); b != nil {
		p.AuthEnabled = bytes.Equal(b.Get([]byte("authEnabled")), []byte{1})
	}
	if last, _ := tx.Bucket([]byte("key")).Cursor().Last(); last != nil {
		p.Revision = max(p.Revision, int64(binary.BigEndian.Uint64(last)))
	}
	return p
}

// passes reports whether a client's write comes after limit, if each write changes something.
func passes(p Position, writes []mvcc.Record, limit Position) bool {
	for _, w := range writes {
		switch w.Request.(type) {
		case *pb.CompactionRequest, *pb.LeaseGrantRequest, *pb.LeaseCheckpointRequest,
			*pb.AlarmRequest, *pb.AuthRoleGetRequest, nil:
			// these change no revision
		case *pb.AuthEnableRequest:
			p.AuthEnabled = true
		case *pb.AuthDisableRequest:
			p.AuthEnabled = false
			p.AuthRevision++
		case *pb.LeaseRevokeRequest:
			p.Revision++
		case *pb.PutRequest, *pb.DeleteRangeRequest, *pb.TxnRequest:
			p.Revision++
			if p.Revision > limit.Revision {
				return true
			}
		default:
			p.AuthRevision++
		}
	}
	return p.AuthRevision > limit.AuthRevision || p.enablesAuth(limit)
}

// hasChangesAfter reports whether the database has changes after a revision, other than deletions
// of keys whose leases have ended.
func hasChangesAfter(tx *bbolt.Tx, revision int64) (bool, error) {
	deleted := map[string]bool{} // after the revision
	c := tx.Bucket([]byte("key")).Cursor()
	// Going backwards, the first put of a key has the lease that it had at its deletion.
	for k, value := c.Last(); k != nil; k, value = c.Prev() {
		var kv mvccpb.KeyValue
		if err := kv.Unmarshal(value); err != nil {
			return false, err
		}
		after := int64(binary.BigEndian.Uint64(k)) > revision
		switch {
		case after && len(k) == revisionSize:
			return true, nil
		case after:
			deleted[string(kv.Key)] = true
		case len(deleted) == 0:
			return false, nil
		case deleted[string(kv.Key)] && !hasEnded(tx, kv.Lease):
			return true, nil
		default:
			delete(deleted, string(kv.Key))
		}
	}
	return len(deleted) > 0, nil
}

func hasEnded(tx *bbolt.Tx, lease int64) bool {
	leases := tx.Bucket([]byte("lease"))
	return lease != 0 && leases.Get(binary.BigEndian.AppendUint64(nil, uint64(lease))) == nil
}
