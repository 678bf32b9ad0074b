//go:build unix

package clients

import (
	"bytes"
	"io"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/conf"
	"zebu/proto"
	"zebu/replica"
	"zebu/server/internal/env"
	"zebu/test/harness/level"
	"zebu/test/harness/must"
	"zebu/test/harness/sizes"
	"zebu/test/harness/wait"
	"zebu/test/harness/zktest"
)

// socketOutbox is an outbox on a TCP connection, and the bytes that its client must receive.
type socketOutbox struct {
	outbox
	client net.Conn
	want   []byte
}

func newSocketOutbox(t *testing.T) *socketOutbox {
	l := must.Get(net.Listen("tcp", "127.0.0.1:0"))(t)
	defer l.Close()
	o := &socketOutbox{client: zktest.Dial(t, l).Conn}
	nc, e := must.Get(l.Accept())(t), env.New(conf.Default(), nil)
	t.Cleanup(func() { nc.Close(); e.Wait() })
	require.NoError(t, nc.(*net.TCPConn).SetWriteBuffer(busyReadBuffer))
	require.NoError(t, o.client.(*net.TCPConn).SetReadBuffer(2*busyReadBuffer))
	o.init(newSender(e, newCapacity(e)), nc)
	o.sender.closeTimeout = time.Hour
	return o
}

// add queues a frame. The first bytes of its body can be a shared part.
func (o *socketOutbox) add(body []byte, shared int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.ensureOut()
	if shared > 0 {
		pieces := func() [][]byte { return [][]byte{body[:shared/2], body[shared/2 : shared]} }
		o.addShared(len(o.out), &replica.SharedParts{{Offset: 4, Pieces: pieces}}, shared)
	}
	o.out, o.want = proto.AppendBuf(o.out, body[shared:]), proto.AppendBuf(o.want, body)
	o.pendingBytes += 4 + len(body) - shared
}

// addEvent queues a frame as a shared watch event.
func (o *socketOutbox) addEvent(body []byte) {
	o.mu.Lock()
	defer o.mu.Unlock()
	frame := proto.AppendBuf(nil, body)
	o.want = append(o.want, frame...)
	o.queueEvents([]*replica.EventRun{{Frames: frame}}, len(frame))
}

func (o *socketOutbox) isSending() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.sending
}

// flushAround flushes as the loop does, and calls f while the flush waits for its system call.
func (o *socketOutbox) flushAround(t *testing.T, f func()) {
	returned := make(chan bool, 1)
	require.NoError(t, o.sock.Raw().Write(func(uintptr) bool {
		go func() { o.flushOrDefer(); returned <- true }()
		wait.Until(t, "the flush to begin", o.isSending)
		f()
		return true
	}))
	wait.Until(t, "the flush to return", func() bool { return len(returned) > 0 })
}

// The client reads only after its socket is full. Frames are added during and after the short
// write, or not at all, so that no later flush rescues the remainder.
func TestOutboxSurvivesShortWrites(t *testing.T) {
	t.Parallel()
	sizes.Run(t, 4*level.Rounds(10), func(t *testing.T, g *sizes.Source) {
		o := newSocketOutbox(t)
		addSome := func() {
			for range g.IntN(3) {
				body := g.Bytes(g.Near(50, busyReadBuffer-4))
				o.add(body, g.IntN(2)*g.Near(len(body)/2, len(body))%(len(body)+1))
				for range g.IntN(3) {
					o.addEvent(g.Bytes(g.Near(50, maxCopiedEvents, busyReadBuffer-4, readHighWater-4)))
				}
			}
		}
		for left := 5; left >= 0; left-- {
			for n := 1; left%3 == 1 && n > 0; { // the socket accepts no byte of the next flush
				filler := g.Bytes(busyReadBuffer)
				n = must.Get(o.sock.Try(filler))(t)
				o.want = append(o.want, filler[:n]...)
			}
			if left%2 == g.Seed%2 {
				o.add(g.Bytes(1<<20), 0)
				o.flushAround(t, addSome)
			}
			for !o.hasPending() {
				require.False(t, o.gone.Load(), "a full socket has closed the connection")
				o.add(g.Bytes(g.Near(1000, busyReadBuffer-4)), 0)
				o.flushOrDefer()
			}
			if g.IntN(2) == 0 {
				addSome()
				o.flushOrDefer()
			}
			if left == 0 {
				o.mu.Lock()
				o.closeAfterFlush()
				o.mu.Unlock()
				o.flushOrDefer()
			}
			got := make([]byte, len(o.want))
			must.Get(io.ReadFull(o.client, got))(t)
			require.True(t, bytes.Equal(o.want, got), "the bytes differ")
			o.env.Wait()
			require.False(t, o.isSending())
			require.Zero(t, o.pendingBytes)
			require.Zero(t, o.sender.events.Load())
			o.want = nil
		}
		require.Empty(t, must.Get(io.ReadAll(o.client))(t))
	})
}

// Shared parts need a blocking write, with which one frozen client would stop the loop.
func TestLoopDoesNotWriteSharedParts(t *testing.T) {
	for _, isInSection := range []bool{false, true} {
		o := newSocketOutbox(t)
		o.add(make([]byte, minSharedValue), minSharedValue)
		if isInSection {
			o.addEvent([]byte("event"))
		}
		var returned atomic.Bool
		require.NoError(t, o.sock.Raw().Write(func(uintptr) bool { // blocks all other writes
			go func() { o.flushOrDefer(); returned.Store(true) }()
			wait.Until(t, "the flush to return", returned.Load)
			return true
		}))
	}
}

// While the reader cannot receive pings, only such progress keeps the session alive.
func TestSmallWriteOfEventsIsProgress(t *testing.T) {
	o := newSocketOutbox(t)
	o.addEvent(make([]byte, maxCopiedEvents))
	o.flush()
	assert.Positive(t, o.steps)
}

func (o *outbox) hasPending() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.pendingBytes > 0
}
