package vfs

import (
	"errors"
	"os"
	"runtime"
	"sync"
)

// Reserve keeps disk space away from all writers, in a file without a name. So the space is free
// again when the process ends, however it ends, and no copy of the directory contains it.
//
// The zero value holds nothing, and so does any Reserve on other systems than Linux. Any goroutine
// may use it.
type Reserve struct {
	// Allocate replaces [Allocate] in tests. It must be set before the first Resize.
	Allocate func(f *os.File, n int64) error

	mu   sync.Mutex
	file *os.File // nil before the first Resize, and after Release
	size int64
}

// ErrCannotReserve means that a file takes no space until it is written. That is so on ext3 and
// NFS, which lack the call, and on ZFS, which accepts it and does nothing.
var ErrCannotReserve = errors.New("the file system cannot allocate space in advance")

// Size returns how many bytes are reserved.
func (r *Reserve) Size() int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.size
}

// Resize reserves size bytes on the file system of dir, which must be the same in all calls.
// After an error, the reserve is as large as before.
func (r *Reserve) Resize(dir string, size int64) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if size == r.size || runtime.GOOS != "linux" {
		return nil
	}
	if r.file == nil {
		f, err := createUnnamed(dir)
		if err != nil {
			return err
		}
		r.file = f
	}
	err := r.file.Truncate(size)
	if err == nil && size > r.size {
		err = r.grow(size)
	}
	if err != nil {
		return errors.Join(err, r.file.Truncate(r.size)) // ext4 keeps a partial allocation
	}
	r.size = size
	return nil
}

// grow allocates the first size bytes of the file, and checks that they take space.
func (r *Reserve) grow(size int64) error {
	allocate := allocateRange // tmpfs takes time even for pages that the file already has
	if r.Allocate != nil {
		allocate = func(f *os.File, _, end int64) error { return r.Allocate(f, end) }
	}
	// Btrfs frees an extent only as a whole. With one for each step, a smaller reserve keeps at
	// most an eighth more than its size.
	for start := r.size; start < size; {
		end := min(size, start+max(start/8, 1<<20))
		if err := allocate(r.file, start, end); err != nil {
			return err
		}
		start = end
	}
	info, err := r.file.Stat()
	if err == nil && allocated(info) < size/2 {
		return ErrCannotReserve
	}
	return err
}

// Release frees all the space.
func (r *Reserve) Release() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.file != nil {
		_ = r.file.Close() // it has no data
	}
	r.file, r.size = nil, 0
}
