package transport

import (
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"

	"zebu/internal/security/kerberos"
	"zebu/internal/security/sasl"
	"zebu/proto"
)

// Auth configures authentication between servers (docs/protocol/election.md#sasl-between-servers).
// With DIGEST-MD5, both sides prove that they know the password: first the side that dials, then
// the side that accepts.
type Auth struct {
	// DialerRequired (quorum.auth.learnerRequireSasl) makes this server authenticate itself, as
	// User, on connections that it opens.
	DialerRequired bool
	User, Password string // from the login section QuorumLearner
	// AccepterRequired (quorum.auth.serverRequireSasl) makes this server refuse peers that do not
	// authenticate themselves. Peers that try and fail are always refused.
	AccepterRequired bool
	Users            map[string]string // passwords from the login section QuorumServer
	// Kerberos replaces DIGEST-MD5 and the passwords, unless it is nil.
	Kerberos *Kerberos
}

// ErrDenied means that a peer has not authenticated itself, or has rejected this server's
// authentication.
var ErrDenied = errors.New("quorum authentication failed")

// Status of a QuorumAuthPacket.
const (
	authInProgress int32 = 0
	authSuccess    int32 = 1
	authError      int32 = -1
)

const (
	authMagic int64 = 0x5f2435013501edcc // -0xa0dbcafecafe1234 in 64 bits
	maxToken        = kerberos.MaxToken
)

func sendAuth(w io.Writer, status int32, token []byte) error {
	p := proto.QuorumAuthPacket{Magic: authMagic, Status: status, Token: token}
	_, err := w.Write(p.Append(nil))
	return err
}

func receiveAuth(r io.Reader) (status int32, token []byte, err error) {
	var head [16]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return 0, nil, err
	}
	d := proto.NewDecoder(head[:])
	magic, status, size := d.Int64(), d.Int32(), d.Int32()
	if magic != authMagic || size < -1 || size > maxToken {
		return 0, nil, fmt.Errorf("%w: expected a token, not %x", ErrDenied, head)
	}
	token = make([]byte, max(size, 0))
	_, err = io.ReadFull(r, token)
	return status, token, err
}

// dialed authenticates this server on a connection that it has opened.
func (a *Auth) dialed(c *conn, to proto.ServerID) error {
	if a == nil || !a.DialerRequired {
		return nil
	}
	if a.Kerberos != nil {
		return a.Kerberos.dialed(c, to)
	}
	client := sasl.NewClient(sasl.QuorumLinks, a.User, a.Password, rand.Text())
	token := []byte{}
	for {
		if err := sendAuth(c, authInProgress, token); err != nil {
			return err
		}
		status, challenge, err := receiveAuth(c.br)
		if err != nil {
			return fmt.Errorf("authenticate: %w", err)
		}
		if status != authInProgress && status != authSuccess {
			return fmt.Errorf("%w: the peer rejected this server", ErrDenied)
		}
		if token, err = client.Step(challenge); err != nil {
			return fmt.Errorf("%w: %w", ErrDenied, err)
		}
		if status == authSuccess {
			if !client.Done() {
				return fmt.Errorf("%w: the peer did not prove its password", ErrDenied)
			}
			return nil
		}
		if client.Done() {
			return fmt.Errorf("%w: the peer did not confirm success", ErrDenied)
		}
	}
}

// accepted authenticates the peer on a connection that the peer has opened. If authentication is
// optional, it also admits a peer that starts with anything else, or that sends nothing before the
// deadline.
func (a *Auth) accepted(c *conn) error {
	if a == nil {
		return nil
	}
	if !a.AccepterRequired {
		b, err := c.br.Peek(8)
		if int64(len(b)) < 8 || int64(binary.BigEndian.Uint64(b)) != authMagic {
			if err != nil && err != io.EOF && !errors.Is(err, os.ErrDeadlineExceeded) {
				return err
			}
			return nil
		}
	}
	err := a.verify(c)
	if err != nil {
		_ = sendAuth(c, authError, []byte{}) // the connection is closed anyway
	}
	return err
}

func (a *Auth) verify(c *conn) error {
	if a.Kerberos != nil {
		return a.Kerberos.verify(c)
	}
	server := sasl.NewServer(sasl.QuorumLinks, rand.Text(), func(user string) (string, bool) {
		password, ok := a.Users[user]
		return password, ok
	})
	for {
		_, token, err := receiveAuth(c.br)
		if err != nil {
			return fmt.Errorf("authenticate: %w", err)
		}
		challenge, err := server.Step(token)
		switch {
		case err != nil:
			return fmt.Errorf("%w: %w", ErrDenied, err)
		case !server.Done():
			err = sendAuth(c, authInProgress, challenge)
		case server.AuthorizationID() != server.User():
			return fmt.Errorf("%w: user %q must not act as %q",
				ErrDenied, server.User(), server.AuthorizationID())
		default:
			return sendAuth(c, authSuccess, challenge)
		}
		if err != nil {
			return err
		}
	}
}
