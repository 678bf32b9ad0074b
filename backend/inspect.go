package backend

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/badger/v4/y"

	"zebu/internal/sys/vfs"
	"zebu/mvcc"
	"zebu/proto"
)

// Contents describes the state in a directory.
type Contents struct {
	Applied proto.Zxid
	Empty   bool // see [mvcc.Store.Empty]
}

// Inspect returns the state that Open would restore, or the error with which it would refuse the
// directory. It verifies all tables and the files of large values. It changes nothing, so it reads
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

// Check returns the error of [Inspect].
func Check(dir string) error {
	_, err := Inspect(dir)
	return err
}

func readContents(dir string) (Contents, error) {
	s, found, err := readState(dir)
	if err != nil || s.clearPending {
		return Contents{Empty: true}, err
	}
	f, err := inspect(dir, s, found)
	if err != nil {
		return Contents{}, err
	}
	rs := records{}
	for id := range f.tables {
		if err := rs.readTable(dir, id); err != nil {
			return Contents{}, err
		}
	}
	for _, l := range f.walk.needed {
		if err := rs.readLog(l); err != nil {
			return Contents{}, err
		}
	}
	return rs.contents(newValueFiles(vfs.OS, dir))
}

// records has the newest version of each record that is not a change of an etcd key.
type records map[string]record

type record struct {
	version uint64
	deleted bool
	value   []byte
}

// deletion is the bit in the meta of Badger's entries that marks a deletion.
const deletion = 1 << 0

// add adds an entry of Badger, whose key ends with its version.
func (rs records) add(versioned []byte, meta byte, value []byte) {
	key, version := y.ParseKey(versioned), versionOf(versioned)
	isChange := mvcc.IsChange(key) && !isInternalKey(key)
	if isChange || bytes.HasPrefix(key, []byte("!badger!")) || version < rs[string(key)].version {
		return
	}
	rs[string(key)] = record{version, meta&deletion != 0, bytes.Clone(value)}
}

// readTable reads a table whose checksums have been verified.
func (rs records) readTable(dir string, id uint64) error {
	data, err := os.ReadFile(tablePath(dir, id))
	if err != nil {
		return err
	}
	t, err := table.OpenInMemoryTable(data, id, &table.Options{})
	if err != nil {
		return fmt.Errorf("%w: table %s: %w", mvcc.ErrDamaged, tablePath(dir, id), err)
	}
	it := t.NewIterator(table.NOCACHE)
	for it.Rewind(); it.Valid(); it.Next() {
		v := it.Value()
		rs.add(it.Key(), v.Meta, v.Value)
	}
	return it.Close()
}

// readLog reads the complete writes in the log of a memtable.
func (rs records) readLog(l neededLog) error {
	f, err := os.Open(l.path)
	if err != nil {
		return err
	}
	defer f.Close()
	r := newLogReader(io.NewSectionReader(f, logHead, l.end-logHead), l.end)
	for {
		meta, key, value, err := r.next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("%s: %w", l.path, err)
		}
		if meta&txnEntry != 0 {
			rs.add(key, meta, value)
		}
	}
}

// contents verifies the files of large values, and finds the state in the mark of the last batch.
func (rs records) contents(files *valueFiles) (Contents, error) {
	var last mark
	onlyKeys := true // there are no leases, alarms, users or roles
	for key, r := range rs {
		m, isMark := parseMark([]byte(key))
		switch {
		case r.deleted:
		case bytes.HasPrefix([]byte(key), indexKey(nil)):
			l, err := decodeLarge(r.value)
			if err == nil && l.inFile() {
				_, err = files.read(l)
			}
			if err != nil {
				return Contents{}, err
			}
		case isMark && m.seq > last.seq:
			last = m
		case !mvcc.IsChange([]byte(key)):
			onlyKeys = false
		}
	}
	if last.seq == 0 {
		return Contents{Empty: true}, nil
	}
	value, err := parseMarkValue(rs[string(last.key())].value)
	if err != nil || len(value.meta) == 0 { // Open deletes an incomplete import
		return Contents{Empty: true}, err
	}
	var memory mvcc.Memory
	memory.Commit(&mvcc.Batch{Ops: []mvcc.Op{{Key: mvcc.MetaKey(), Value: value.meta}}})
	meta, err := mvcc.ReadMeta(memory.View())
	return Contents{Applied: meta.Applied, Empty: onlyKeys && meta.Revision == 1}, err
}
