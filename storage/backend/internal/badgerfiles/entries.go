package badgerfiles

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/badger/v4/y"

	"zebu/mvcc"
)

// Entry is one version of a record, or its deletion.
type Entry struct {
	Key, Value []byte
	Version    uint64
	Deleted    bool
	UserMeta   byte
	ExpiresAt  uint64
}

const (
	// deletion is the bit in the meta of Badger's entries that marks a deletion.
	deletion = 1 << 0
	// ownPrefix begins the keys of the records that Badger writes for itself.
	ownPrefix = "!badger!"
)

// entryVisitor gets an entry as Badger stores it. The key ends with the version.
type entryVisitor func(versioned []byte, v y.ValueStruct) error

// Entries passes the entries that Badger would find after [Dir.Repair] to visit, in any order and
// with old versions. Key and Value are valid only during the call.
func (d *Dir) Entries(visit func(Entry) error) error {
	decode := func(versioned []byte, v y.ValueStruct) error {
		key := y.ParseKey(versioned)
		if bytes.HasPrefix(key, []byte(ownPrefix)) {
			return nil
		}
		return visit(Entry{
			Key:       key,
			Value:     v.Value,
			Version:   versionOf(versioned),
			Deleted:   v.Meta&deletion != 0,
			UserMeta:  v.UserMeta,
			ExpiresAt: v.ExpiresAt,
		})
	}
	for id := range d.tables {
		if err := readTable(d.path, id, decode); err != nil {
			return err
		}
	}
	for _, l := range d.logs.needed {
		if err := readLog(l, decode); err != nil {
			return err
		}
	}
	return nil
}

// readTable reads a table whose checksums have been verified.
func readTable(dir string, id uint64, visit entryVisitor) error {
	data, err := os.ReadFile(TablePath(dir, id))
	if err != nil {
		return err
	}
	t, err := table.OpenInMemoryTable(data, id, &table.Options{})
	if err != nil {
		return fmt.Errorf("%w: table %s: %w", mvcc.ErrDamaged, TablePath(dir, id), err)
	}
	it := t.NewIterator(table.NOCACHE)
	for it.Rewind(); it.Valid(); it.Next() {
		if err := visit(it.Key(), it.Value()); err != nil {
			return errors.Join(err, it.Close())
		}
	}
	return it.Close()
}

// readLog reads the complete writes in the log of a memtable.
func readLog(l neededLog, visit entryVisitor) error {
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
		if meta&txnEntry == 0 {
			continue
		}
		entry := y.ValueStruct{Meta: meta, UserMeta: r.userMeta(), Value: value}
		entry.ExpiresAt = r.expiry
		if err := visit(key, entry); err != nil {
			return err
		}
	}
}
