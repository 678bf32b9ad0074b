package zktest

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"testing"
	"time"

	"zebu/proto"
	"zebu/test/harness/memnet"
	"zebu/test/harness/peertest"
)

// Client is a connection over which a test sends and receives single frames. It adds to
// [peertest.RawClient] that errors fail the test. Tests may also use or replace Conn.
type Client struct {
	T      testing.TB
	Conn   net.Conn
	Events []proto.WatcherEvent // received before replies
}

// Dial connects to the client port of a server, without a session.
func Dial(t testing.TB, s interface{ Addr() net.Addr }) *Client {
	t.Helper()
	nc, err := memnet.Dial(context.Background(), s.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { nc.Close() })
	if err := nc.SetDeadline(time.Now().Add(Timeout)); err != nil {
		t.Fatal(err)
	}
	return &Client{T: t, Conn: nc}
}

// Send sends frames in one write.
func (c *Client) Send(frames ...[]byte) {
	c.T.Helper()
	if err := c.raw().SendBytes(Encode(frames)); err != nil {
		c.T.Fatal(err)
	}
}

// raw returns a client for the next operation. It extends both deadlines, so that Timeout also
// applies anew to the test's own use of Conn.
func (c *Client) raw() *peertest.RawClient {
	_ = c.Conn.SetDeadline(time.Now().Add(Timeout)) // fails only if the connection is closed
	return peertest.RawClientOn(c.Conn, Timeout)
}

// Recv returns the next frame. It returns nil if the server has closed the connection.
func (c *Client) Recv() []byte {
	c.T.Helper()
	b, err := c.raw().ReadFrame()
	switch {
	case err == nil:
		return b
	case IsTimeout(err):
		c.T.Errorf("no frame within %v, and the connection is still open", Timeout)
	case errors.Is(err, peertest.ErrFrameLength):
		c.T.Error(err)
	}
	return nil
}

// Connect opens a session.
func (c *Client) Connect(timeout int32) proto.ConnectResponse {
	c.T.Helper()
	req := proto.ConnectRequest{Timeout: timeout, HasReadOnly: true, Passwd: make([]byte, 16)}
	c.Send(req.Append(nil))
	var resp proto.ConnectResponse
	d := proto.NewDecoder(c.Recv())
	resp.Decode(&d)
	if d.Err() != nil || resp.SessionID == 0 {
		c.T.Fatalf("handshake: %+v %v", resp, d.Err())
	}
	return resp
}

// Resume connects with the id and the password of an existing session.
func (c *Client) Resume(
	id proto.SessionID, passwd []byte, seen proto.Zxid,
) (resp proto.ConnectResponse, ok bool) {
	c.T.Helper()
	req := proto.ConnectRequest{
		SessionID:    id,
		Passwd:       passwd,
		Timeout:      10_000,
		LastZxidSeen: seen,
		HasReadOnly:  true,
	}
	c.Send(req.Append(nil))
	b := c.Recv()
	if b == nil {
		return resp, false
	}
	d := proto.NewDecoder(b)
	resp.Decode(&d)
	if d.Err() != nil {
		c.T.Fatal(d.Err())
	}
	return resp, true
}

// Reply returns the header and the body of the next reply. It stores the events that arrive before
// it. The test fails if the connection is closed.
func (c *Client) Reply() (proto.ReplyHeader, []byte) {
	c.T.Helper()
	hdr, body, ok := c.Next()
	for ok && hdr.Xid == proto.XidWatcherEvent {
		d := proto.NewDecoder(body)
		var ev proto.WatcherEvent
		ev.Decode(&d)
		if d.Err() != nil {
			c.T.Fatal(d.Err())
		}
		c.Events = append(c.Events, ev)
		hdr, body, ok = c.Next()
	}
	if !ok {
		c.T.Fatal("the connection ended before the reply")
	}
	return hdr, body
}

// Next returns the next message, which is a reply or an event. It returns false if the connection
// has ended.
func (c *Client) Next() (hdr proto.ReplyHeader, body []byte, ok bool) {
	c.T.Helper()
	b := c.Recv()
	if b == nil {
		return hdr, nil, false
	}
	d := proto.NewDecoder(b)
	hdr.Decode(&d)
	if d.Err() != nil {
		c.T.Fatalf("reply % x: %v", b, d.Err())
	}
	return hdr, d.Rest(), true
}

// Call sends a request and returns the code and the body of the reply.
func (c *Client) Call(xid int32, op proto.OpCode, body Body) (proto.ErrCode, []byte) {
	c.T.Helper()
	c.Send(Request(xid, op, body))
	hdr, rest := c.Reply()
	if hdr.Xid != xid {
		c.T.Fatalf("reply to %d, want %d", hdr.Xid, xid)
	}
	return hdr.Err, rest
}

// Must is Call for requests that must succeed.
func (c *Client) Must(xid int32, op proto.OpCode, body Body) []byte {
	c.T.Helper()
	code, rest := c.Call(xid, op, body)
	if code != proto.OK {
		c.T.Fatalf("op %d: %v", op, code)
	}
	return rest
}

// Closed fails the test unless the server closes the connection.
func (c *Client) Closed() {
	c.T.Helper()
	if hdr, body, ok := c.Next(); ok {
		c.T.Fatalf("got %+v % x, want the end of the connection", hdr, body)
	}
}

// Auth sends an auth packet and returns the code of the reply.
func (c *Client) Auth(scheme, data string) proto.ErrCode {
	c.T.Helper()
	packet := &proto.AuthPacket{Scheme: scheme, Auth: []byte(data)}
	code, _ := c.Call(proto.XidAuth, proto.OpAuth, packet)
	return code
}

// Flood sends n create requests at once and checks that the replies arrive in order.
func Flood(t *testing.T, c *Client, name string, n int) {
	t.Helper()
	frames := make([][]byte, n)
	for i := range frames {
		frames[i] = Request(int32(i), proto.OpCreate, Create(fmt.Sprintf("/%s%d", name, i), 0))
	}
	var sent sync.WaitGroup
	sent.Go(func() { c.Send(frames...) })
	for i := range n {
		if hdr, _ := c.Reply(); hdr.Xid != int32(i) || hdr.Err != proto.OK {
			t.Fatalf("reply %d: %+v", i, hdr)
		}
	}
	sent.Wait()
}

// IsTimeout reports whether a deadline has passed.
func IsTimeout(err error) bool {
	var ne net.Error
	return errors.As(err, &ne) && ne.Timeout()
}
