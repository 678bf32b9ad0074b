package transport

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"zebu/internal/sys/sock"
	"zebu/proto"
)

// Default limits of a link.
const (
	// DefaultMaxPacket is in bytes. It does not depend on jute.maxbuffer, which may be larger on
	// another server: every member must accept what the ensemble has committed.
	DefaultMaxPacket    = 256 << 20
	DefaultQueuePackets = 1 << 20   // packets
	DefaultQueueBytes   = 128 << 20 // bytes
)

// Reasons why a link ends, besides network errors.
var (
	ErrQueueFull = errors.New("quorum link: the peer reads too slowly")
	ErrSilent    = errors.New("quorum link: the peer does not respond")
	ErrClosed    = errors.New("quorum link: closed")
)

// LinkOptions configure a link.
type LinkOptions struct {
	// Events is the owner's inbox. The owner must receive from it as long as it has links.
	Events chan<- LinkEvent
	// Timeout is how long the peer may be silent; 0 means without limit. It starts as
	// tickTime*initLimit. See [Link.SetTimeout].
	Timeout time.Duration
	// MaxPacket limits the size of a received packet. QueuePackets and QueueBytes limit the send
	// queue. 0 selects the defaults.
	MaxPacket, QueuePackets, QueueBytes int
	// Handler gets the events instead of Events, if it is not nil.
	Handler LinkHandler
}

// LinkHandler receives events in the goroutines of the links.
type LinkHandler interface {
	// HandleEvent must stop waiting when the channel is closed. It must not wait for [Link.Close]
	// or [Listener.Close], because these wait for it.
	HandleEvent(e LinkEvent, closed <-chan struct{})
}

// LinkEvent is an event from a link. Exactly one of Packets, Sent and Err is set.
type LinkEvent struct {
	Link *Link
	// Packets are received packets, in order. They share a buffer of about 64 kB, so clone what
	// must be kept for long.
	Packets []proto.QuorumPacket
	// Snapshot is set if the last of Packets is a SNAP. It reads the snapshot that follows. The
	// owner, or another goroutine, reads the snapshot to its end and then calls [Link.Resume]. No
	// packets are reported before that. If the link ends, Snapshot returns an error.
	Snapshot *bufio.Reader
	// Sent reports that everything given to [Link.Stream] has been written. The peer's answer can
	// arrive before this event.
	Sent bool
	// Err is the reason why the link has ended. It is the last event. It is not sent after
	// [Link.Close].
	Err error
}

// Link is a connection between a leader and a learner. It carries packets in order and without
// gaps until it ends. It never reconnects.
type Link struct {
	conn    net.Conn
	o       LinkOptions
	packets packetReader
	resume  chan struct{}

	closed  chan struct{} // closed by Close
	closing sync.Once
	running sync.WaitGroup
	written chan struct{} // closed when the writer has ended
	release func()        // called after the last event; may be nil

	deadlines deadlines
	queue     queue
	counters  atomic.Pointer[byteCounters]
	received  atomic.Int64 // bytes
}

// ByteCounter counts the bytes of a link. It is called from several goroutines.
type ByteCounter interface{ Add(bytes float64) }

type byteCounters struct{ sent, received ByteCounter }

// CountBytes makes the link count all bytes from now on, including those of streams.
func (l *Link) CountBytes(sent, received ByteCounter) {
	l.counters.Store(&byteCounters{sent, received})
}

func (l *Link) countSent(n int) {
	if c := l.counters.Load(); c != nil && n > 0 {
		c.sent.Add(float64(n))
	}
}

// BytesReceived returns how many bytes have been read from the connection. The number also grows
// within a large packet or a snapshot, so it tells a slow link from a silent one.
func (l *Link) BytesReceived() int64 { return l.received.Load() }

func (l *Link) countReceived(n int) {
	l.received.Add(int64(n))
	if c := l.counters.Load(); c != nil && n > 0 {
		c.received.Add(float64(n))
	}
}

// newLink starts a link on a connection. learner says that this server is the learner, which
// receives a snapshot after each SNAP packet.
func newLink(c *conn, learner bool, o LinkOptions, release func()) *Link {
	o.MaxPacket = orDefault(o.MaxPacket, DefaultMaxPacket)
	o.QueuePackets = orDefault(o.QueuePackets, DefaultQueuePackets)
	o.QueueBytes = orDefault(o.QueueBytes, DefaultQueueBytes)
	l := &Link{
		conn:      c.Conn,
		o:         o,
		resume:    make(chan struct{}, 1),
		closed:    make(chan struct{}),
		written:   make(chan struct{}),
		release:   release,
		deadlines: deadlines{conn: c.Conn, timeout: o.Timeout},
		queue: queue{
			maxPackets: o.QueuePackets,
			maxBytes:   o.QueueBytes,
			wake:       make(chan struct{}, 1),
			failed:     make(chan struct{}),
		},
	}
	if w := sock.NewWriter(c.Conn); w != nil {
		l.queue.direct = func(b []byte) int {
			if l.deadlines.beforeWrite() != nil {
				return 0
			}
			n, _ := w.Try(b) // the next ordinary write reports the error
			l.countSent(n)
			return n
		}
	}
	buffered, _ := c.br.Peek(c.br.Buffered()) // returns all buffered bytes
	l.packets = packetReader{r: linkReader{l}, max: o.MaxPacket, snaps: learner, chunk: buffered}
	l.running.Go(l.read)
	l.running.Go(l.write)
	return l
}

func orDefault(n, otherwise int) int {
	if n == 0 {
		return otherwise
	}
	return n
}

// Peer returns the address of the peer.
func (l *Link) Peer() net.Addr { return l.conn.RemoteAddr() }

// Encrypted reports whether the link uses TLS.
func (l *Link) Encrypted() bool { return isEncrypted(l.conn) }

// MinRoundTrip returns the shortest round trip that the kernel has measured on the link, or 0 if it
// does not report that.
func (l *Link) MinRoundTrip() time.Duration { return sock.MinRoundTrip(l.conn) }

// Err returns the reason why the link has ended, or nil if it has not ended.
func (l *Link) Err() error { return l.queue.reason() }

// Queued returns how many packets, and how many bytes, wait to be sent.
func (l *Link) Queued() (packets, bytes int) { return l.queue.size() }

// Send adds packets to the send queue. It does not block and does not keep the packets. If the
// queue is full, the link ends. A link that has ended drops all packets.
func (l *Link) Send(packets ...proto.QuorumPacket) {
	if err := l.queue.put(packets); err != nil {
		l.fail(err)
	}
}

// Stream adds src to the send queue, between the packets sent before and those sent after. src
// writes a snapshot after a SNAP, or packets read from the log. The link's writer goroutine calls
// it. If src fails, the link ends. The event Sent reports the end of the stream.
func (l *Link) Stream(src io.WriterTo) { l.queue.putStream(src) }

// SetTimeout changes how long the peer may be silent: tickTime*syncLimit once a learner is
// synchronised.
func (l *Link) SetTimeout(d time.Duration) { l.deadlines.setTimeout(d) }

// Resume reports that the snapshot of the last event has been read to its end.
func (l *Link) Resume() {
	select {
	case l.resume <- struct{}{}:
	default:
	}
}

// Close ends the link and waits until its goroutines have ended. [Link.Err] returns the reason,
// unless the link had already ended for another one. Packets still in the queue are dropped. No
// events are sent after Close.
func (l *Link) Close(reason error) {
	if reason == nil {
		reason = ErrClosed
	}
	l.closing.Do(func() { close(l.closed) })
	l.fail(reason)
	l.running.Wait()
}

// fail ends the link without waiting. The reader closes the connection when the writer has ended.
func (l *Link) fail(err error) {
	if l.queue.fail(err) {
		l.deadlines.expire()
	}
}

func (l *Link) sendEvent(e LinkEvent) {
	e.Link = l
	if l.o.Handler != nil {
		l.o.Handler.HandleEvent(e, l.closed)
		return
	}
	select {
	case l.o.Events <- e:
	case <-l.closed:
	}
}

// read receives packets until the link ends.
func (l *Link) read() {
	l.fail(l.receive())
	<-l.written
	_ = l.conn.Close()
	l.sendEvent(LinkEvent{Err: l.Err()})
	if l.release != nil {
		l.release()
	}
}

func (l *Link) receive() error {
	for {
		batch, err := l.packets.next()
		if err != nil {
			return fmt.Errorf("receive from %v: %w", l.Peer(), err)
		}
		if last := batch[len(batch)-1]; !l.packets.snaps || last.Type != proto.PacketSnap {
			l.sendEvent(LinkEvent{Packets: batch})
			continue
		}
		select {
		case <-l.resume: // left over from an extra call of Resume
		default:
		}
		stream := l.packets.stream()
		l.sendEvent(LinkEvent{Packets: batch, Snapshot: stream.br})
		select {
		case <-l.resume:
			stream.resume()
		case <-l.queue.failed:
			return ErrClosed // the queue has the real reason
		}
	}
}

// write sends the contents of the queue until the link ends.
func (l *Link) write() {
	defer close(l.written)
	for {
		s, ok := l.queue.take()
		if !ok {
			return
		}
		var err error
		if s.stream != nil {
			l.deadlines.recordStreamProgress()
			_, err = s.stream.WriteTo(linkWriter{l, true})
		} else {
			_, err = linkWriter{l, false}.Write(s.bytes)
		}
		if err != nil {
			l.fail(fmt.Errorf("send to %v: %w", l.Peer(), err))
			return
		}
		l.queue.done(s)
		if s.stream != nil {
			l.sendEvent(LinkEvent{Sent: true})
		}
	}
}
