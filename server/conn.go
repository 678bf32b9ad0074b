package server

import (
	"cmp"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"zebu/proto"
	"zebu/replica"
	"zebu/status"
)

// Sizes of the buffers of a connection. An idle connection has no buffers.
const (
	busyReadBuffer = 64 << 10
	// firstReadBuffer is the size of the buffer for the handshake. It is small because many
	// connections may wait for their sessions at the same time.
	firstReadBuffer = 64
	// readHighWater is the number of unsent bytes above which the reader of a connection waits
	// until the client has read enough of them.
	readHighWater = 256 << 10
	// eventHighWater is the number of unsent bytes above which a client is disconnected. The server
	// sends watch events even if the client does not read them.
	eventHighWater = 16 << 20
	// maxDirectReads is the number of reads that a reader serves before it releases the state lock.
	maxDirectReads = 64
	// maxQueuedReads is the largest number of reads of a connection that wait for its writes, and
	// queuedReadBytes the largest size of the answers to them, as far as it can be estimated. Both
	// are limited because these reads are answered all at once.
	maxQueuedReads  = 64
	queuedReadBytes = 1 << 20
)

// drainTime is how long the server waits for the client to close its side of the connection, after
// the server has closed its own.
const drainTime = time.Second

// conn is a client connection. Its reader goroutine decodes the requests. It serves reads itself
// and passes all other requests to the loop.
type conn struct {
	s      *Server
	port   *clientPort
	raw    net.Conn  // the connection itself
	nc     net.Conn  // raw, or TLS on it; written with mu held
	below  *belowTLS // what TLS reads from; nil without TLS
	sock   *socket   // nil if the connection is not plain TCP
	remote netip.AddrPort
	opened time.Time

	rc            replica.Conn // the connection as the replica sees it; guarded by the state lock
	in            []byte       // read buffer
	established   bool         // the client has a session
	batch         []item       // requests for the loop; their bodies are in the read buffer
	batchSize     int
	replyBytes    int          // estimated size of the answers to the queued reads
	largest       int          // the largest body of the writes before the queued reads
	readAt        proto.Millis // when the read buffer was filled
	connected     chan bool    // receives whether the handshake has succeeded
	sasl          saslExchange // nil before the first SASL request
	authenticated bool         // the client has an identity in a scheme that enforce.auth requires
	certIDs       []proto.ID   // the identities that the client's certificate proves

	// lastSeen is when the client last sent something, in milliseconds of the monotonic clock.
	lastSeen atomic.Int64
	// lastTouch is the last value of lastSeen that the session tracker has got. Only the loop uses
	// it.
	lastTouch int64
	inflight  atomic.Int64 // requests that the loop has received and not answered
	queued    atomic.Int64 // the reads and syncs among them
	gone      atomic.Bool  // the socket is closed, at least for writing
	// paused is true while the server itself delays the reading from the socket, so that it cannot
	// notice packets of the client.
	paused atomic.Bool

	mu sync.Mutex
	// drained is signalled when data has been sent, when all requests in flight have been answered,
	// and when the connection ends.
	drained       sync.Cond
	out           []byte // frames that have not been written to the socket
	pendingBytes  int    // the length of out and of the data that is being written
	sending       bool
	hasListBuffer bool // the next buffer that is sent goes to listBuffers
	flushQueued   bool // a flush with low priority is still to come; see flushLists
	closing       bool // the connection is to be closed when out is empty
	dead          bool // the connection has ended; gone is the same for readers without mu
	// largeSizes has an element for each request in flight, oldest first: the size of a large
	// request, otherwise 0. It is not used if large requests are not limited.
	largeSizes []int64
	// stallLimit is how long the loop may make no progress before the reader stops answering. It is
	// 0 until the client has a session. Then it does not change, so the reader needs no lock.
	stallLimit proto.Millis
	word       bool         // the client has sent a four-letter word
	audits     []auditEntry // the writes in flight, oldest first, if there is an audit log
	stats      connStats    // since the last crst command
	total      packetStats  // since the last srst command
}

// errClose ends a connection without a log message. ZooKeeper also closes the connection after
// these violations of the protocol.
var errClose = errors.New("protocol violation")

// errLength ends a connection if the client sends a length that is negative or above
// jute.maxbuffer.
var errLength = errors.New("invalid request length")

func newConn(p *clientPort, nc net.Conn) *conn {
	c := &conn{s: p.s, port: p, raw: nc, nc: nc, opened: time.Now(), connected: make(chan bool, 1)}
	c.drained.L = &c.mu
	c.rc.Handle = c
	c.sock = newSocket(nc)
	if a, ok := nc.RemoteAddr().(*net.TCPAddr); ok {
		ap := a.AddrPort()
		c.remote = netip.AddrPortFrom(ap.Addr().Unmap(), ap.Port())
	}
	c.rc.IDs = []proto.ID{{Scheme: "ip", ID: c.remote.Addr().WithZone("").String()}}
	c.stats, c.total = newConnStats(), newPacketStats()
	return c
}

func (c *conn) origin() origin { return origin{c.remote.Addr(), c.port} }

// serve runs the reader of the connection until the connection ends.
func (c *conn) serve() {
	defer c.end()
	c.lastSeen.Store(int64(c.s.now()))
	if c.limitTime() != nil {
		return
	}
	err := c.secure()
	if err == nil {
		err = c.handshake()
	}
	if err != nil {
		if errors.Is(err, errDeadline) {
			c.s.metrics.SessionlessConnectionsExpired.Inc()
		}
		c.logTooLarge(err)
		return
	}
	c.established = true
	if err := c.raw.SetReadDeadline(time.Time{}); err != nil {
		return
	}
	// The reader must check gone, because closeSending may have set a read deadline just before it
	// was cleared above.
	if !c.gone.Load() {
		err = c.process() // requests that arrived with the handshake
	}
	for err == nil && !c.gone.Load() {
		err = c.readAndProcess()
	}
	c.logTooLarge(err)
}

// readAndProcess waits for input and processes it. On a plain socket it continues until a frame is
// incomplete or the connection ends. Such a connection has no buffer while it is idle.
func (c *conn) readAndProcess() (err error) {
	if len(c.in) > 0 || c.sock == nil {
		if err := c.fill(); err != nil {
			return err
		}
		return c.process()
	}
	c.releaseBufferIfEmpty()
	readErr := c.sock.readEach(func(input []byte) bool {
		c.in = input
		c.recordInput(len(input))
		c.shrinkBeforeWaiting()
		err = c.process()
		return c.releaseBufferIfEmpty() && err == nil && !c.gone.Load()
	})
	return cmp.Or(err, readErr)
}

// releaseBufferIfEmpty frees the read buffer if it is empty, and reports whether it was.
func (c *conn) releaseBufferIfEmpty() bool {
	if len(c.in) > 0 {
		return false
	}
	putBuffer(c.in)
	c.in = nil
	return true
}

// end runs when the reader has finished. It sends the last replies and releases all resources.
func (c *conn) end() {
	c.mu.Lock()
	c.closeAfterFlush()
	c.mu.Unlock()
	c.flush()
	c.mu.Lock()
	for !c.dead {
		c.drained.Wait()
	}
	c.mu.Unlock()
	c.s.loop.in.push([]item{{kind: itemClosed, c: c}})
	// Wait until the client closes its side, or until drainTime has passed.
	_, _ = io.Copy(io.Discard, c.raw)
	c.raw.Close()
	c.s.removeConn(c)
}

// abort ends the connection at once. That also ends the reader.
func (c *conn) abort() {
	c.mu.Lock()
	c.closeLocked()
	c.mu.Unlock()
}

// closeLocked ends the connection and wakes all goroutines that wait for it. The caller holds c.mu.
func (c *conn) closeLocked() {
	c.release()
	c.interrupt()
}

// interrupt shuts the socket down, and makes reads and writes fail. The reader closes the socket
// afterwards. Close would block here until the reader has returned from [socket.readEach].
func (c *conn) interrupt() {
	t, ok := c.raw.(*net.TCPConn)
	if !ok {
		c.raw.Close()
		return
	}
	// These fail only if the connection has ended already.
	_, _, _ = t.CloseWrite(), t.CloseRead(), t.SetDeadline(time.Now())
}

// closeSending closes the connection for writing after the last reply has been sent. The reader
// continues for up to drainTime and discards its input. Without that, the client could lose the end
// of the reply, because closing a socket with unread input resets the connection. The caller holds
// c.mu.
func (c *conn) closeSending() {
	c.release()
	if c.raw.SetReadDeadline(time.Now().Add(drainTime)) != nil {
		c.interrupt()
	}
	if c.below == nil {
		c.closeWriting()
		return
	}
	c.s.tasks.Go(c.closeWriting) // TLS sends a last message, and that may have to wait
}

// release marks the connection as ended and wakes all goroutines that wait for it. The caller holds
// c.mu.
func (c *conn) release() {
	c.dead, c.closing, c.out, c.pendingBytes = true, true, nil, 0
	c.drained.Broadcast()
	c.gone.Store(true)
	c.s.signalRoom()
}

// closeAfterFlush lets the connection end as soon as its outbox has been sent, but at the latest
// after closeTimeout: a client that does not read must not keep the connection open. The caller
// holds c.mu and calls flush afterwards.
func (c *conn) closeAfterFlush() {
	if c.closing {
		return
	}
	c.closing = true
	if err := c.raw.SetWriteDeadline(time.Now().Add(c.s.closeTimeout)); err != nil {
		c.closeLocked()
	}
	c.drained.Broadcast()
}

// pauseReading keeps the session alive until resumeReading, while the reader waits for the server.
func (c *conn) pauseReading() { c.paused.Store(true) }

func (c *conn) resumeReading() {
	c.lastSeen.Store(int64(c.s.now()))
	c.paused.Store(false)
}

// lastActivity returns when the client last sent something. If the server itself has stopped
// reading, it returns the current time: pings of the client may be waiting in the socket.
func (c *conn) lastActivity() int64 {
	if c.paused.Load() {
		return int64(c.s.now())
	}
	return c.lastSeen.Load()
}

// fill reads more input and appends it to the buffer.
func (c *conn) fill() error {
	n, err := c.receive()
	if err != nil {
		return err
	}
	c.recordInput(n)
	return nil
}

// recordInput records that n bytes have been received.
func (c *conn) recordInput(n int) {
	c.readAt = c.s.now()
	c.lastSeen.Store(int64(c.readAt))
	c.s.metrics.BytesReceivedCount.Add(int64(n))
}

// receive waits for input.
func (c *conn) receive() (n int, err error) {
	if c.established {
		c.releaseBufferIfEmpty()
	}
	if c.in == nil {
		c.in = make([]byte, 0, firstReadBuffer)
	}
	if len(c.in) == cap(c.in) {
		// The buffer grows with the received data. A client cannot make the server allocate memory
		// by sending only a large length.
		c.grow(max(busyReadBuffer, min(c.frameSize(), 2*cap(c.in))))
	}
	n, err = c.nc.Read(c.in[len(c.in):cap(c.in)])
	c.in = c.in[:len(c.in)+n]
	if n > 0 {
		err = nil
	}
	if c.below != nil && err == nil && (c.established || len(c.in) == cap(c.in)) {
		before := len(c.in)
		c.receiveRest()
		n += len(c.in) - before
		if n == len(c.in) {
			c.shrinkBeforeWaiting()
		}
	}
	return n, err
}

func (c *conn) grow(size int) {
	var b []byte
	if size <= busyReadBuffer {
		b = getBuffer()
	} else {
		b = make([]byte, 0, size)
	}
	b = append(b, c.in...)
	putBuffer(c.in)
	c.in = b
}

// frameSize returns the size of the first frame in the buffer, with its length field. If less than
// the length field has been received, it returns 4.
func (c *conn) frameSize() int {
	if len(c.in) < 4 {
		return 4
	}
	n := int(int32(binary.BigEndian.Uint32(c.in)))
	return 4 + max(0, min(n, c.s.cfg.Limits.MaxBuffer))
}

// frame returns the body of the first frame in b and the rest of b. If the frame is incomplete,
// body is nil.
func (c *conn) frame(b []byte) (body, rest []byte, err error) {
	if len(b) < 4 {
		return nil, b, nil
	}
	n := int32(binary.BigEndian.Uint32(b))
	if n < 0 || int(n) > c.s.cfg.Limits.MaxBuffer {
		return nil, b, errLength
	}
	if len(b)-4 < int(n) {
		return nil, b, nil
	}
	return b[4 : 4+n : 4+n], b[4+n:], nil
}

// handshake answers a four-letter word, or waits until the session that the client requested is
// open.
func (c *conn) handshake() error {
	for len(c.in) < 4 {
		if err := c.fill(); err != nil {
			return deadlineOr(err)
		}
	}
	if status.IsWord([4]byte(c.in)) {
		c.s.serveWord(c)
		return io.EOF
	}
	for {
		body, rest, err := c.frame(c.in)
		if err != nil {
			return err
		}
		if body != nil {
			if !c.s.throttle.accept(body, time.Now()) {
				c.s.metrics.ConnectionRejected.Inc()
				return errClose
			}
			c.countReceived(1)
			if err := c.checkProgress(c.s.progress.limit); err != nil {
				return err
			}
			c.s.service.await(c.s.stopped)
			if !c.s.loop.in.push([]item{connectItem(c, body, c.readAt)}) {
				return errClose
			}
			c.in = c.in[:copy(c.in, rest)]
			break
		}
		if err := c.fill(); err != nil {
			return deadlineOr(err)
		}
	}
	select {
	case ok := <-c.connected:
		if !ok {
			return errClose
		}
		return nil
	case <-c.s.stopped:
		return errClose
	}
}

var errDeadline = errors.New("no session before the deadline")

func deadlineOr(err error) error {
	var ne net.Error
	if errors.As(err, &ne) && ne.Timeout() {
		return errDeadline
	}
	return err
}

// process handles all complete frames in the buffer, then sends the replies that are ready.
func (c *conn) process() error {
	if err := c.checkProgress(c.stallLimit); err != nil {
		return err
	}
	b := c.in
	reads := directReads{c: c}
	for {
		body, rest, err := c.frame(b)
		if err != nil || body == nil {
			reads.release()
			if perr := c.submitBatch(); err == nil {
				err = perr
			}
			// This must come after submitBatch, because the batch refers to the buffer.
			c.in = c.in[:copy(c.in, b)]
			c.flush()
			// If another goroutine is writing and the client does not read, flush has sent nothing.
			c.waitForOutbox()
			return err
		}
		b = rest
		req, err := c.decode(body)
		if err == nil {
			err = c.handle(&req, &reads)
		}
		if err != nil {
			reads.release()
			_ = c.submitBatch() // the connection ends in any case
			c.awaitAnswers()
			c.flush()
			return err
		}
	}
}

func (c *conn) decode(body []byte) (replica.Request, error) {
	var hdr proto.RequestHeader
	d := proto.NewDecoder(body)
	if hdr.Decode(&d); d.Err() != nil {
		return replica.Request{}, errClose
	}
	return replica.Request{Xid: hdr.Xid, Op: hdr.Op, Body: d.Rest(), IDs: c.rc.IDs, At: c.readAt}, nil
}

// handle serves a request itself or adds it to the batch for the loop.
func (c *conn) handle(req *replica.Request, reads *directReads) error {
	switch req.Op {
	case proto.OpAuth:
		reads.release()
		return c.auth(req)
	case proto.OpSASL:
		reads.release()
		return c.saslRequest(req)
	}
	if c.gone.Load() {
		return errClose
	}
	if c.s.enforce && !c.authenticated && !c.allowedWithoutAuth(req.Op) {
		reads.release()
		c.reply(req, proto.ErrSessionClosedRequireSASL, nil)
		return errClose
	}
	if !replica.IsWrite(req.Op) && req.Op != proto.OpSync && len(c.batch) == 0 && c.inflight.Load() == 0 {
		return reads.serve(req)
	}
	reads.release()
	if !replica.IsWrite(req.Op) {
		if !c.queueRead(req) {
			return c.afterAnswers(req, reads)
		}
	} else {
		if c.inflight.Load() == 0 && len(c.batch) == 0 {
			c.largest = 0
		}
		c.largest = max(c.largest, len(req.Body))
		c.noteAudit(req)
	}
	c.batch = append(c.batch, item{kind: itemRequest, c: c, req: *req})
	c.batchSize += len(req.Body)
	if c.batchSize > busyReadBuffer || len(c.batch) >= int(c.s.batchLimit.Load()) {
		return c.submitBatch()
	}
	return nil
}

// queueRead counts a read or a sync that must wait for earlier writes. It returns false if too many
// reads are waiting already, or if their answers would be too large.
func (c *conn) queueRead(req *replica.Request) bool {
	n := c.queued.Load()
	if n == 0 {
		c.replyBytes = 0
	}
	if req.Op != proto.OpSync && req.Op != proto.OpPing {
		c.s.state.RLock()
		size := c.s.rep.AnswerSize(req)
		c.s.state.RUnlock()
		if isChildrenRead(req.Op) && size >= longList {
			return false
		}
		c.replyBytes += max(size, c.largest) // an earlier write may make the node larger
	}
	if n > 0 && (n >= maxQueuedReads || c.replyBytes > queuedReadBytes) {
		return false
	}
	c.queued.Add(1)
	return true
}

// afterAnswers waits until all earlier requests have been answered. Then it serves a read, or adds
// a sync to the batch.
func (c *conn) afterAnswers(req *replica.Request, reads *directReads) error {
	if err := c.submitBatch(); err != nil {
		return err
	}
	c.awaitAnswers()
	if req.Op != proto.OpSync {
		return reads.serve(req)
	}
	c.queueRead(req)
	c.batch = append(c.batch, item{kind: itemRequest, c: c, req: *req})
	c.batchSize += len(req.Body)
	return nil
}

// submitBatch passes the batch to the loop. Before that it waits until the client has read most of
// its replies, and until few enough requests are in flight (globalOutstandingLimit).
func (c *conn) submitBatch() error {
	if len(c.batch) == 0 {
		return nil
	}
	c.waitForOutbox()
	if !c.reserveLarge() {
		clear(c.batch)
		c.batch, c.batchSize = c.batch[:0], 0
		return errClose
	}
	c.pauseReading()
	c.s.addInFlight(c)
	c.countReceived(int64(len(c.batch)))
	ok := c.s.loop.in.push(c.batch)
	c.resumeReading()
	clear(c.batch)
	c.batch, c.batchSize = c.batch[:0], 0
	if !ok {
		return errClose
	}
	return nil
}

// awaitAnswers waits until the requests in flight have been answered.
func (c *conn) awaitAnswers() {
	c.mu.Lock()
	for c.inflight.Load() > 0 && !c.dead && !c.closing {
		c.drained.Wait()
	}
	c.mu.Unlock()
}

// reply adds a reply to the outbox that does not come from the replica, such as the result of an
// authentication. Its zxid is 0.
func (c *conn) reply(req *replica.Request, code proto.ErrCode, body []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ensureOut()
	n := len(c.out)
	hdr := proto.ReplyHeader{Xid: req.Xid, Err: code}
	c.out = proto.AppendInt32(c.out, int32(16+len(body)))
	c.out = append(hdr.Append(c.out), body...)
	c.pendingBytes += len(c.out) - n
	c.received(1)
	c.record(req.Op, req.Xid, 0, req.At, c.s.now(), len(c.out)-n)
}

func (c *conn) countReceived(n int64) {
	c.mu.Lock()
	c.received(n)
	c.mu.Unlock()
}
