package etcdfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"zebu/internal/sys/vfs"
)

const (
	partBytes     = 1 << 20
	partsInMemory = 4
	// patiencePerPart is how long a spool's writer waits for the reader, on average.
	patiencePerPart = 50 * time.Millisecond
	// spareBytes is the disk space that must remain free for a server, which would otherwise
	// refuse writes or stop.
	spareBytes = 96 << 20
)

// freeBytes is replaced by a test.
var freeBytes = vfs.FreeBytes

// spool is a pipe whose reader cannot hold up the writer for long. The writer has a view, which
// keeps the storage from deleting files. Parts for which the reader is too slow wait in a temporary
// file.
type spool struct {
	parts chan part     // has room for all parts
	free  chan []byte   // buffers for parts in memory
	done  chan struct{} // closed when nothing more is read
	err   error         // why parts is closed

	current part // only for the reader

	// Only for the writer:
	patience time.Duration
	dir      string
	file     *os.File // nil until it is needed
	fileSize int64
	hasName  bool // whether the file must still be removed
}

// part is a piece of what was written to a spool.
type part struct {
	io.Reader
	buffer []byte // nil if the part is in the file
}

// newSpool returns a spool for size bytes, which must be written through a buffer of partBytes.
func newSpool(dir string, size int64) *spool {
	s := &spool{
		// A larger write passes that buffer, and may end with a short part.
		parts:   make(chan part, 2*size/partBytes+1),
		free:    make(chan []byte, partsInMemory),
		done:    make(chan struct{}),
		current: part{Reader: bytes.NewReader(nil)},
		dir:     dir,
	}
	for range partsInMemory {
		s.free <- nil
	}
	return s
}

// Write implements io.Writer.
func (s *spool) Write(b []byte) (n int, err error) {
	for n < len(b) {
		end := min(n+partBytes, len(b))
		p, err := s.store(b[n:end])
		if err != nil {
			return n, err
		}
		select {
		case s.parts <- p:
			n = end
		case <-s.done:
			return n, io.ErrClosedPipe
		}
	}
	return n, nil
}

// store copies b to memory, or to the file if no buffer becomes free in time.
func (s *spool) store(b []byte) (part, error) {
	s.patience += patiencePerPart
	deadline := time.Now().Add(s.patience)
	select {
	case buffer := <-s.free:
		s.patience = max(0, time.Until(deadline))
		buffer = append(buffer[:0], b...)
		return part{bytes.NewReader(buffer), buffer}, nil
	case <-time.After(s.patience):
		s.patience = 0
		return s.storeInFile(b)
	case <-s.done:
		return part{}, io.ErrClosedPipe
	}
}

func (s *spool) storeInFile(b []byte) (p part, err error) {
	if s.file == nil {
		s.file, err = os.CreateTemp(s.dir, "etcd-snapshot-*.tmp")
		if err != nil {
			return p, err
		}
		// Delete the file at once, so that it does not remain after a crash. Some systems cannot
		// delete an open file.
		s.hasName = os.Remove(s.file.Name()) != nil
	}
	p.Reader = io.NewSectionReader(s.file, s.fileSize, int64(len(b)))
	s.fileSize += int64(len(b))
	_, err = syncedFile{s.file}.Write(b)
	return p, err
}

// closeWrite makes Read return err, or else io.EOF, after all parts.
func (s *spool) closeWrite(err error) {
	s.err = err
	if err == nil {
		s.err = io.EOF
	}
	close(s.parts)
}

// Read implements io.Reader.
func (s *spool) Read(b []byte) (int, error) {
	for {
		n, err := s.current.Read(b)
		if n > 0 {
			return n, nil
		}
		if err != io.EOF {
			return 0, err
		}
		if s.current.buffer != nil {
			s.free <- s.current.buffer
			s.current.buffer = nil
		}
		next, ok := <-s.parts
		if !ok {
			return 0, s.err
		}
		s.current = next
	}
}

// close makes Write fail, waits for closeWrite, and deletes the file.
func (s *spool) close() error {
	close(s.done)
	for range s.parts {
	}
	if s.file == nil {
		return nil
	}
	err := s.file.Close()
	if s.hasName {
		err = errors.Join(err, os.Remove(s.file.Name()))
	}
	return err
}

// syncedFile is a file on a server's disk. Each write is synced, because gigabytes that wait for
// the disk would delay the syncs of the server's log.
type syncedFile struct{ file *os.File }

// Write implements io.Writer. It fails if less than spareBytes are free.
func (f syncedFile) Write(b []byte) (int, error) {
	dir := filepath.Dir(f.file.Name())
	if free := freeBytes(dir); free >= 0 && free < spareBytes {
		return 0, fmt.Errorf("%s: %w: only %d MiB are left", dir, syscall.ENOSPC, free>>20)
	}
	n, err := f.file.Write(b)
	if err != nil {
		return n, err
	}
	return n, f.file.Sync()
}
