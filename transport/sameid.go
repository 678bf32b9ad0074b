package transport

import (
	"net"
	"strconv"
	"time"

	"go.uber.org/zap"

	"zebu/proto"
)

// sameIDWindow is the period for detecting a duplicate id. An id counts as duplicate if, within
// this period, two hellos come from an address other than that of the peer's connection. A server
// that has only moved sends one such hello.
const sameIDWindow = time.Minute

// sameID detects two servers with the same id. Each of them replaces the other's connection, so
// neither can take part in elections for long.
type sameID struct {
	detectedAt  time.Time // when a hello last came from another address
	lastWarning time.Time
}

// hello compares the address of a new hello with that of the peer's connection. It reports whether
// to log a warning.
func (s *sameID) hello(from, connected string, now time.Time) bool {
	if from == connected {
		return false
	}
	again := now.Sub(s.detectedAt) < sameIDWindow
	s.detectedAt = now
	if !again || now.Sub(s.lastWarning) < sameIDWindow {
		return false
	}
	s.lastWarning = now
	return true
}

// electionAddr returns the election address of the server that has opened a connection. The host is
// taken from the connection, the port from the hello; it is 0 if the hello has none.
func electionAddr(c net.Conn, h *proto.ElectionHello) string {
	port := 0
	if len(h.Addrs) > 0 {
		port = int(h.Addrs[0].Port)
	}
	return net.JoinHostPort(sourceOf(c), strconv.Itoa(port))
}

// checkID logs an error if two servers seem to share the peer's id. The caller holds the lock.
func (p *peer) checkID(from string) {
	if p.conn == nil {
		return
	}
	if warn := p.sameID.hello(from, p.conn.server, time.Now()); warn {
		p.m.warnSameID(p.id, p.conn.server, from)
	}
}

// warnLocalID logs that another server has this server's id, at most once a minute.
func (m *Mesh) warnLocalID(server string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if now := time.Now(); now.Sub(m.lastLocalIDWarning) >= sameIDWindow {
		m.lastLocalIDWarning = now
		m.warnSameID(m.opts.ID, m.opts.Addrs[0].String(), server)
	}
}

func (m *Mesh) warnSameID(id proto.ServerID, one, other string) {
	m.log.Error("two servers have the same id: correct the file myid of one of them",
		zap.Int64("id", int64(id)), zap.String("server", one), zap.String("other server", other))
}
