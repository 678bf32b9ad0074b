package lockrun

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"

	"zebu/cmd/zebu/internal/connect"
	"zebu/internal/client"
	"zebu/proto"
)

// maxLoginFrame limits the responses during a login, in bytes.
const maxLoginFrame = 1 << 20

// loginConn gives a connection the identities of a target before go-zookeeper, which has no SASL,
// sees the connect response.
type loginConn struct {
	net.Conn
	target *connect.Target
	addr   string
	stream io.Reader // nil before the login
}

// Read implements [net.Conn].
func (c *loginConn) Read(b []byte) (int, error) {
	if c.stream == nil {
		response, err := c.readFrame()
		if err != nil {
			return 0, err
		}
		d := proto.NewDecoder(response)
		_, timeout := d.Int32(), d.Int32()
		if timeout > 0 { // otherwise the session has expired
			if err := c.logIn(); err != nil {
				messages.Printf("warning: cannot authenticate to %s: %v", c.addr, err)
				return 0, err
			}
		}
		c.stream = io.MultiReader(bytes.NewReader(proto.AppendBuf(nil, response)), c.Conn)
	}
	return c.stream.Read(b)
}

func (c *loginConn) logIn() error {
	if c.target.JobLogin != nil {
		var server client.Peer
		server.Host, _, _ = net.SplitHostPort(c.addr) // it has been dialled
		server.IP, _, _ = net.SplitHostPort(c.RemoteAddr().String())
		ctx, cancel := context.WithTimeout(context.Background(), c.target.Timeout)
		defer cancel()
		err := c.target.JobLogin(ctx, server, func(token []byte) ([]byte, error) {
			d, err := c.exchange(1, proto.OpSASL, proto.AppendBuf(nil, token))
			if err != nil {
				return nil, err
			}
			token = d.Buf()
			return token, d.Err()
		})
		if err != nil {
			return err
		}
	}
	for _, a := range c.target.Auth {
		packet := proto.AuthPacket{Scheme: a.Scheme, Auth: []byte(a.Credentials)}
		if _, err := c.exchange(proto.XidAuth, proto.OpAuth, packet.Append(nil)); err != nil {
			return err
		}
	}
	return nil
}

// exchange sends a request, and returns the body of the response.
func (c *loginConn) exchange(xid int32, op proto.OpCode, body []byte) (*proto.Decoder, error) {
	request := proto.RequestHeader{Xid: xid, Op: op}
	if _, err := c.Write(proto.AppendBuf(nil, append(request.Append(nil), body...))); err != nil {
		return nil, err
	}
	response, err := c.readFrame()
	if err != nil {
		return nil, err
	}
	d := proto.NewDecoder(response)
	var reply proto.ReplyHeader
	reply.Decode(&d)
	if reply.Err != proto.OK {
		return nil, reply.Err
	}
	return &d, d.Err()
}

func (c *loginConn) readFrame() ([]byte, error) {
	var size uint32
	if err := binary.Read(c.Conn, binary.BigEndian, &size); err != nil {
		return nil, err
	}
	if size > maxLoginFrame {
		return nil, fmt.Errorf("unexpected response of %d bytes", size)
	}
	body := make([]byte, size)
	_, err := io.ReadFull(c.Conn, body)
	return body, err
}
