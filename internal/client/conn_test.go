package client

import (
	"bufio"
	"context"
	"encoding/binary"
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
)

// fake is the server's end of a connection. The test writes the replies.
type fake struct {
	t *testing.T
	net.Conn
	in *bufio.Reader
}

// pipes returns a dial function that creates a pipe for each connection, and a channel with the
// server's ends.
func pipes(t *testing.T) (func(context.Context, string, string) (net.Conn, error), <-chan *fake) {
	ends := make(chan *fake)
	return func(ctx context.Context, _, _ string) (net.Conn, error) {
		ours, theirs := net.Pipe()
		select {
		case ends <- &fake{t, theirs, bufio.NewReader(theirs)}:
			return ours, nil
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}, ends
}

func (f *fake) frame() []byte {
	f.t.Helper()
	var head [4]byte
	if _, err := io.ReadFull(f.in, head[:]); err != nil {
		f.t.Error(err)
		return nil
	}
	body := make([]byte, binary.BigEndian.Uint32(head[:]))
	_, err := io.ReadFull(f.in, body)
	assert.NoError(f.t, err)
	return body
}

// accept answers the handshake. The session timeout is in milliseconds.
func (f *fake) accept(timeout int32) proto.ConnectRequest {
	f.t.Helper()
	d := proto.NewDecoder(f.frame())
	var req proto.ConnectRequest
	req.Decode(&d)
	resp := proto.ConnectResponse{Timeout: timeout, SessionID: 7, Passwd: []byte("0123456789abcdef"), HasReadOnly: true}
	f.Write(frame(resp.Append(make([]byte, 4))))
	return req
}

// request reads the header of a request.
func (f *fake) request() proto.RequestHeader {
	f.t.Helper()
	d := proto.NewDecoder(f.frame())
	var h proto.RequestHeader
	h.Decode(&d)
	return h
}

func (f *fake) reply(h proto.ReplyHeader, body []byte) {
	f.Write(frame(append(h.Append(make([]byte, 4)), body...)))
}

func newPipeClient(t *testing.T, o Options) (*Client, <-chan *fake) {
	t.Helper()
	dial, ends := pipes(t)
	o.Servers, o.Dial, o.ReconnectTimeout = "h", dial, time.Minute
	c, err := New(o)
	require.NoError(t, err)
	t.Cleanup(func() {
		c.stop()
		<-c.done
	})
	return c, ends
}

// inBackground runs a call and returns a channel with its result.
func inBackground(f func(context.Context) error) <-chan error {
	out := make(chan error, 1)
	go func() {
		ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
		defer cancel()
		out <- f(ctx)
	}()
	return out
}

// TestLostReply closes the connection after a request. A write must fail, because its result is
// unknown. A read must be sent again.
func TestLostReply(t *testing.T) {
	c, ends := newPipeClient(t, Options{})
	set := inBackground(func(ctx context.Context) error { _, err := c.Set(ctx, "/a", nil, -1); return err })
	f := <-ends
	f.accept(10_000)
	h := f.request()
	assert.Equal(t, proto.OpSetData, h.Op)
	assert.EqualValues(t, 1, h.Xid)
	f.Close()
	var lost *ConnectionError
	err := <-set
	require.ErrorAs(t, err, &lost)
	assert.True(t, lost.Lost)
	assert.ErrorIs(t, err, proto.ErrConnectionLoss)
	get := inBackground(func(ctx context.Context) error { _, _, err := c.Get(ctx, "/a", false); return err })
	f = <-ends
	req := f.accept(10_000)
	assert.EqualValues(t, 7, req.SessionID)
	assert.Equal(t, "0123456789abcdef", string(req.Passwd))
	f.request()
	f.Close()
	f = <-ends
	f.accept(10_000)
	h = f.request()
	assert.Equal(t, proto.OpGetData, h.Op)
	assert.EqualValues(t, 3, h.Xid)
	f.reply(proto.ReplyHeader{Xid: h.Xid, Zxid: 9, Err: proto.ErrNoNode}, nil)
	assert.Equal(t, proto.ErrNoNode, <-get, "read")
	f.Close()
	f = <-ends
	req = f.accept(10_000)
	assert.EqualValues(t, 9, req.LastZxidSeen)
}

// TestReplyAlwaysTooLarge answers every attempt of a read with a frame that is too large. The read
// must fail after some attempts.
func TestReplyAlwaysTooLarge(t *testing.T) {
	c, ends := newPipeClient(t, Options{MaxFrame: 1 << 10})
	get := inBackground(func(ctx context.Context) error { _, _, err := c.Get(ctx, "/a", false); return err })
	for range maxAttempts {
		f := <-ends
		f.accept(10_000)
		f.request()
		f.Write([]byte{0, 0, 4, 1})
	}
	var lost *ConnectionError
	err := <-get
	require.ErrorAs(t, err, &lost)
	assert.Contains(t, err.Error(), "larger than the limit of 1024")
}

func TestExpiry(t *testing.T) {
	c, ends := newPipeClient(t, Options{})
	f := <-ends
	f.accept(10_000)
	get := inBackground(func(ctx context.Context) error { _, _, err := c.Get(ctx, "/a", false); return err })
	f.request()
	f.Close()
	f = <-ends
	f.accept(0)
	assert.Equal(t, proto.ErrSessionExpired, <-get)
	var last Event
	for e := range c.Events() {
		last = e
	}
	assert.Equal(t, Expired, last.State)
	assert.Equal(t, Expired, c.State())
	assert.False(t, c.State().Alive())
}

// TestSilence checks that the client sends pings, and closes the connection if the server does not
// answer them.
func TestSilence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, ends := newPipeClient(t, Options{})
		f := <-ends
		f.accept(150)
		h := f.request()
		assert.Equal(t, proto.OpPing, h.Op)
		assert.Equal(t, proto.XidPing, h.Xid)
		select {
		case f = <-ends:
			f.accept(10_000)
		case <-time.After(20 * time.Second):
			t.Error("a silent server is not given up")
		}
	})
}

// TestBadServers sends invalid data to the client. The client must close the connection and return
// an error.
func TestBadServers(t *testing.T) {
	for name, c := range map[string]struct {
		play func(f *fake)
		says string
	}{
		"no ZooKeeper": {func(f *fake) {
			f.frame()
			f.Write([]byte("HTTP/1.1 400 Bad Request\r\n\r\n"))
		}, "is this a ZooKeeper client port?"},
		"short handshake": {func(f *fake) { f.frame(); f.Write(frame(make([]byte, 4+3))) }, "not a ZooKeeper server"},
		"closes at once":  {func(f *fake) { f.frame() }, "closed the connection without opening a session"},
		"large frame":     {func(f *fake) { f.accept(9000); f.request(); f.Write([]byte{0x7f, 0xff, 0xff, 0xff}) }, "larger than the limit"},
		"negative frame":  {func(f *fake) { f.accept(9000); f.request(); f.Write([]byte{0xff, 0xff, 0xff, 0xff}) }, "larger than the limit"},
		"short header":    {func(f *fake) { f.accept(9000); f.request(); f.Write(frame(make([]byte, 4+3))) }, "ends early"},
		"wrong xid":       {func(f *fake) { f.accept(9000); f.request(); f.reply(proto.ReplyHeader{Xid: 77}, nil) }, "in the wrong order"},
		"unasked auth":    {func(f *fake) { f.accept(9000); f.request(); f.reply(proto.ReplyHeader{Xid: proto.XidAuth}, nil) }, "in the wrong order"},
		"bad event":       {func(f *fake) { f.accept(9000); f.request(); f.reply(proto.ReplyHeader{Xid: -1}, []byte{1}) }, "ends early"},
	} {
		t.Run(name, func(t *testing.T) {
			s, ends := newPipeClient(t, Options{MaxFrame: 1 << 20})
			set := inBackground(func(ctx context.Context) error { _, err := s.Set(ctx, "/a", nil, -1); return err })
			// Before the first session, a call fails only if it already waits when a round over all
			// servers ends. So several connections may be needed.
			for range 50 {
				f := <-ends
				c.play(f)
				f.Close()
				select {
				case err := <-set:
					assert.ErrorContains(t, err, c.says)
					return
				case <-time.After(50 * time.Millisecond):
				}
			}
			t.Error("the call has no outcome")
		})
	}
}

// FuzzDecodeReply sends arbitrary replies to each kind of operation. The client must not panic.
func FuzzDecodeReply(f *testing.F) {
	f.Add([]byte{}, uint8(0))
	f.Add([]byte{0, 0, 0, 1, 0, 0, 0, 0}, uint8(3))
	f.Add([]byte{255, 255, 255, 255, 0, 0, 0, 0, 0, 255, 255, 255, 101}, uint8(1))
	f.Fuzz(func(t *testing.T, body []byte, kind uint8) {
		switch kind % 4 {
		case 0:
			_, _ = multiError(body)
		case 1:
			d := proto.NewDecoder(body)
			var out proto.GetChildren2Response
			out.Decode(&d)
		case 2:
			d := proto.NewDecoder(body)
			var out proto.GetACLResponse
			out.Decode(&d)
		case 3:
			d := proto.NewDecoder(body)
			var e proto.WatcherEvent
			e.Decode(&d)
			if d.Err() == nil {
				var w watches
				w.add(dataWatch, e.Path)
				w.removeTriggered(e)
			}
		}
	})
}

// TestWatchBatches checks that many watches are set again in several frames of limited size, and
// each watch only once.
func TestWatchBatches(t *testing.T) {
	var w watches
	long := "/" + strings.Repeat("x", 1000)
	for i := range 400 {
		w.add(watchKind(i%5), long+string(rune('a'+i/26))+string(rune('a'+i%26)))
	}
	seen := 0
	for b := w.setWatchesRequests(5); len(b) > 0; {
		n := int(binary.BigEndian.Uint32(b)) + 4
		assert.LessOrEqual(t, n, maxSetWatchesBytes+1100+100)
		d := proto.NewDecoder(b[4:n])
		var h proto.RequestHeader
		h.Decode(&d)
		var s proto.SetWatches2
		if h.Op == proto.OpSetWatches {
			var old proto.SetWatches
			old.Decode(&d)
			s = proto.SetWatches2{RelativeZxid: old.RelativeZxid, DataWatches: old.DataWatches, ExistWatches: old.ExistWatches, ChildWatches: old.ChildWatches}
		} else {
			s.Decode(&d)
		}
		require.NoError(t, d.Err())
		require.LessOrEqual(t, d.Remaining(), 0)
		require.Equal(t, proto.XidSetWatches, h.Xid)
		require.EqualValues(t, 5, s.RelativeZxid)
		seen += len(s.DataWatches) + len(s.ExistWatches) + len(s.ChildWatches) + len(s.PersistentWatches) + len(s.PersistentRecursiveWatches)
		b = b[n:]
	}
	assert.Equal(t, 400, seen, "watches")
}

// TestMultiResult checks that the result of a successful operation is not decoded as a header.
func TestMultiResult(t *testing.T) {
	header, end := proto.MultiHeader{Op: proto.OpSetData}, proto.MultiHeader{Op: -1, Done: true, Err: -1}
	stat := proto.Stat{Czxid: 256, Mzxid: 257, Pzxid: 256, Ctime: 1 << 40, Mtime: 1 << 40, Version: 1}
	failed, err := multiError(end.Append(stat.Append(header.Append(nil))))
	assert.NoError(t, err)
	assert.Equal(t, -1, failed)
}

func TestSessionEndsWithConnectionDuringClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ends := newPipeClient(t, Options{})
		server := <-ends
		server.accept(30000)
		synctest.Wait()
		c.mu.Lock()
		c.closing = true // Close has begun, but has not sent its request yet
		c.mu.Unlock()
		server.Close()
		synctest.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		assert.NoError(t, c.Close(ctx))
	})
}

// TestLoginComesFirst also checks that Create sends no create2, which ZooKeeper 3.4 lacks.
func TestLoginComesFirst(t *testing.T) {
	o := Options{Login: func(_ context.Context, _ Peer, send Exchange) error {
		_, err := send(nil)
		return err
	}}
	logIn := func(f *fake, result proto.ErrCode) *fake {
		f.accept(60_000)
		h := f.request()
		require.Equal(t, proto.OpSASL, h.Op)
		f.reply(proto.ReplyHeader{Xid: h.Xid, Err: result}, proto.AppendBuf(nil, nil))
		return f
	}
	c, ends := newPipeClient(t, o)
	create := func(ctx context.Context) error {
		_, _, err := c.Create(ctx, Create{Path: "/a"})
		return err
	}
	for range 2 {
		done := inBackground(create)
		f := logIn(<-ends, proto.OK)
		assert.Equal(t, proto.OpCreate, f.request().Op)
		f.Close()
		<-done
		logIn(<-ends, proto.ErrAuthFailed) // an established session tries again
	}

	c, ends = newPipeClient(t, o)
	logIn(<-ends, proto.ErrAuthFailed)
	assert.ErrorIs(t, create(t.Context()), proto.ErrAuthFailed)
	assert.Equal(t, AuthFailed, c.State())
}
