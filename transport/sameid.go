package transport

import (
	"net"
	"slices"
	"strconv"
	"time"

	"go.uber.org/zap"

	"zebu/internal/sys/sock"
	"zebu/proto"
)

// sameIDWindow is the period for detecting a duplicate id. An id counts as duplicate if, twice
// within this period, a hello comes from another address than the one before while the peer is
// connected. A server that has only moved sends one such hello.
const sameIDWindow = time.Minute

// sameID detects two servers with the same id. Each of them replaces the other's connection, so
// neither can take part in elections for long.
//
// It compares hellos only with each other. The address that this server dials can differ from
// theirs: behind a proxy, on a host with several addresses, or with the peer port of etcd's flags.
type sameID struct {
	last        string    // the address of the last hello
	detectedAt  time.Time // when a hello last came from another address
	lastWarning time.Time
}

// hello records the address of a hello. If a warning is due, it returns the other address.
func (s *sameID) hello(from string, connected bool, now time.Time) (other string) {
	other, s.last = s.last, from
	if !connected || other == "" || other == from {
		return ""
	}
	again := now.Sub(s.detectedAt) < sameIDWindow
	s.detectedAt = now
	if !again || now.Sub(s.lastWarning) < sameIDWindow {
		return ""
	}
	s.lastWarning = now
	return other
}

// electionAddr returns the election address of the server that has opened a connection. The host is
// taken from the connection, the port from the hello; it is 0 if the hello has none. A server with
// several addresses connects from any of them, so its first one counts. That does not hold for a
// connection from elsewhere, as from a second host with a copy of the configuration.
func electionAddr(c net.Conn, h *proto.ElectionHello) string {
	source := net.ParseIP(sock.Source(c))
	mayBeSource := func(a proto.HostPort) bool {
		ip := net.ParseIP(a.Host)
		return ip == nil || ip.Equal(source) // names are not resolved
	}
	if len(h.Addrs) > 1 && slices.ContainsFunc(h.Addrs, mayBeSource) {
		return h.Addrs[0].String()
	}
	port := 0
	if len(h.Addrs) > 0 {
		port = int(h.Addrs[0].Port)
	}
	return net.JoinHostPort(sock.Source(c), strconv.Itoa(port))
}

// checkID logs an error if two servers seem to share the peer's id. The caller holds the lock.
func (p *peer) checkID(from string) {
	if other := p.sameID.hello(from, p.conn != nil, time.Now()); other != "" {
		p.m.warnSameID(p.id, other, from)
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
	m.log.Error("two servers have the same id: correct the myid file on one of them",
		zap.Int64("id", int64(id)), zap.String("server", one), zap.String("other server", other))
}
