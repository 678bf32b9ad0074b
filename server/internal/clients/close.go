package clients

import (
	"net"
	"time"

	"zebu/internal/sys/sock"
)

// drainTime is how long the server waits for the client to close its side of the connection, after
// the server has closed its own.
const drainTime = time.Second

// lastOutputTime is how long [outbox.closeSoon] keeps sending.
const lastOutputTime = 100 * time.Millisecond

// abort ends the connection at once. That also ends the reader.
func (o *outbox) abort() {
	o.mu.Lock()
	o.closeLocked()
	o.mu.Unlock()
}

// closeLocked ends the connection and wakes all goroutines that wait for it. The caller holds o.mu.
func (o *outbox) closeLocked() {
	o.release()
	o.interrupt()
}

// interrupt shuts the socket down, and makes reads and writes fail. The reader closes the socket
// afterwards. Close would block here until the reader has returned from [socket.readEach].
func (o *outbox) interrupt() {
	t, ok := o.raw.(*net.TCPConn)
	if !ok {
		o.raw.Close()
		return
	}
	// These fail only if the connection has ended already.
	_, _, _ = t.CloseWrite(), t.CloseRead(), t.SetDeadline(time.Now())
}

// closeSending closes the connection for writing after the last reply has been sent. The reader
// continues for up to drainTime and discards its input. Without that, the client could lose the end
// of the reply, because closing a socket with unread input resets the connection. The caller holds
// o.mu.
func (o *outbox) closeSending() {
	o.release()
	if o.raw.SetReadDeadline(time.Now().Add(drainTime)) != nil {
		o.interrupt()
	}
	if o.below == nil {
		o.closeWriting()
		return
	}
	o.env.Go(o.closeWriting) // TLS sends a last message, and that may have to wait
}

// release marks the connection as ended and wakes all goroutines that wait for it. The caller holds
// o.mu.
func (o *outbox) release() {
	o.dead, o.closing, o.out, o.pendingBytes = true, true, nil, 0
	o.shared = nil
	o.dropSections()
	o.drained.Broadcast()
	o.gone.Store(true)
	o.cancel()
	o.sender.capacity.signalRoom()
}

// closeAfterFlush lets the connection end as soon as its outbox has been sent, but at the latest
// after closeTimeout: a client that does not read must not keep the connection open. The caller
// holds o.mu and calls flush afterwards.
func (o *outbox) closeAfterFlush() {
	if !o.closing {
		o.closeWithin(o.sender.closeTimeout)
	}
}

// closeSoon is closeAfterFlush for a session that may have ended, or may expire soon. Its client
// takes each message as a sign that it still holds its locks, so the kernel must stop sending too.
func (o *outbox) closeSoon() {
	if !o.dead {
		o.closeWithin(lastOutputTime)
		o.isCutOff = true
		time.AfterFunc(lastOutputTime, func() {
			if sock.DiscardUnsent(o.raw) {
				o.raw.Close()
			}
		})
	}
}

// cutOff is closeSoon without any time for the output. The caller holds o.mu.
func (o *outbox) cutOff() {
	o.isCutOff = true
	o.closeLocked()
}

func (o *outbox) closeWithin(d time.Duration) {
	o.closing = true
	if err := o.raw.SetWriteDeadline(time.Now().Add(d)); err != nil {
		o.closeLocked()
	}
	o.drained.Broadcast()
}

// closeWriting tells the client that the server sends no more.
func (o *outbox) closeWriting() {
	if t, ok := o.nc.(framedTLS); ok {
		_ = t.CloseWrite()
	}
	if half, ok := o.raw.(interface{ CloseWrite() error }); !ok || half.CloseWrite() != nil {
		o.interrupt()
	}
}
