package backend

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"

	"zebu/backend/internal/badgerfiles"
	"zebu/internal/sys/vfs"
	"zebu/mvcc"
)

// Salvage returns a view of a directory in which only values in segments are damaged or missing.
// The view shows the change of such a value without its field Value.
// lost has these changes, with their keys as [mvcc.Contents] gets them.
//
// Salvage changes nothing, and keeps all of Badger's records in memory. The directory must not be
// open. The error wraps mvcc.ErrDamaged if anything else is damaged, or if the etcd key of a
// damaged value is unknown.
func Salvage(dir string) (view mvcc.View, lost map[string]bool, err error) {
	v := &remains{
		records:  map[string]badgerfiles.Entry{},
		lost:     map[string]bool{},
		files:    newValueFiles(vfs.OS, dir),
		segments: newSegments(vfs.OS, dir, 0),
	}
	if err := v.load(dir); err != nil {
		v.Close()
		return nil, nil, fmt.Errorf("salvage etcd storage %s: %w", dir, err)
	}
	return v, v.lost, nil
}

// remains is the view of [Salvage].
type remains struct {
	records  map[string]badgerfiles.Entry // of mvcc's keys
	keys     []string                     // sorted
	lost     map[string]bool
	files    *valueFiles
	segments *segments
}

func (v *remains) load(dir string) error {
	meta, err := v.readRecords(dir)
	if err != nil {
		return err
	}
	from, _ := mvcc.PartialBatchKeys(meta)
	maps.DeleteFunc(v.records, func(key string, e badgerfiles.Entry) bool {
		return e.Deleted || isLeftOver([]byte(key), from)
	})
	v.keys = slices.Sorted(maps.Keys(v.records))
	if err := v.segments.openAll(); err != nil {
		return err
	}
	r := v.segments.reader()
	defer r.close()
	for _, key := range v.keys {
		_, err := v.value(key, r)
		e := v.records[key]
		hasOutline := e.UserMeta == extentMeta && len(e.Value) > extentLen
		if errors.Is(err, mvcc.ErrDamaged) && hasOutline {
			v.lost[key[1:]] = true
		} else if err != nil {
			return err
		}
	}
	return nil
}

// readRecords reads Badger's files, and checks them as [Inspect] does.
func (v *remains) readRecords(dir string) (meta mvcc.Meta, err error) {
	s, found, err := readState(dir)
	if err != nil {
		return meta, err
	}
	files, err := inspect(dir, s, found)
	if err != nil {
		return meta, err
	}
	rs := &records{others: map[string]record{}}
	err = files.Entries(func(e badgerfiles.Entry) error {
		if key := string(e.Key); !isInternalKey(e.Key) && e.Version >= v.records[key].Version {
			kept := e
			kept.Key, kept.Value = nil, bytes.Clone(e.Value)
			v.records[key] = kept
		}
		return rs.add(e)
	})
	if err != nil {
		return meta, err
	}
	if _, meta, err = rs.contents(v.files); err != nil {
		return meta, err
	}
	if meta == (mvcc.Meta{}) || s.clearPending || rs.last.seq < s.seq {
		return meta, fmt.Errorf("%w: there is no whole state", mvcc.ErrDamaged)
	}
	last, err := parseMarkValue(rs.others[string(rs.last.key())].value)
	if err != nil {
		return meta, err
	}
	v.records[string(mvcc.MetaKey())] = badgerfiles.Entry{Value: last.meta}
	rs.keepLiveChanges(meta.Revision)
	return meta, rs.checkSum(meta)
}

// value returns the value of a key that exists. It is valid until the next use of r.
func (v *remains) value(key string, r *segmentReader) ([]byte, error) {
	e := v.records[key]
	switch e.UserMeta {
	case largeMeta:
		l, err := decodeLarge(e.Value)
		if err != nil {
			return nil, err
		}
		if !l.inFile() {
			return nil, fmt.Errorf("%w: a value in parts cannot be salvaged", mvcc.ErrDamaged)
		}
		return v.files.read(l)
	case extentMeta:
		if v.lost[key[1:]] {
			return e.Value[extentLen:], nil
		}
		at, err := decodeExtent(e.Value)
		if err != nil {
			return nil, err
		}
		return r.read([]byte(key), at)
	}
	return e.Value, nil
}

// Get implements [mvcc.View].
func (v *remains) Get(key []byte, use func([]byte) error) (found bool, err error) {
	err = v.Scan(key, append(slices.Clip(key), 0), func(_, value []byte) error {
		found = true
		return use(value)
	})
	return found, err
}

// Scan implements [mvcc.View].
func (v *remains) Scan(from, to []byte, visit func(key, value []byte) error) error {
	r := v.segments.reader()
	defer r.close()
	first, _ := slices.BinarySearch(v.keys, string(from))
	for _, key := range v.keys[first:] {
		if key >= string(to) {
			break
		}
		value, err := v.value(key, r)
		if err != nil {
			return err
		}
		if err := visit([]byte(key), value); err != nil {
			return err
		}
	}
	return nil
}

// Close implements [mvcc.View].
func (v *remains) Close() { _ = v.segments.close() } // the files were only read
