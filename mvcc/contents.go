package mvcc

import (
	"encoding/binary"
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// Contents receives the records of a state one by one: alarms, changes, leases, users and roles,
// each in the order of their keys. Its methods must not keep their arguments.
type Contents interface {
	// Change receives a change of a key, byte for byte as in etcd's bucket "key".
	Change(key, value []byte) error
	Lease(l Lease) error
	Alarm(a *pb.AlarmMember) error
	// Auth receives a record of the [Authority].
	Auth(key string, value []byte) error
}

// ReadContents passes the records of a view to c, and returns the Meta of the view.
func ReadContents(v View, c Contents) (Meta, error) {
	meta, err := ReadMeta(v)
	if err != nil {
		return Meta{}, err
	}
	gaps := newGapChecker(meta.Scheduled)
	err = v.ScanAll(func(key, value []byte) error {
		switch key[0] {
		case prefixAlarm:
			a, err := parseAlarm(key)
			if err != nil {
				return err
			}
			return c.Alarm(a.message())
		case prefixChange:
			r, _, ok := parseChangeKey(key)
			switch {
			case !ok:
				return fmt.Errorf("%w: key %x of a change", ErrDamaged, key)
			case r.Main > meta.Revision:
				return nil // its batch is being committed in parts
			}
			if err := gaps.add(r); err != nil {
				return err
			}
			return c.Change(key[1:], value)
		case prefixLease:
			l, err := parseLease(key, value)
			if err != nil {
				return err
			}
			return c.Lease(l)
		case prefixAuth:
			return c.Auth(string(key[1:]), value)
		}
		return nil
	})
	if err != nil {
		return Meta{}, err
	}
	return meta, gaps.end(meta.Revision)
}

// Importer fills an empty storage with batches of records from another format. [Importer.Finish]
// adds the meta record last. Without it, a partially filled storage counts as empty. Importer does
// not check whether the records are a valid state; [Open] does.
type Importer struct {
	commit func(*Batch) error
	batch  *Batch
	size   int
}

var _ Contents = (*Importer)(nil)

// NewImporter returns an Importer that passes its batches to commit.
func NewImporter(commit func(*Batch) error) *Importer {
	return &Importer{commit: commit, batch: &Batch{}}
}

// add adds a record and keeps it.
func (im *Importer) add(op Op) error {
	im.batch.Ops = append(im.batch.Ops, op)
	im.size += len(op.Key) + len(op.Value)
	if im.size < imageBatch && len(im.batch.Ops) < maxAtomicOps {
		return nil
	}
	b := im.batch
	im.batch, im.size = &Batch{}, 0
	return im.commit(b)
}

// Change implements [Contents]. Errors wrap ErrDamaged if key is not a key of etcd's changes.
func (im *Importer) Change(key, value []byte) error {
	stored := append([]byte{prefixChange}, key...)
	if _, _, ok := parseChangeKey(stored); !ok {
		return fmt.Errorf("%w: key %x of a change", ErrDamaged, key)
	}
	return im.add(Op{Key: stored, Value: append([]byte{}, value...)})
}

// Lease implements [Contents].
func (im *Importer) Lease(l Lease) error {
	stored := &lease{ttl: l.TTL, remaining: l.Remaining}
	return im.add(Op{Key: leaseKey(l.ID), Value: stored.encode()})
}

// Alarm implements [Contents].
func (im *Importer) Alarm(a *pb.AlarmMember) error {
	return im.add(Op{Key: alarmKey(alarm{a.Alarm, a.MemberID}), Value: []byte{}})
}

// Auth implements [Contents].
func (im *Importer) Auth(key string, value []byte) error {
	return im.add(Op{Key: authKey(key), Value: append([]byte{}, value...)})
}

// Finish commits the last batch, with the meta record.
func (im *Importer) Finish(m Meta) error {
	if _, err := decodeMeta(m.encode()); err != nil {
		return err
	}
	im.batch.Meta = m
	im.batch.Ops = append(im.batch.Ops, Op{Key: metaKey, Value: m.encode()})
	return im.commit(im.batch)
}

func parseLease(key, value []byte) (Lease, error) {
	if len(key) != 9 || len(value) != 16 {
		return Lease{}, fmt.Errorf("%w: lease record with a key of %d and a value of %d bytes",
			ErrDamaged, len(key), len(value))
	}
	return Lease{
		ID:        LeaseID(binary.BigEndian.Uint64(key[1:])),
		TTL:       int64(binary.BigEndian.Uint64(value)),
		Remaining: int64(binary.BigEndian.Uint64(value[8:])),
	}, nil
}

func parseAlarm(key []byte) (alarm, error) {
	if len(key) != alarmRecordLen {
		return alarm{}, fmt.Errorf("%w: alarm record of %d bytes", ErrDamaged, len(key))
	}
	return alarm{
		kind:   pb.AlarmType(binary.BigEndian.Uint32(key[1:])),
		member: binary.BigEndian.Uint64(key[5:]),
	}, nil
}
