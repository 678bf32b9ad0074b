package backend

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"

	"zebu/internal/sys/vfs"
	"zebu/mvcc"
	"zebu/proto"
	"zebu/storage/backend/internal/badgerfiles"
)

// Contents describes the state in a directory.
type Contents struct {
	Applied proto.Zxid
	Empty   bool // see [mvcc.Store.Empty]
}

// Inspect returns the state that Open would restore, or the error with which it would refuse the
// directory. It verifies all tables and the files of values. It changes nothing, so it reads
// Badger's files itself. The directory must not be open, and need not exist.
func Inspect(dir string) (Contents, error) {
	c, err := readContents(dir)
	if err == nil {
		err = checkSpaceToOpen(dir, freeBytes(dir))
	}
	if err != nil {
		return Contents{}, fmt.Errorf("etcd storage %s: %w", dir, err)
	}
	return c, nil
}

func readContents(dir string) (Contents, error) {
	if err := checkPlatform(); err != nil {
		return Contents{}, err
	}
	s, found, err := readState(dir)
	if err != nil || s.clearPending {
		return Contents{Empty: true}, err
	}
	files, err := inspect(dir, s, found)
	if err != nil {
		return Contents{}, err
	}
	rs := &records{others: map[string]record{}}
	if err := files.Entries(rs.add); err != nil {
		return Contents{}, err
	}
	if err := rs.checkLarge(newValueFiles(vfs.OS, dir)); err != nil {
		return Contents{}, err
	}
	c, meta, err := rs.contents()
	if err != nil || meta == (mvcc.Meta{}) {
		return c, err
	}
	rs.keepLiveChanges(meta.Revision)
	if err := rs.checkSum(meta); err != nil {
		return Contents{}, err
	}
	return c, rs.checkSegments(dir)
}

// records is what Inspect needs of Badger's entries.
type records struct {
	others  map[string]record // the newest version of each record that is not in changes
	changes []changeEntry     // of puts; at first in any order, with old versions
	last    commitRecord      // of the last batch; set by contents
}

// changeEntry writes or deletes the record of a put.
type changeEntry struct {
	id      changeID
	version uint64
	deleted bool
	extent  extent // empty unless the value is in a segment
}

type record struct {
	version uint64
	deleted bool
	value   []byte
	expiry  uint64
}

// add adds an entry of Badger.
func (rs *records) add(e badgerfiles.Entry) (err error) {
	if id, isValue := parseChangeID(e.Key); isValue && isChangeRecord(e.Key) {
		c := changeEntry{id: id, version: e.Version, deleted: e.Deleted}
		if e.UserMeta == extentMeta {
			c.extent, err = decodeExtent(e.Value)
		}
		rs.changes = append(rs.changes, c)
		return err
	}
	if e.Version >= rs.others[string(e.Key)].version {
		rs.others[string(e.Key)] = record{e.Version, e.Deleted, bytes.Clone(e.Value), e.ExpiresAt}
	}
	return nil
}

// checkLarge verifies the files of large values.
func (rs *records) checkLarge(files *valueFiles) error {
	for key, r := range rs.others {
		if r.deleted || !bytes.HasPrefix([]byte(key), indexPrefix) {
			continue
		}
		l, err := decodeLarge(r.value)
		if err == nil && l.inFile() {
			_, err = files.read(l)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// contents finds the state in the commit record of the last batch. meta is zero if there is no
// state.
func (rs *records) contents() (c Contents, meta mvcc.Meta, err error) {
	onlyKeys := true // there are no leases, alarms, users or roles
	for key, r := range rs.others {
		m, isCommitRecord := parseCommitRecord([]byte(key))
		switch {
		case r.deleted, bytes.HasPrefix([]byte(key), indexPrefix):
		case isCommitRecord && m.seq > rs.last.seq:
			rs.last = m
		case !mvcc.IsChange([]byte(key)):
			onlyKeys = false
		}
	}
	if rs.last.seq == 0 {
		return Contents{Empty: true}, meta, nil
	}
	value, err := parseCommitValue(rs.others[string(rs.last.key())].value)
	if err != nil || len(value.meta) == 0 { // Open deletes an incomplete import
		return Contents{Empty: true}, meta, err
	}
	var memory mvcc.Memory
	memory.Commit(&mvcc.Batch{Ops: []mvcc.Op{{Key: mvcc.MetaKey(), Value: value.meta}}})
	meta, err = mvcc.ReadMeta(memory.View())
	c = Contents{Applied: meta.Applied, Empty: onlyKeys && meta.Revision == 1}
	return c, meta, err
}

// keepLiveChanges keeps the changes that exist, up to a revision. Open deletes later ones.
func (rs *records) keepLiveChanges(revision int64) {
	slices.SortFunc(rs.changes, func(a, b changeEntry) int {
		return cmp.Or(cmp.Compare(a.id.main, b.id.main), cmp.Compare(a.id.sub, b.id.sub),
			cmp.Compare(b.version, a.version))
	})
	newest := slices.CompactFunc(rs.changes, func(a, b changeEntry) bool { return a.id == b.id })
	rs.changes = slices.DeleteFunc(newest, func(c changeEntry) bool {
		return c.deleted || c.id.main > uint64(revision)
	})
}

// checkSum compares the sum of the records with that in the last commit record.
func (rs *records) checkSum(meta mvcc.Meta) error {
	var sum recordSum
	var buf [changeKeyLen]byte
	for _, c := range rs.changes {
		sum += hashRecord(c.id.appendKey(buf[:0]), nil)
	}
	from, _ := mvcc.PartialBatchKeys(meta)
	for key, r := range rs.others {
		if !r.deleted && !isLeftOver([]byte(key), from) {
			sum += hashRecord([]byte(key), r.value)
		}
	}
	return sum.check(rs.last, rs.others[string(rs.last.key())].expiry)
}

// checkSegments verifies the values of the changes.
func (rs *records) checkSegments(dir string) (err error) {
	s := newSegments(vfs.OS, dir, 0)
	defer func() { err = errors.Join(err, s.close()) }()
	if err := s.openAll(); err != nil {
		return err
	}
	r := s.reader()
	defer r.close()
	var key [changeKeyLen]byte
	for _, c := range rs.changes {
		if c.extent.size == 0 {
			continue
		}
		if _, err := r.read(c.id.appendKey(key[:0]), c.extent); err != nil {
			return err
		}
	}
	return nil
}
