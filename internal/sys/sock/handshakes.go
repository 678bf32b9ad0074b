package sock

import (
	"net"
	"slices"
	"sync"
	"time"
)

// handshakeGrace is the time for which a new connection is safe from being displaced.
const handshakeGrace = 20 * time.Millisecond

// MaxHandshakes returns the limit of [Handshakes]: a quarter of the reserve of file descriptors.
func MaxHandshakes() int {
	limit := descriptorLimit()
	return max(1, int(limit-forClients(limit))/4)
}

// Handshakes limits the connections of a port for servers that have not yet shown that they come
// from a server. Such a port cannot refuse new connections as [ReserveDescriptors] does, because
// clients or idle connections would then keep the other servers out. The zero value is ready.
type Handshakes struct {
	adding sync.Mutex // held during Add

	mu   sync.Mutex
	open []handshake // the oldest is first
}

type handshake struct {
	conn   net.Conn
	source string
	since  time.Time
}

// Add records a new connection. At the limit, it closes and returns the oldest connection of the
// host that has the most. It may first wait for handshakeGrace.
func (h *Handshakes) Add(c net.Conn) (displaced net.Conn) {
	h.adding.Lock()
	defer h.adding.Unlock()
	if old, full := h.nextToClose(); full {
		time.Sleep(handshakeGrace - time.Since(old.since))
		if unfinished := h.Remove(old.conn); unfinished {
			displaced = old.conn
			_ = displaced.Close()
		}
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.open = append(h.open, handshake{c, Source(c), time.Now()})
	return displaced
}

// Remove records that a handshake has ended. It reports whether the connection was still recorded.
func (h *Handshakes) Remove(c net.Conn) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	before := len(h.open)
	h.open = slices.DeleteFunc(h.open, func(o handshake) bool { return o.conn == c })
	return len(h.open) < before
}

func (h *Handshakes) nextToClose() (next handshake, full bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.open) < MaxHandshakes() {
		return next, false
	}
	counts := map[string]int{}
	for _, o := range h.open {
		counts[o.source]++
	}
	byCount := func(a, b handshake) int { return counts[a.source] - counts[b.source] }
	return slices.MaxFunc(h.open, byCount), true
}

// Source returns the address of the other end of a connection, without the port.
func Source(c net.Conn) string {
	host, _, err := net.SplitHostPort(c.RemoteAddr().String())
	if err != nil {
		return c.RemoteAddr().String()
	}
	return host
}
