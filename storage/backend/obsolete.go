package backend

import (
	"errors"
	"sync"
)

// maxObsoleteBytes is the size of obsolete files above which the Backend syncs, so that they can be
// removed.
const maxObsoleteBytes = 64 << 20

// obsoleteFiles has the files of values to which no record refers any more. Such a file is removed
// when the write of Badger that has made it obsolete is durable, and no view is older than that
// write. All numbers are versions of Badger's writes.
type obsoleteFiles struct {
	mu      sync.Mutex
	written uint64         // the last write that new views contain
	views   map[uint64]int // open views, by the last write that they contain for certain
	files   []obsoleteFile // in the order of their writes
	bytes   uint64
}

type obsoleteFile struct {
	remove func() error
	size   uint64
	since  uint64 // set by add
}

// reset forgets all files. written is Badger's last write.
func (o *obsoleteFiles) reset(written uint64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.written, o.files, o.bytes = written, nil, 0
}

// add records that Badger has a write, which has made the given files obsolete.
func (o *obsoleteFiles) add(written uint64, files []obsoleteFile) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.written = written
	for _, f := range files {
		f.since = written
		o.files = append(o.files, f)
		o.bytes += f.size
	}
}

// retain keeps the files that a view can read until release is called with the result. The caller
// opens the view afterwards.
func (o *obsoleteFiles) retain() (written uint64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.views == nil {
		o.views = map[uint64]int{}
	}
	o.views[o.written]++
	return o.written
}

func (o *obsoleteFiles) release(written uint64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.views[written]--
	if o.views[written] == 0 {
		delete(o.views, written)
	}
}

// exceed reports whether the files have more than the given number of bytes, and the oldest one
// waits for a sync.
func (o *obsoleteFiles) exceed(bytes, synced uint64) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.bytes > bytes && o.files[0].since > synced
}

// remove removes the files that are not needed any more. synced is the last write on disk.
func (o *obsoleteFiles) remove(synced uint64) (err error) {
	for _, f := range o.take(synced) {
		err = errors.Join(err, f.remove())
	}
	return err
}

func (o *obsoleteFiles) take(upTo uint64) []obsoleteFile {
	o.mu.Lock()
	defer o.mu.Unlock()
	for written := range o.views {
		upTo = min(upTo, written)
	}
	n := 0
	for ; n < len(o.files) && o.files[n].since <= upTo; n++ {
		o.bytes -= o.files[n].size
	}
	taken := o.files[:n]
	o.files = o.files[n:]
	return taken
}
