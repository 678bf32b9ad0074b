package backend

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"path/filepath"
	"strings"

	"zebu/internal/sys/vfs"
	"zebu/mvcc"
)

const valueSuffix = ".value"

// valueFiles stores each large value in a file of its own. So the value is written once. Badger
// would write it to a memtable, to a table, and again with each merge.
//
// A file is durable before Badger gets the record that refers to it. It is removed when the
// deletion of that record is durable and no view can read the record any more.
type valueFiles struct {
	fs  vfs.FS
	dir string
}

func newValueFiles(fsys vfs.FS, dir string) *valueFiles { return &valueFiles{fs: fsys, dir: dir} }

func (f *valueFiles) path(l large) string {
	return filepath.Join(f.dir, fmt.Sprintf("%d-%d%s", l.seq, l.no, valueSuffix))
}

// write writes the large values of a batch and waits until they are on disk. After an error it
// leaves no file behind.
func (f *valueFiles) write(seq uint64, values [][]byte) (written []large, err error) {
	for i, value := range values {
		l := large{seq: seq, no: uint32(i), size: uint64(len(value))}
		l.sum = crc32.Checksum(value, castagnoli)
		written = append(written, l)
		if err = f.writeFile(f.path(l), value); err != nil {
			break
		}
	}
	if err == nil && len(written) > 0 {
		err = f.fs.SyncDir(f.dir)
	}
	if err != nil {
		for _, l := range written {
			_ = f.fs.Remove(f.path(l)) // otherwise the next Open removes it
		}
		return nil, err
	}
	return written, nil
}

func (f *valueFiles) writeFile(path string, value []byte) error {
	file, err := f.fs.Create(path)
	if err != nil {
		return err
	}
	if _, err = file.Write(value); err == nil {
		err = file.Sync()
	}
	return errors.Join(err, file.Close())
}

// read reads a value and verifies its checksum.
func (f *valueFiles) read(l large) ([]byte, error) {
	file, err := f.fs.Open(f.path(l))
	if errors.Is(err, fs.ErrNotExist) {
		err = fmt.Errorf("%w: %w", mvcc.ErrDamaged, err)
	}
	if err != nil {
		return nil, err
	}
	defer file.Close()
	size, err := file.Size()
	if err != nil {
		return nil, err
	}
	if uint64(size) < l.size {
		return nil, fmt.Errorf("%w: %s has less than %d bytes", mvcc.ErrDamaged, f.path(l), l.size)
	}
	value := make([]byte, l.size)
	switch _, err := io.ReadFull(file, value); {
	case vfs.IsUnreadable(err): // other errors may pass
		return nil, fmt.Errorf("%w: %w", mvcc.ErrDamaged, err)
	case err != nil:
		return nil, err
	case crc32.Checksum(value, castagnoli) != l.sum:
		return nil, fmt.Errorf("%w: %s has a wrong checksum", mvcc.ErrDamaged, f.path(l))
	}
	return value, nil
}

// keepOnly removes all files but those of the given values. Their state must be durable, and no
// view of an earlier one may be open.
func (f *valueFiles) keepOnly(values map[string]large) error {
	needed := map[string]bool{}
	for _, l := range values {
		if l.inFile() {
			needed[filepath.Base(f.path(l))] = true
			needed[filepath.Base(f.outlinePath(l))] = true
		}
	}
	names, err := f.fs.ReadDir(f.dir)
	for _, name := range names {
		isOwn := strings.HasSuffix(name, valueSuffix) || strings.HasSuffix(name, outlineSuffix)
		if isOwn && !needed[name] {
			err = errors.Join(err, f.fs.Remove(filepath.Join(f.dir, name)))
		}
	}
	return err
}

// obsolete describes the file of a value that a batch deletes or replaces.
func (f *valueFiles) obsolete(l large) obsoleteFile {
	remove := func() error {
		f.removeOutline(l)
		return f.fs.Remove(f.path(l))
	}
	return obsoleteFile{remove: remove, size: l.size}
}
