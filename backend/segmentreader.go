package backend

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"syscall"

	"zebu/mvcc"
)

const (
	// maxReadAhead limits how much is read after a value that follows the previous one.
	maxReadAhead = 256 << 10
	// maxSkipped is the largest distance at which a value still follows the previous one.
	maxSkipped = 16 << 10
)

// segmentReader reads values that were written before its first use. It reads ahead while they
// follow each other, as they do in the order of their revisions.
type segmentReader struct {
	from *segments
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

// read returns the value of a key, whose checksum it has verified. It is valid until the next call.
func (r *segmentReader) read(key []byte, e extent) ([]byte, error) {
	end := r.offset + int64(len(r.buf))
	later := e.segment == r.segment && int64(e.offset) >= r.offset
	if !later || e.end() > end {
		ahead := 0
		if later && int64(e.offset) <= end+maxSkipped {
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
	n, err := f.ReadAt(buf, int64(e.offset))
	r.segment, r.offset, r.buf = e.segment, int64(e.offset), buf[:n]
	switch {
	case n >= int(e.size):
		return nil
	case errors.Is(err, io.EOF):
		return fmt.Errorf("%w: %s has less than %d bytes", mvcc.ErrDamaged, f.Name(), e.end())
	case errors.Is(err, syscall.EIO): // the disk has lost the value; other errors may pass
		return fmt.Errorf("%w: %w", mvcc.ErrDamaged, err)
	}
	return err
}
