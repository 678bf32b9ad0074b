package transport

import (
	"errors"
	"io"
	"net"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"zebu/proto"
)

// maxWrite is the largest write with one deadline. A link that sends less within its timeout counts
// as silent, unless the peer sends something.
const maxWrite = 64 << 10

// deadlines implements the timeout of a connection.
type deadlines struct {
	conn    net.Conn
	writing atomic.Bool // the writer goroutine is in a write

	mu      sync.Mutex
	timeout time.Duration
	expired bool
	stream  time.Time // when the peer last accepted a part of a stream
}

// beforeRead and beforeWrite start the timeout anew. They fail after expire.
func (d *deadlines) beforeRead() error  { return d.set(d.conn.SetReadDeadline) }
func (d *deadlines) beforeWrite() error { return d.set(d.conn.SetWriteDeadline) }

func (d *deadlines) set(deadline func(time.Time) error) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case d.expired:
		return ErrClosed
	case d.timeout == 0:
		return deadline(time.Time{})
	}
	return deadline(time.Now().Add(d.timeout))
}

// setTimeout also affects a read that is in progress.
func (d *deadlines) setTimeout(timeout time.Duration) {
	d.mu.Lock()
	d.timeout = timeout
	d.mu.Unlock()
	_ = d.beforeRead() // a broken connection is reported by the next read or write
}

// expire interrupts all reads and writes, and makes later ones fail.
func (d *deadlines) expire() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.expired = true
	// a broken connection is reported by the next read or write
	_ = d.conn.SetDeadline(time.Unix(1, 0))
}

// recordStreamProgress records that a stream starts, or that the peer has accepted a part of it.
func (d *deadlines) recordStreamProgress() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.stream = time.Now()
}

// peerReceiving reports whether the peer has accepted a part of a stream within the timeout.
func (d *deadlines) peerReceiving() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return !d.expired && time.Since(d.stream) < d.timeout
}

// linkReader reads from a link's connection. A peer that receives a snapshot, or a long part of the
// log, sends nothing meanwhile. So the peer counts as silent only if it has also not accepted a
// part of the stream within the timeout.
type linkReader struct{ l *Link }

func (r linkReader) Read(b []byte) (int, error) {
	l := r.l
	for {
		if err := l.deadlines.beforeRead(); err != nil {
			return 0, err
		}
		n, err := l.conn.Read(b)
		l.countReceived(n)
		if n > 0 && l.deadlines.writing.Load() {
			// A learner accepts nothing while it writes a snapshot, but it reports its progress.
			_ = l.deadlines.beforeWrite() // the write reports a broken connection
		}
		if n > 0 || !errors.Is(err, os.ErrDeadlineExceeded) {
			return n, err
		}
		if !l.deadlines.peerReceiving() {
			return 0, ErrSilent
		}
	}
}

// linkWriter writes to a link's connection in slices, each with its own deadline. So a slow peer
// does not count as a dead one.
type linkWriter struct {
	l      *Link
	stream bool
}

func (w linkWriter) Write(b []byte) (int, error) {
	w.l.deadlines.writing.Store(true)
	defer w.l.deadlines.writing.Store(false)
	for at := 0; at < len(b); {
		if err := w.l.deadlines.beforeWrite(); err != nil {
			return at, err
		}
		n, err := w.l.conn.Write(b[at:min(at+maxWrite, len(b))])
		at += n
		w.l.countSent(n)
		if errors.Is(err, os.ErrDeadlineExceeded) {
			err = ErrSilent
		}
		if err != nil {
			return at, err
		}
		if w.stream {
			w.l.deadlines.recordStreamProgress()
		}
	}
	return len(b), nil
}

// section is a part of a link's queue: encoded packets, or a stream.
type section struct {
	bytes   []byte
	packets int
	stream  io.WriterTo
}

// queue is the send queue of a link.
type queue struct {
	maxPackets, maxBytes int
	wake                 chan struct{} // has room for one value
	failed               chan struct{} // closed by fail

	// direct writes as much as the socket accepts at once, and returns how much that was. It is nil
	// if the connection does not support that.
	direct func(b []byte) int

	mu      sync.Mutex
	err     error // why the link has ended
	busy    bool  // the writer is sending a section
	waiting []section
	packets int // queued or being written; a stream counts as one
	bytes   int // queued or being written
	// spare has free buffers. Under load, one is filled while the other is written.
	spare [2][]byte
}

// maxSpare is the largest buffer that is kept for reuse.
const maxSpare = 1 << 20

// put appends packets. It returns [ErrQueueFull] if they exceed the limits.
func (q *queue) put(packets []proto.QuorumPacket) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.err != nil || len(packets) == 0 {
		return nil
	}
	if n := len(q.waiting); n == 0 || q.waiting[n-1].stream != nil {
		q.waiting = append(q.waiting, section{bytes: q.spare[0]})
		q.spare = [2][]byte{q.spare[1]}
	}
	s := &q.waiting[len(q.waiting)-1]
	before := len(s.bytes)
	for i := range packets {
		s.bytes = packets[i].Append(s.bytes)
	}
	s.packets += len(packets)
	q.packets += len(packets)
	q.bytes += len(s.bytes) - before
	wasEmpty := q.packets == len(packets) // a single packet may be larger than the queue's limit
	tooManyBytes := q.bytes > q.maxBytes && !wasEmpty
	if q.packets > q.maxPackets || tooManyBytes {
		return ErrQueueFull
	}
	writerIsIdle := !q.busy && len(q.waiting) <= 1
	if q.direct != nil && writerIsIdle && len(s.bytes) <= maxDirect {
		if done := q.writeNow(s); done {
			return nil
		}
	}
	wake(q.wake)
	return nil
}

// maxDirect is how many bytes the sender writes itself if nothing is queued before them. For a few
// packets, a switch to the writer goroutine costs more than the write, and the peer is waiting.
// Larger writes are left to the writer, so that the sender can do other work.
const maxDirect = 8 << 10

// writeNow writes the only section. It returns false if it leaves a part to the writer. The
// caller holds mu.
func (q *queue) writeNow(s *section) bool {
	n := q.direct(s.bytes)
	q.bytes -= n
	if n < len(s.bytes) {
		s.bytes = append(s.bytes[:0], s.bytes[n:]...)
		return false
	}
	q.packets -= s.packets
	q.recycle(s.bytes)
	q.waiting[0] = section{}
	q.waiting = q.waiting[:0]
	return true
}

func (q *queue) putStream(src io.WriterTo) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.err == nil {
		q.waiting = append(q.waiting, section{stream: src, packets: 1})
		q.packets++
		wake(q.wake)
	}
}

// take waits for the next section. It returns false when the link has ended.
func (q *queue) take() (section, bool) {
	for {
		q.mu.Lock()
		if q.err != nil {
			q.mu.Unlock()
			return section{}, false
		}
		if len(q.waiting) > 0 {
			s := q.waiting[0]
			q.waiting = slices.Delete(q.waiting, 0, 1)
			q.busy = true
			q.mu.Unlock()
			return s, true
		}
		q.mu.Unlock()
		select {
		case <-q.wake:
		case <-q.failed:
		}
	}
}

// done releases a section that has been sent.
func (q *queue) done(s section) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.busy = false
	q.packets -= s.packets
	q.bytes -= len(s.bytes)
	q.recycle(s.bytes)
}

// recycle keeps a buffer for reuse. The caller holds mu.
func (q *queue) recycle(b []byte) {
	if 0 < cap(b) && cap(b) <= maxSpare {
		q.spare = [2][]byte{b[:0], q.spare[0]}
	}
}

// fail ends the queue and drops its contents. It returns false if the queue had already ended.
func (q *queue) fail(err error) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.err != nil {
		return false
	}
	q.err = err
	q.waiting, q.spare = nil, [2][]byte{}
	close(q.failed)
	return true
}

func (q *queue) reason() error {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.err
}

func (q *queue) size() (packets, bytes int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.packets, q.bytes
}
