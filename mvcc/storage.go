package mvcc

import (
	"encoding/binary"
	"fmt"

	"zebu/proto"
)

// Storage stores the records of committed batches.
type Storage interface {
	// View returns a view of the records of all batches committed so far. Later commits do not
	// change it. Several goroutines may use several views at once.
	View() View
}

// Records are the keys and values of a [View].
type Records interface {
	// Get calls use with the value of a key, and reports whether there is one. use must not keep
	// the value.
	Get(key []byte, use func(value []byte) error) (found bool, err error)
	// Scan calls visit with the records from one key up to but not including another, in key order.
	// If visit returns an error, Scan stops and returns it. visit must not keep its arguments.
	Scan(from, to []byte, visit func(key, value []byte) error) error
	// Close releases the view. It may be called twice.
	Close()
}

// View is the storage at one moment. An error means that the disk has failed or is damaged, and
// that the server must stop.
type View interface {
	Records
	// GetMany calls use with the position and the value of each key that has one, in any order.
	// use must not keep the value.
	GetMany(keys [][]byte, use func(i int, value []byte) error) error
	// ScanOutlines is like Scan, for keys of changes. It need not read their values.
	ScanOutlines(from, to []byte, visit func(key []byte, o Outline) error) error
	// ScanAll is like Scan, for all keys. If records were missing or out of date, it ends with an
	// error that wraps ErrDamaged. Every copy of a whole state must use it.
	ScanAll(visit func(key, value []byte) error) error
	// ReportLoss tells the storage that a change is missing which the index has.
	ReportLoss(error)
	// LimitReads is described at [Read.LimitReads].
	LimitReads(cancel <-chan struct{})
}

// Op is one write of a batch.
type Op struct {
	Key    []byte
	Value  []byte // nil means an empty value, unless Delete is set
	Delete bool
}

// Batch contains the changes of one or more applied records. A storage must commit it whole, with
// one exception: it may commit new changes (keys under 'k') before the rest. After a crash, then,
// only changes above Meta.Revision of the previous batch can be left over.
//
// All other operations must be committed together, with the record of Meta as the last one. Their
// number and size have no limit, because one request can change all users.
type Batch struct {
	Ops   []Op // the last one is the meta record
	Meta  Meta
	Bytes int // size of keys and values, to measure memory
}

// Meta identifies a state.
type Meta struct {
	Applied   proto.Zxid // zxid of the last applied record
	Revision  int64      // the key space's revision; 1 before the first change
	Scheduled int64      // revision of the last compaction; -1 if none
	Finished  int64      // the last compaction whose superseded changes are all deleted; -1 if none
}

const metaLen = 32

func (m Meta) encode() []byte {
	b := make([]byte, 0, metaLen)
	for _, v := range []int64{int64(m.Applied), m.Revision, m.Scheduled, m.Finished} {
		b = binary.BigEndian.AppendUint64(b, uint64(v))
	}
	return b
}

func decodeMeta(b []byte) (Meta, error) {
	if len(b) != metaLen {
		return Meta{}, fmt.Errorf("%w: a meta record of %d bytes", ErrDamaged, len(b))
	}
	at := func(i int) int64 { return int64(binary.BigEndian.Uint64(b[8*i:])) }
	m := Meta{proto.Zxid(at(0)), at(1), at(2), at(3)}
	if m.Revision < 1 || m.Scheduled > m.Revision || m.Finished > m.Scheduled || m.Finished < -1 {
		return Meta{}, fmt.Errorf("%w: meta record %+v", ErrDamaged, m)
	}
	return m, nil
}

// ReadMeta reads the Meta of a view. A view without records is at revision 1.
func ReadMeta(v View) (Meta, error) {
	m := Meta{Revision: 1, Scheduled: -1, Finished: -1}
	_, err := v.Get(metaKey, func(value []byte) (err error) {
		m, err = decodeMeta(value)
		return err
	})
	return m, err
}

// PartialBatchKeys returns the key range [from, to) of the changes that do not belong to the state
// at m. They are left over from a batch that a crash has interrupted.
func PartialBatchKeys(m Meta) (from, to []byte) {
	return mainBound(m.Revision + 1), []byte{prefixChange + 1}
}

// AllKeys returns the key range [from, to) of all records.
func AllKeys() (from, to []byte) { return []byte{prefixAlarm}, []byte{prefixMeta + 1} }

// MetaKey returns the key of the meta record. Without this record, a storage is empty or was filled
// only in part.
func MetaKey() []byte { return metaKey }

// IsChange reports whether a key is that of a change. New changes of a batch may be written before
// the rest of it.
func IsChange(key []byte) bool { return len(key) > 0 && key[0] == prefixChange }

// limitReads is [View.LimitReads] for a view that may be nil.
func limitReads(v View, cancel <-chan struct{}) {
	if v != nil {
		v.LimitReads(cancel)
	}
}
