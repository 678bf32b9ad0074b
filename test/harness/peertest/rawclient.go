package peertest

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"zebu/proto"
)

// rawTimeout limits each read and write, unless the caller gives another limit.
const rawTimeout = 20 * time.Second

// RawClient sends and receives single messages of the client protocol.
type RawClient struct {
	net.Conn
	r     io.Reader     // reads from Conn
	limit time.Duration // for each read and write
	// Xid is the xid of the last request.
	Xid int32
	// ConnectResponse is the server's answer to the connect request.
	ConnectResponse proto.ConnectResponse
	// LastZxid is the largest zxid of all replies.
	LastZxid proto.Zxid
	// events are the watch events that arrived before a reply.
	events []Reply
}

// Reply is a reply or a watch event.
type Reply struct {
	proto.ReplyHeader
	Body []byte
}

// DialRaw opens a connection and sends nothing.
func DialRaw(addr string) (*RawClient, error) { return dialRaw(addr, rawTimeout) }

func dialRaw(addr string, limit time.Duration) (*RawClient, error) {
	c, err := net.DialTimeout("tcp", addr, limit)
	if err != nil {
		return nil, err
	}
	return &RawClient{Conn: c, r: bufio.NewReaderSize(c, 64<<10), limit: limit}, nil
}

// RawClientOn returns a client for an open connection. It never reads ahead, so the caller may read
// from the connection too. Each read and write fails after the limit.
func RawClientOn(c net.Conn, limit time.Duration) *RawClient {
	return &RawClient{Conn: c, r: c, limit: limit}
}

// ConnectRaw opens a new session.
func ConnectRaw(addr string, timeout time.Duration) (*RawClient, error) {
	return connectRawAs(addr, &proto.ConnectRequest{
		Timeout:     int32(timeout.Milliseconds()),
		Passwd:      make([]byte, 16),
		HasReadOnly: true,
	})
}

// connectRawAs opens a connection with the given connect request.
func connectRawAs(addr string, req *proto.ConnectRequest) (*RawClient, error) {
	return ConnectRawWithin(addr, req, rawTimeout)
}

// ConnectRawWithin opens a connection with the given connect request. Each read and write fails
// after the limit. If the server refuses the session, the timeout in its response is 0.
func ConnectRawWithin(
	addr string, req *proto.ConnectRequest, limit time.Duration,
) (*RawClient, error) {
	w, err := dialRaw(addr, limit)
	if err != nil {
		return nil, err
	}
	if err := w.handshake(req); err != nil {
		w.Close()
		return nil, err
	}
	return w, nil
}

func (c *RawClient) handshake(req *proto.ConnectRequest) error {
	if err := c.SendFrame(req.Append(nil)); err != nil {
		return err
	}
	b, err := c.ReadFrame()
	if err != nil {
		return fmt.Errorf("read connect response: %w", err)
	}
	d := proto.NewDecoder(b)
	c.ConnectResponse.Decode(&d)
	return d.Err()
}

// errRefused reports that the server did not resume the session.
var errRefused = errors.New("session refused")

// ResumeRaw opens a new connection for the session of old.
func ResumeRaw(addr string, old *RawClient) (*RawClient, error) {
	w, err := connectRawAs(addr, &proto.ConnectRequest{
		LastZxidSeen: old.LastZxid,
		Timeout:      old.ConnectResponse.Timeout,
		SessionID:    old.ConnectResponse.SessionID,
		Passwd:       old.ConnectResponse.Passwd,
		HasReadOnly:  true,
	})
	if err == nil && w.ConnectResponse.Timeout == 0 {
		w.Close()
		return nil, errRefused
	}
	if err == nil {
		w.LastZxid = old.LastZxid
	}
	return w, err
}

// SendBytes sends b without a length.
func (c *RawClient) SendBytes(b []byte) error {
	if err := c.SetWriteDeadline(time.Now().Add(c.limit)); err != nil {
		return err
	}
	_, err := c.Write(b)
	return err
}

// SendFrame sends the length of b, then b.
func (c *RawClient) SendFrame(b []byte) error {
	return c.SendBytes(append(binary.BigEndian.AppendUint32(nil, uint32(len(b))), b...))
}

// ErrFrameLength reports a length that no frame of a server has.
var ErrFrameLength = errors.New("invalid length of a frame")

// ReadFrame reads a length and the bytes that follow it.
func (c *RawClient) ReadFrame() ([]byte, error) {
	if err := c.SetReadDeadline(time.Now().Add(c.limit)); err != nil {
		return nil, err
	}
	var l [4]byte
	if _, err := io.ReadFull(c.r, l[:]); err != nil {
		return nil, err
	}
	n := int32(binary.BigEndian.Uint32(l[:]))
	if n < 0 || n > 64<<20 {
		return nil, fmt.Errorf("%w: %d bytes", ErrFrameLength, n)
	}
	b := make([]byte, n)
	_, err := io.ReadFull(c.r, b)
	return b, err
}

// ReadReply returns the next reply or watch event.
func (c *RawClient) ReadReply() (Reply, error) {
	b, err := c.ReadFrame()
	if err != nil {
		return Reply{}, err
	}
	var f Reply
	d := proto.NewDecoder(b)
	f.ReplyHeader.Decode(&d)
	f.Body = d.Rest()
	if f.Xid != proto.XidWatcherEvent {
		c.LastZxid = max(c.LastZxid, f.Zxid)
	}
	return f, d.Err()
}

// Record is a request of package proto.
type Record interface{ Append([]byte) []byte }

// EncodedRecord is a request that has already been encoded.
type EncodedRecord []byte

// Append implements [Record].
func (r EncodedRecord) Append(b []byte) []byte { return append(b, r...) }

// EncodeRequest encodes a request header and its body.
func EncodeRequest(xid int32, op proto.OpCode, body Record) []byte {
	h := proto.RequestHeader{Xid: xid, Op: op}
	b := h.Append(nil)
	if body != nil {
		b = body.Append(b)
	}
	return b
}

// Send sends a request with the next xid, and returns the xid.
func (c *RawClient) Send(op proto.OpCode, body Record) (int32, error) {
	c.Xid++
	return c.Xid, c.SendFrame(EncodeRequest(c.Xid, op, body))
}

// Call sends a request and returns the reply. It keeps watch events that arrive before the reply.
func (c *RawClient) Call(op proto.OpCode, body Record) (Reply, error) {
	xid, err := c.Send(op, body)
	if err != nil {
		return Reply{}, err
	}
	return c.await(xid)
}

func (c *RawClient) await(xid int32) (Reply, error) {
	for {
		f, err := c.ReadReply()
		if err != nil {
			return f, err
		}
		if f.Xid == xid {
			return f, nil
		}
		if f.Xid != proto.XidWatcherEvent {
			return f, fmt.Errorf("reply with xid %d, want %d", f.Xid, xid)
		}
		c.events = append(c.events, f)
	}
}

// MustCall is like [RawClient.Call] for requests that must succeed. It returns the body of the
// reply.
func (c *RawClient) MustCall(op proto.OpCode, body Record) ([]byte, error) {
	f, err := c.Call(op, body)
	if err == nil {
		err = f.Err.Err()
	}
	if err != nil {
		return nil, fmt.Errorf("%v: %w", op, err)
	}
	return f.Body, nil
}

// Auth adds an identity to the connection.
func (c *RawClient) Auth(scheme, data string) error {
	p := proto.AuthPacket{Scheme: scheme, Auth: []byte(data)}
	if err := c.SendFrame(EncodeRequest(proto.XidAuth, proto.OpAuth, &p)); err != nil {
		return err
	}
	f, err := c.await(proto.XidAuth)
	if err != nil {
		return err
	}
	return f.Err.Err()
}

// OpenACL grants all permissions to everyone.
var OpenACL = []proto.ACL{{Perms: proto.PermAll, ID: proto.ID{Scheme: "world", ID: "anyone"}}}

// Create creates a node and returns its path.
func (c *RawClient) Create(
	path, data string, mode proto.CreateMode, acl []proto.ACL,
) (string, error) {
	create := &proto.CreateRequest{Path: path, Data: []byte(data), ACL: acl, Flags: mode}
	op, body := proto.OpCreate, Record(create)
	if mode == proto.Container {
		op = proto.OpCreateContainer
	}
	b, err := c.MustCall(op, body)
	if err != nil {
		return "", fmt.Errorf("%s: %w", path, err)
	}
	d := proto.NewDecoder(b)
	return d.Str(), d.Err()
}

// EncodeMultiOp encodes one operation of a multi.
func EncodeMultiOp(op proto.OpCode, body Record) []byte {
	h := proto.MultiHeader{Op: op, Err: -1}
	b := h.Append(nil)
	if body != nil {
		b = body.Append(b)
	}
	return b
}

// EncodeMulti joins operations into the body of a multi.
func EncodeMulti(ops ...[]byte) EncodedRecord {
	end := proto.MultiHeader{Op: proto.OpError, Done: true, Err: -1}
	return append(JoinBytes(ops...), end.Append(nil)...)
}

// JoinBytes joins byte slices.
func JoinBytes(parts ...[]byte) EncodedRecord {
	var b EncodedRecord
	for _, p := range parts {
		b = append(b, p...)
	}
	return b
}
