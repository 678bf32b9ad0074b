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
	mu   sync.Mutex
	file *os.File // nil before the first Resize, and after Release
	size int64
}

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
		err = Allocate(r.file, size)
	}
	if err != nil {
		return errors.Join(err, r.file.Truncate(r.size)) // ext4 keeps a partial allocation
	}
	r.size = size
	return nil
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
