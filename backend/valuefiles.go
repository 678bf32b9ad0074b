package backend

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"path/filepath"
	"strings"
	"sync"

	"zebu/internal/sys/vfs"
	"zebu/mvcc"
)

const valueSuffix = ".value"

// maxObsoleteBytes is the size of obsolete files above which Commit syncs, so that they can be
// removed.
const maxObsoleteBytes = 64 << 20

// valueFiles stores each large value in a file of its own. So the value is written once. Badger
// would write it to a memtable, to a table, and again with each merge.
//
// A file is durable before Badger gets the record that refers to it. It is removed when the
// deletion of that record is durable and no view can read the record any more.
type valueFiles struct {
	fs  vfs.FS
	dir string

	mu            sync.Mutex
	committed     uint64         // number of the last batch that new views contain
	views         map[uint64]int // open views, by the last batch that they contain for certain
	obsolete      []obsoleteFile // in the order of their batches
	obsoleteBytes uint64
}

// obsoleteFile is the file of a value that a batch has deleted or replaced.
type obsoleteFile struct {
	value     large
	deletedBy uint64
}

func newValueFiles(fsys vfs.FS, dir string) *valueFiles {
	return &valueFiles{fs: fsys, dir: dir, views: map[uint64]int{}}
}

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
	value := make([]byte, l.size)
	switch _, err := io.ReadFull(file, value); {
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return nil, fmt.Errorf("%w: %s has less than %d bytes", mvcc.ErrDamaged, f.path(l), l.size)
	case err != nil:
		return nil, err
	case crc32.Checksum(value, castagnoli) != l.sum:
		return nil, fmt.Errorf("%w: %s has a wrong checksum", mvcc.ErrDamaged, f.path(l))
	}
	return value, nil
}

// keepOnly removes all files but those of the given values, which are the state after batch seq.
// That state must be durable, and no view of an earlier one may be open.
func (f *valueFiles) keepOnly(seq uint64, values map[string]large) error {
	f.mu.Lock()
	f.committed, f.obsolete, f.obsoleteBytes = seq, nil, 0
	f.mu.Unlock()
	needed := map[string]bool{}
	for _, l := range values {
		if l.inFile() {
			needed[filepath.Base(f.path(l))] = true
		}
	}
	names, err := f.fs.ReadDir(f.dir)
	for _, name := range names {
		if strings.HasSuffix(name, valueSuffix) && !needed[name] {
			err = errors.Join(err, f.fs.Remove(filepath.Join(f.dir, name)))
		}
	}
	return err
}

// recordBatch records that Badger has a batch, which has deleted or replaced the given values.
func (f *valueFiles) recordBatch(seq uint64, deleted []large) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.committed = seq
	for _, l := range deleted {
		f.obsolete = append(f.obsolete, obsoleteFile{l, seq})
		f.obsoleteBytes += l.size
	}
}

// retain keeps the files that a view can read until release is called with the result. The caller
// opens the view afterwards.
func (f *valueFiles) retain() (seq uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.views[f.committed]++
	return f.committed
}

func (f *valueFiles) release(seq uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.views[seq]--
	if f.views[seq] == 0 {
		delete(f.views, seq)
	}
}

func (f *valueFiles) hasObsolete() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.obsolete) > 0
}

// needsSync reports whether so many obsolete files wait for a sync that Commit should do one.
func (f *valueFiles) needsSync(synced uint64) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.obsoleteBytes > maxObsoleteBytes && f.obsolete[0].deletedBy > synced
}

// removeObsolete removes the files that are not needed any more. synced is the last batch on disk.
func (f *valueFiles) removeObsolete(synced uint64) (err error) {
	for _, o := range f.takeObsolete(synced) {
		err = errors.Join(err, f.fs.Remove(f.path(o.value)))
	}
	return err
}

func (f *valueFiles) takeObsolete(upTo uint64) []obsoleteFile {
	f.mu.Lock()
	defer f.mu.Unlock()
	for seq := range f.views {
		upTo = min(upTo, seq)
	}
	n := 0
	for ; n < len(f.obsolete) && f.obsolete[n].deletedBy <= upTo; n++ {
		f.obsoleteBytes -= f.obsolete[n].value.size
	}
	taken := f.obsolete[:n]
	f.obsolete = f.obsolete[n:]
	return taken
}
