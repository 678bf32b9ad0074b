package client

import (
	"context"
	"errors"
	"io"
	"net"
	"time"

	"zebu/proto"
)

// Login authenticates a new connection with SASL (docs/protocol/authentication.md#sasl). ctx limits
// the wait for credentials.
type Login func(ctx context.Context, server Peer, send Exchange) error

// Peer is the server of a connection.
type Peer struct {
	Host string // as in the connect string
	IP   string // the one of its addresses that the connection has reached
}

// Exchange sends a SASL token, and returns the server's.
type Exchange func(token []byte) ([]byte, error)

// LoginError says why a [Login] has failed. It wraps [proto.ErrAuthFailed].
type LoginError struct{ Cause error }

func (e *LoginError) Error() string { return "SASL authentication failed: " + e.Cause.Error() }
func (e *LoginError) Unwrap() error { return proto.ErrAuthFailed }

var errRejected = errors.New("the server rejected the credentials")

// logIn runs before all other requests of a connection, because they may need the identity.
func (c *conn) logIn(ctx context.Context, addr string, limit time.Duration) error {
	if c.s.o.Login == nil {
		return nil
	}
	var server Peer
	server.Host, _, _ = net.SplitHostPort(addr) // it has been dialled
	server.IP, _, _ = net.SplitHostPort(c.nc.RemoteAddr().String())
	// No pings are sent yet, and the session must survive a wait for an unresponsive KDC.
	ctx, cancel := context.WithTimeout(ctx, 2*c.pingInterval())
	defer cancel()
	err := c.s.o.Login(ctx, server, func(token []byte) ([]byte, error) {
		return c.exchange(token, limit)
	})
	switch {
	case err == nil:
		return c.nc.SetDeadline(time.Time{})
	case errors.As(err, new(*net.OpError)):
		return err
	case errors.Is(err, io.EOF): // that is how ZooKeeper before 3.6 rejects credentials
		err = errServerClosed
	}
	return &LoginError{err}
}

func (c *conn) exchange(token []byte, limit time.Duration) ([]byte, error) {
	if err := c.nc.SetDeadline(time.Now().Add(limit)); err != nil {
		return nil, err
	}
	request := packet(c.nextXid(), proto.OpSASL, proto.AppendBuf(nil, token))
	if _, err := c.nc.Write(request); err != nil {
		return nil, err
	}
	body, err := c.readFrame()
	if err != nil {
		return nil, err
	}
	d := proto.NewDecoder(body)
	var h proto.ReplyHeader
	h.Decode(&d)
	if h.Err != proto.OK {
		return nil, errRejected
	}
	token = d.Buf()
	return token, d.Err()
}
