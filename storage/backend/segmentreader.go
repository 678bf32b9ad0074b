package backend

import (
	"errors"
	"fmt"
	"io"
	"runtime"
	"slices"
	"sync"

	"github.com/dgraph-io/badger/v4"

	"zebu/internal/sys/vfs"
	"zebu/mvcc"
)

const (
	// maxReadAhead limits how much is read after a value that follows the previous one.
	maxReadAhead = 256 << 10
	// maxSkipped is the largest distance at which a value still follows the previous one.
	maxSkipped = 16 << 10
	// maxYields is how often a reader lets other goroutines run before it sleeps for the disk.
	maxYields = 3
)

// segmentReader reads values that were written before its first use. It reads ahead while they
// follow each other, as they do in the order of their revisions.
type segmentReader struct {
	from  *segments
	slots readSlots
	// buf has the bytes of a segment from offset on.
	segment uint32
	offset  int64
	buf     []byte
}

var segmentReaders = sync.Pool{New: func() any { return &segmentReader{} }}

// reader returns a reader, which the caller must close.
func (s *segments) reader() *segmentReader {
	r := segmentReaders.Get().(*segmentReader)
	r.from = s
	return r
}

func (r *segmentReader) close() {
	*r = segmentReader{buf: r.buf[:0]}
	segmentReaders.Put(r)
}

// locate returns the segment and the extent of a record's value. It returns nil if there is no
// record, if the value is elsewhere, and after an error, which the read of the value meets again.
func (s *segments) locate(item *badger.Item) (f *segment, e extent) {
	if item == nil || item.UserMeta() != extentMeta {
		return nil, e
	}
	_ = item.Value(func(record []byte) (err error) {
		if e, err = decodeExtent(record); err == nil {
			f, err = s.file(e.segment)
		}
		return err
	})
	return f, e
}

// announce tells the system that the values of records will be read soon. That can block too, when
// the disk's queue is full, so it is omitted if no slot is free.
func (r *segmentReader) announce(items []*badger.Item) {
	if !r.slots.tryTake() {
		return
	}
	defer r.slots.release()
	for _, item := range items {
		if f, e := r.from.locate(item); f != nil {
			startReading(f.File, int64(e.offset), int64(e.size))
		}
	}
}

// mustWait reports whether the value of a record is known to need the disk. The system has then
// begun to fetch it. A value that is in the page cache is buffered for the next read.
func (r *segmentReader) mustWait(item *badger.Item) bool {
	f, e := r.from.locate(item)
	if f == nil {
		return false
	}
	buf := slices.Grow(r.buf[:0], int(e.size))[:e.size]
	n, wait := readCached(f.File, buf, int64(e.offset))
	r.segment, r.offset, r.buf = e.segment, int64(e.offset), buf[:n]
	return wait
}

// yieldUntilCached lets other goroutines run while the system fetches a value for mustWait. On a
// busy server the value has then arrived. A read that sleeps costs more, because Go hands the
// processor to another thread and back.
func (r *segmentReader) yieldUntilCached(item *badger.Item) {
	for range maxYields {
		runtime.Gosched()
		if !r.mustWait(item) {
			return
		}
	}
}

// read returns the value of a key, whose checksum it has verified. It is valid until the next call.
func (r *segmentReader) read(key []byte, e extent) ([]byte, error) {
	end := r.offset + int64(len(r.buf))
	later := e.segment == r.segment && int64(e.offset) >= r.offset
	if !later || e.end() > end {
		ahead := 0
		begun := int64(e.offset) == r.offset // by mustWait, so no value precedes it
		if later && !begun && int64(e.offset) <= end+maxSkipped {
			ahead = min(2*len(r.buf), maxReadAhead)
		}
		if err := r.fill(e, ahead); err != nil {
			return nil, err
		}
	}
	value := r.buf[int64(e.offset)-r.offset:][:e.size:e.size]
	if mvcc.OutlineOf(key, value).Checksum != e.sum {
		return nil, fmt.Errorf("%w: %s has a wrong checksum at offset %d", mvcc.ErrDamaged,
			r.from.path(e.segment), e.offset)
	}
	return value, nil
}

// fill reads a value, and up to the given number of bytes after it.
func (r *segmentReader) fill(e extent, ahead int) error {
	f, err := r.from.file(e.segment)
	if err != nil {
		return err
	}
	want := int(e.size) + ahead
	buf := slices.Grow(r.buf[:0], want)[:want]
	n, err := r.readAt(f, buf, e)
	r.segment, r.offset, r.buf = e.segment, int64(e.offset), buf[:n]
	switch {
	case n >= int(e.size):
		return nil
	case errors.Is(err, io.EOF):
		return fmt.Errorf("%w: %s has less than %d bytes", mvcc.ErrDamaged, f.Name(), e.end())
	case vfs.IsUnreadable(err): // other errors may pass
		return fmt.Errorf("%w: %w", mvcc.ErrDamaged, err)
	}
	return err
}

// readAt reads into buf from the start of a value. If no slot is free, it waits for one only if the
// page cache lacks the value.
func (r *segmentReader) readAt(f *segment, buf []byte, e extent) (int, error) {
	if !r.slots.tryTake() {
		if n, _ := readCached(f.File, buf, int64(e.offset)); n >= int(e.size) {
			return n, nil
		}
		if err := r.slots.take(); err != nil {
			return 0, err
		}
	}
	defer r.slots.release()
	return f.ReadAt(buf, int64(e.offset))
}
