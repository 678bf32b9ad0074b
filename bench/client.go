package main

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"net"
	"time"

	"zebu/proto"
)

const (
	dialTimeout = 10 * time.Second
	callTimeout = 30 * time.Second
	// sessionTimeout is the requested session timeout. The client sends no pings, so it must be
	// longer than a run.
	sessionTimeout = 5 * time.Minute
	maxReply       = 64 << 20 // a longer frame means that the stream is corrupt
	firstBuffer    = 2 << 10  // per connection; small, because some runs have 10,000 connections
	replyHeader    = 16
)

// conn is a connection with a session. Only one goroutine may use it at a time. Requests are
// appended to out and written together. in[r:w] has been read, but not processed yet. Sending and
// receiving do not allocate once the buffers have grown.
type conn struct {
	nc        net.Conn
	session   proto.SessionID
	passwd    []byte
	xid       int32 // the id of the last request
	lastReply int32 // xid of the last reply
	out, in   []byte
	r, w      int
	events    int64 // watch events received
	ownership ownership
}

// dial connects to addr and opens a session.
func dial(addr string) (*conn, error) {
	nc, err := net.DialTimeout("tcp", addr, dialTimeout)
	if err != nil {
		return nil, err
	}
	c := &conn{nc: nc, in: make([]byte, firstBuffer)}
	if err := c.handshake(); err != nil {
		nc.Close()
		return nil, fmt.Errorf("session on %s: %w", addr, err)
	}
	return c, nil
}

// handshake opens a session, or resumes the one that c has.
func (c *conn) handshake() error {
	req := proto.ConnectRequest{
		Timeout:     int32(sessionTimeout / time.Millisecond),
		Passwd:      make([]byte, 16),
		HasReadOnly: true,
	}
	if c.session != 0 {
		req.SessionID, req.Passwd = c.session, c.passwd
	}
	c.out = req.Append(proto.AppendInt32(c.out, 0))
	c.end(0)
	if err := c.nc.SetDeadline(time.Now().Add(callTimeout)); err != nil {
		return err
	}
	if err := c.flush(); err != nil {
		return err
	}
	body, err := c.await()
	if err != nil {
		return err
	}
	d := proto.NewDecoder(body)
	var resp proto.ConnectResponse
	resp.Decode(&d)
	if d.Err() != nil {
		return d.Err()
	}
	if resp.Timeout <= 0 {
		return errors.New("refused")
	}
	c.session, c.passwd = resp.SessionID, bytes.Clone(resp.Passwd)
	return nil
}

// begin appends the header of a request. It reserves space for the length, which end fills in. It
// returns the offset of the frame.
func (c *conn) begin(op proto.OpCode) int {
	mark := len(c.out)
	c.xid = nextXid(c.xid)
	c.out = proto.AppendInt32(c.out, 0)
	c.out = proto.AppendInt32(c.out, c.xid)
	c.out = proto.AppendInt32(c.out, int32(op))
	return mark
}

func (c *conn) end(mark int) { proto.PutInt32(c.out[mark:], int32(len(c.out)-mark-4)) }

// nextXid returns the xid after x. Valid xids begin with 1; others have a special meaning.
func nextXid(x int32) int32 {
	if x == math.MaxInt32 {
		return 1
	}
	return x + 1
}

// flush writes all appended requests with one system call.
func (c *conn) flush() error {
	_, err := c.nc.Write(c.out)
	c.out = c.out[:0]
	return err
}

// fill reads once from the connection. If necessary, it first enlarges the buffer.
func (c *conn) fill() error {
	if c.r == c.w {
		c.r, c.w = 0, 0
	}
	need := 4
	if c.w-c.r >= 4 {
		need += int(binary.BigEndian.Uint32(c.in[c.r:])) // frame has checked the length
	}
	if len(c.in)-c.r < need {
		grown := c.in
		if len(c.in) < need {
			grown = make([]byte, 2*need)
		}
		c.r, c.w = 0, copy(grown, c.in[c.r:c.w])
		c.in = grown
	}
	n, err := c.nc.Read(c.in[c.w:])
	c.w += n
	if n > 0 {
		return nil
	}
	return err
}

// frame returns the next frame, or nil if it has not been read completely. The frame is valid until
// the next fill.
func (c *conn) frame() ([]byte, error) {
	if c.w-c.r < 4 {
		return nil, nil
	}
	n := int(binary.BigEndian.Uint32(c.in[c.r:]))
	if n < replyHeader || n > maxReply {
		return nil, fmt.Errorf("frame of %d bytes", n)
	}
	if c.w-c.r < 4+n {
		return nil, nil
	}
	body := c.in[c.r+4 : c.r+4+n]
	c.r += 4 + n
	return body, nil
}

// await returns the next frame and waits for it if necessary.
func (c *conn) await() ([]byte, error) {
	for {
		if body, err := c.frame(); body != nil || err != nil {
			return body, err
		}
		if err := c.fill(); err != nil {
			return nil, err
		}
	}
}

// checkReply checks that a frame is the reply to the oldest unanswered request, and returns its
// error code. For a watch event it returns isReply false.
func (c *conn) checkReply(frame []byte) (code proto.ErrCode, isReply bool, err error) {
	xid := int32(binary.BigEndian.Uint32(frame))
	if xid == proto.XidWatcherEvent {
		c.events++
		return proto.OK, false, nil
	}
	c.lastReply = nextXid(c.lastReply)
	if xid != c.lastReply {
		return proto.OK, false,
			fmt.Errorf("reply to request %d while waiting for %d", xid, c.lastReply)
	}
	return proto.ErrCode(int32(binary.BigEndian.Uint32(frame[12:]))), true, nil
}

// record is the body of a request.
type record interface{ Append([]byte) []byte }

// send writes one request without waiting for the reply.
func (c *conn) send(op proto.OpCode, req record) error {
	mark := c.begin(op)
	c.out = req.Append(c.out)
	c.end(mark)
	if err := c.nc.SetDeadline(time.Now().Add(callTimeout)); err != nil {
		return err
	}
	return c.flush()
}

// call sends one request and waits for its reply. The body is valid until the next use of c.
func (c *conn) call(op proto.OpCode, req record) (body []byte, code proto.ErrCode, err error) {
	if err := c.send(op, req); err != nil {
		return nil, 0, err
	}
	for {
		frame, err := c.await()
		if err != nil {
			return nil, 0, fmt.Errorf("%v: %w", op, err)
		}
		code, isReply, err := c.checkReply(frame)
		if isReply || err != nil {
			return frame[replyHeader:], code, err
		}
	}
}

// makeNode creates a persistent node, unless it exists.
func (c *conn) makeNode(path string) error {
	req := proto.CreateRequest{Path: path, ACL: openACL}
	_, code, err := c.call(proto.OpCreate, &req)
	if err == nil && code != proto.OK && code != proto.ErrNodeExists {
		err = code
	}
	if err != nil {
		return fmt.Errorf("create %s: %w", path, err)
	}
	return nil
}

// drop closes the connection, but not the session.
func (c *conn) drop() { c.nc.Close() }
