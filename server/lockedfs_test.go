package server

import (
	"io"
	"io/fs"
	"sync"

	"zebu/internal/sys/vfs"
)

// lockedFS allows several goroutines to use a [vfs.Crashing].
type lockedFS struct {
	mu sync.Mutex
	fs *vfs.Crashing
}

type lockedFile struct {
	*lockedFS
	vfs.File
}

func locked[T any](l *lockedFS, do func() (T, error)) (T, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return do()
}

func (l *lockedFS) do(do func() error) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return do()
}

func (l *lockedFS) open(open func(string) (vfs.File, error), name string) (vfs.File, error) {
	f, err := locked(l, func() (vfs.File, error) { return open(name) })
	if err != nil {
		return nil, err
	}
	return &lockedFile{l, f}, nil
}

func (l *lockedFS) Create(name string) (vfs.File, error)    { return l.open(l.fs.Create, name) }
func (l *lockedFS) Open(name string) (vfs.File, error)      { return l.open(l.fs.Open, name) }
func (l *lockedFS) OpenWrite(name string) (vfs.File, error) { return l.open(l.fs.OpenWrite, name) }

func (l *lockedFS) Rename(from, to string) error {
	return l.do(func() error { return l.fs.Rename(from, to) })
}
func (l *lockedFS) Remove(name string) error { return l.do(func() error { return l.fs.Remove(name) }) }
func (l *lockedFS) MkdirAll(name string) error {
	return l.do(func() error { return l.fs.MkdirAll(name) })
}
func (l *lockedFS) SyncDir(name string) error {
	return l.do(func() error { return l.fs.SyncDir(name) })
}

func (l *lockedFS) ReadDir(name string) ([]string, error) {
	return locked(l, func() ([]string, error) { return l.fs.ReadDir(name) })
}

func (l *lockedFS) Stat(name string) (fs.FileInfo, error) {
	return locked(l, func() (fs.FileInfo, error) { return l.fs.Stat(name) })
}

func (l *lockedFS) Lock(name string) (io.Closer, error) {
	c, err := locked(l, func() (io.Closer, error) { return l.fs.Lock(name) })
	return closer(func() error { return l.do(c.Close) }), err
}

type closer func() error

func (c closer) Close() error { return c() }

func (f *lockedFile) Read(b []byte) (int, error) {
	return locked(f.lockedFS, func() (int, error) { return f.File.Read(b) })
}

func (f *lockedFile) ReadAt(b []byte, off int64) (int, error) {
	return locked(f.lockedFS, func() (int, error) { return f.File.ReadAt(b, off) })
}

func (f *lockedFile) Write(b []byte) (int, error) {
	return locked(f.lockedFS, func() (int, error) { return f.File.Write(b) })
}

func (f *lockedFile) WriteAt(b []byte, off int64) (int, error) {
	return locked(f.lockedFS, func() (int, error) { return f.File.WriteAt(b, off) })
}

func (f *lockedFile) Size() (int64, error) { return locked(f.lockedFS, f.File.Size) }
func (f *lockedFile) Sync() error          { return f.do(f.File.Sync) }
func (f *lockedFile) Close() error         { return f.do(f.File.Close) }
func (f *lockedFile) Truncate(n int64) error {
	return f.do(func() error { return f.File.Truncate(n) })
}

func (f *lockedFile) Preallocate(n int64) error {
	return f.do(func() error { return f.File.Preallocate(n) })
}
