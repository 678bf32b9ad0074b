package zebutest

import (
	"encoding/binary"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"net"
	"net/netip"
	"time"

	"zebu/proto"
	"zebu/replica"
	"zebu/server"
	"zebu/session"
)

// closeTimeout limits one attempt to close a session.
const closeTimeout = 10 * time.Second

// anyScheme has an identity in each scheme that enforce.auth.schemes can require.
var anyScheme = []proto.ID{{Scheme: "sasl"}, {Scheme: "digest"}, {Scheme: "x509"}, {Scheme: "ip"}}

// expire ends a session, and waits until all active servers have applied that.
//
// It takes the session over, as a client that reconnects does, and closes it. The real client
// cannot tell that from an expiry. It may take the session back in between, so expire repeats this.
func (g *group) expire(id int64) error {
	if _, err := g.awaitLeader(); err != nil {
		return err
	}
	existed, tried := false, false
	err := await(func() (done bool, err error) {
		active, err := g.active()
		if err != nil {
			return true, err
		}
		var refused error
		for _, s := range active {
			if !hasSession(s.inner, proto.SessionID(id)) {
				continue
			}
			existed = true
			c, err := s.inner.DialLocal(unusedAddress(), anyScheme)
			if err != nil {
				refused = fmt.Errorf("a free connection to %s is needed: %w", s.name, err)
				continue
			}
			tried = true
			if err := closeSession(c, s.inner, proto.SessionID(id)); err != nil {
				return false, fmt.Errorf("close session %#x on %s: %w", uint64(id), s.name, err)
			}
			return false, fmt.Errorf("%s still has session %#x", s.name, uint64(id))
		}
		if refused != nil {
			return !tried, refused // after an attempt, the server may only be behind
		}
		return true, nil
	})
	if err == nil && !existed {
		return fmt.Errorf("there is no session %#x: it was closed, expired, or was never opened",
			uint64(id))
	}
	return err
}

// hasSession reports whether s knows a global or a local session.
func hasSession(s *server.Server, id proto.SessionID) (found bool) {
	s.ReadState(func(r *replica.Replica) { _, found = r.Sessions().Timeout(id) })
	if found {
		return true
	}
	for _, known := range s.Sessions() {
		if known.Local && known.ID == id {
			return true
		}
	}
	return false
}

// unusedAddress returns a loopback address that no client has, so that maxClientCnxns does not
// refuse it.
func unusedAddress() netip.AddrPort {
	n := rand.Uint32()
	return netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 255, byte(n >> 8), byte(n)}), 0)
}

// closeSession makes one attempt to close a session, and closes c. The caller checks whether it has
// succeeded.
func closeSession(c net.Conn, s *server.Server, id proto.SessionID) error {
	defer c.Close()
	if err := c.SetDeadline(time.Now().Add(closeTimeout)); err != nil {
		return err
	}
	var password [session.PasswordLen]byte
	s.ReadState(func(r *replica.Replica) { password = r.SessionPassword(id) })
	connect := proto.ConnectRequest{Timeout: math.MaxInt32, SessionID: id, Passwd: password[:]}
	if err := exchange(c, connect.Append(nil)); err != nil {
		return err
	}
	request := proto.RequestHeader{Xid: 1, Op: proto.OpCloseSession}
	return exchange(c, request.Append(nil))
}

// exchange sends a frame, and skips the next one that arrives.
func exchange(c net.Conn, request []byte) error {
	frame := binary.BigEndian.AppendUint32(nil, uint32(len(request)))
	if _, err := c.Write(append(frame, request...)); err != nil {
		return err
	}
	var size uint32
	if err := binary.Read(c, binary.BigEndian, &size); err != nil {
		return err
	}
	_, err := io.CopyN(io.Discard, c, int64(size))
	return err
}
