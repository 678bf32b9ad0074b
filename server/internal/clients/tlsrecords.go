package clients

import (
	"cmp"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"time"

	"zebu/internal/sys/sock"
)

// framedTLS is a TLS connection that ends a record after each frame, as ZooKeeper does. The C
// client needs that: after each frame it waits for its socket, even if OpenSSL has more of the
// record.
type framedTLS struct {
	*tls.Conn
	below *belowTLS
}

// Write implements net.Conn. p has whole frames, or the answer to a four-letter word. Only one
// goroutine may call it at a time.
func (f framedTLS) Write(p []byte) (n int, err error) {
	if firstFrameSize(p) == len(p) && len(p) <= stepBytes {
		return f.Conn.Write(p)
	}
	n, err = f.collect(p)
	return n, cmp.Or(err, f.below.endBatch())
}

// maxCollected is the size up to which [framedTLS.collect] does not write to the socket. The
// smallest frames become five times as large as records.
const maxCollected = busyReadBuffer / 6

// collect begins a batch, and adds a record for each frame of p.
func (f framedTLS) collect(p []byte) (n int, err error) {
	f.below.beginBatch()
	for n < len(p) && err == nil {
		var written int
		written, err = f.Conn.Write(p[n : n+firstFrameSize(p[n:])])
		n += written
	}
	return n, err
}

// writePieces is Write for frames that span several pieces. No length field may be split.
func (f framedTLS) writePieces(pieces [][]byte) (sent int, err error) {
	f.below.beginBatch()
	left := 0 // of the current frame
	for _, p := range pieces {
		for len(p) > 0 && err == nil {
			if left == 0 {
				left = 4 + int(binary.BigEndian.Uint32(p))
			}
			var n int
			n, err = f.Conn.Write(p[:min(left, len(p))])
			p, left, sent = p[n:], left-n, sent+n
		}
	}
	return sent, cmp.Or(err, f.below.endBatch())
}

// firstFrameSize returns the size of the first frame with its length field, but at most len(p).
func firstFrameSize(p []byte) int {
	if len(p) < 4 {
		return len(p)
	}
	return int(min(4+int64(binary.BigEndian.Uint32(p)), int64(len(p))))
}

// belowTLS is the connection that TLS reads from and writes to.
type belowTLS struct {
	net.Conn
	writer     *sock.Writer // nil if the connection is not TCP
	recordStep func()       // see [outbox.recordStep]
	backlog    *backlog     // has been read, but not by TLS
	noWait     bool         // there is only what has been read already

	// The reader of the connection writes too, when TLS answers a message of its own.
	mu    sync.Mutex
	batch []byte // records that have not been sent; nil if each is sent at once
}

// Read implements net.Conn.
func (b *belowTLS) Read(p []byte) (int, error) {
	if b.backlog.size > 0 {
		return b.backlog.take(p), nil
	}
	if b.noWait {
		return 0, os.ErrDeadlineExceeded
	}
	return b.Conn.Read(p)
}

// checkOpen returns an error if the client has closed the connection. It changes the read deadline.
func (b *belowTLS) checkOpen() error {
	if err := b.SetReadDeadline(time.Now().Add(time.Millisecond)); err != nil {
		return err
	}
	// A client may send alerts before it closes.
	input, err := io.ReadAll(io.LimitReader(b.Conn, firstReadBuffer))
	b.backlog.add(input)
	if len(input) == firstReadBuffer || errors.Is(err, os.ErrDeadlineExceeded) {
		return nil
	}
	return cmp.Or(err, io.EOF)
}

// Write implements net.Conn. p is a record.
func (b *belowTLS) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.batch == nil {
		return b.Conn.Write(p)
	}
	if len(b.batch)+len(p) > cap(b.batch) {
		_, err := b.Conn.Write(b.batch)
		b.batch = b.batch[:0]
		if err != nil {
			return 0, err
		}
		b.recordStep()
	}
	b.batch = append(b.batch, p...)
	return len(p), nil
}

// beginBatch makes Write collect records, so that they need fewer system calls.
func (b *belowTLS) beginBatch() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.batch = getBuffer()
}

// tryBatch sends as much of the collected records as the socket accepts at once. If that is not
// all, the caller must call endBatch, which also reports any error.
func (b *belowTLS) tryBatch() (isSent bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	n, _ := b.writer.Try(b.batch)
	if n < len(b.batch) {
		b.batch = b.batch[:copy(b.batch, b.batch[n:])]
		return false
	}
	putBuffer(b.batch)
	b.batch = nil
	return true
}

// endBatch sends the collected records.
func (b *belowTLS) endBatch() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	_, err := b.Conn.Write(b.batch)
	putBuffer(b.batch)
	b.batch = nil
	return err
}
