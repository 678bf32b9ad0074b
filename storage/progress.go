package storage

import (
	"sync/atomic"

	"zebu/internal/sys/vfs"
)

// Progress returns a number that grows while snapshots are written, and while files are read. It
// tells a disk that is busy with a large state from one that hangs.
func (s *Store) Progress() int64 { return s.progress.Load() }

// countingFS counts the bytes for [Store.Progress].
type countingFS struct {
	vfs.FS
	bytes *atomic.Int64
}

// Create implements [vfs.FS].
func (c countingFS) Create(name string) (vfs.File, error) { return c.wrap(c.FS.Create(name)) }

// Open implements [vfs.FS].
func (c countingFS) Open(name string) (vfs.File, error) { return c.wrap(c.FS.Open(name)) }

func (c countingFS) wrap(f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return countingFile{f, c.bytes}, nil
}

// countingFile does not count WriteAt, with which the log is written.
type countingFile struct {
	vfs.File
	bytes *atomic.Int64
}

func (f countingFile) Read(b []byte) (int, error)  { return f.count(f.File.Read(b)) }
func (f countingFile) Write(b []byte) (int, error) { return f.count(f.File.Write(b)) }

func (f countingFile) ReadAt(b []byte, at int64) (int, error) {
	return f.count(f.File.ReadAt(b, at))
}

func (f countingFile) count(n int, err error) (int, error) {
	f.bytes.Add(int64(n))
	return n, err
}
