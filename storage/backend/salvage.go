package backend

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"

	"zebu/internal/sys/vfs"
	"zebu/mvcc"
	"zebu/storage/backend/internal/badgerfiles"
)

// Salvage returns a view of the last whole state in a damaged directory. If Badger's own files are
// damaged, that state may be older than the last Sync. The view shows a change whose value is
// damaged or missing without its field Value. lost has these changes, with their keys as
// [mvcc.Contents] gets them.
//
// Salvage changes nothing, and keeps all of Badger's records in memory. The directory must not be
// open. The error wraps mvcc.ErrDamaged if the records are no whole state, or if the etcd key of a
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
	return mvcc.UncheckedView{Records: v}, v.lost, nil
}

// remains has the records of [Salvage]. Their sum is checked when they are loaded.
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
		if err == nil {
			continue
		}
		if !errors.Is(err, mvcc.ErrDamaged) {
			return err
		}
		outline := v.outline(v.records[key])
		if len(outline) == 0 {
			return fmt.Errorf("the key of a corrupt value is unknown: %w", err)
		}
		v.records[key] = badgerfiles.Entry{Value: outline}
		v.lost[key[1:]] = true
	}
	return nil
}

// outline returns the KeyValue of a record without its field Value, or nothing if that is unknown.
func (v *remains) outline(e badgerfiles.Entry) []byte {
	if e.UserMeta == extentMeta {
		return e.Value[min(extentLen, len(e.Value)):]
	}
	l, err := decodeLarge(e.Value)
	if err != nil || !l.inFile() {
		return nil
	}
	return v.files.readOutline(l)
}

// readableFiles returns Badger's files, or what is left of them if they are not intact.
func readableFiles(dir string) (files *badgerfiles.Dir, isIntact bool, err error) {
	s, found, err := readState(dir)
	if s.clearPending {
		return nil, false, errNoWholeState
	}
	if err == nil {
		files, err = inspect(dir, s, found)
	}
	if errors.Is(err, mvcc.ErrDamaged) || vfs.IsUnreadable(err) {
		files, err = badgerfiles.Remains(dir)
		return files, false, err
	}
	return files, true, err
}

var errNoWholeState = fmt.Errorf("%w: no complete state was found", mvcc.ErrDamaged)

// readRecords reads Badger's files. The sum in the last commit record proves that the records are
// exactly those of its state, whichever files they come from.
func (v *remains) readRecords(dir string) (meta mvcc.Meta, err error) {
	files, isIntact, err := readableFiles(dir)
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
	if _, meta, err = rs.contents(); err != nil {
		return meta, err
	}
	stored := rs.others[string(rs.last.key())]
	canProve := isIntact || stored.expiry&hasSum != 0
	if meta == (mvcc.Meta{}) || !canProve {
		return meta, errNoWholeState
	}
	last, err := parseCommitValue(stored.value)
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
			return nil, fmt.Errorf("%w: a multi-part value cannot be salvaged", mvcc.ErrDamaged)
		}
		return v.files.read(l)
	case extentMeta:
		at, err := decodeExtent(e.Value)
		if err != nil {
			return nil, err
		}
		return r.read([]byte(key), at)
	}
	return e.Value, nil
}

// Get implements [mvcc.Records].
func (v *remains) Get(key []byte, use func([]byte) error) (found bool, err error) {
	err = v.Scan(key, append(slices.Clip(key), 0), func(_, value []byte) error {
		found = true
		return use(value)
	})
	return found, err
}

// Scan implements [mvcc.Records].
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

// Close implements [mvcc.Records].
func (v *remains) Close() { _ = v.segments.close() } // the files were only read
