package sock

import (
	"math"
	"net"
	"sync/atomic"
	"syscall"
	"time"

	"go.uber.org/zap"
)

// The server refuses clients before it runs out of file descriptors. It keeps some for logs,
// snapshots, tables of etcd keys, and connections to other servers: an eighth of the limit, but
// within these bounds.
const (
	minReserve = 48
	maxReserve = 1024
)

// logInterval is the shortest time between two log messages about refused connections.
const logInterval = time.Minute

// lastLogged is the time of the last such message, for all ports, in nanoseconds since 1970.
var lastLogged atomic.Int64

// ReserveDescriptors returns a listener for clients. While the process has few file descriptors
// left, it closes new connections at once. It also limits the unsent data of their sockets.
func ReserveDescriptors(l net.Listener, log *zap.Logger) net.Listener {
	return ReserveDescriptorsFunc(l, log, func(net.Addr) {})
}

// ReserveDescriptorsFunc is [ReserveDescriptors] with a function that gets each refused client.
func ReserveDescriptorsFunc(l net.Listener, log *zap.Logger, refused func(net.Addr)) net.Listener {
	limit := descriptorLimit()
	return &limitedListener{l, log, refused, limit, forClients(limit), true}
}

// ReserveDescriptorsOnly is [ReserveDescriptors] without the limit on unsent data, for ports that
// write a response under a deadline. The kernel keeps sending after it, as to a pager.
func ReserveDescriptorsOnly(l net.Listener, log *zap.Logger) net.Listener {
	limit := descriptorLimit()
	return &limitedListener{l, log, func(net.Addr) {}, limit, forClients(limit), false}
}

// forClients returns the number of descriptors from which on new clients are refused.
func forClients(limit int64) int64 {
	return limit - min(max(limit/8, minReserve), maxReserve, limit/2)
}

type limitedListener struct {
	net.Listener
	log     *zap.Logger
	refused func(net.Addr)
	limit   int64 // number of descriptors that the process may have
	most    int64 // from this number on, clients are refused

	limitsUnsent bool
}

// Accept implements [net.Listener].
func (l *limitedListener) Accept() (net.Conn, error) {
	for {
		c, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		if descriptor(c) < l.most {
			if l.limitsUnsent {
				limitUnsent(c)
			}
			return c, nil
		}
		_ = c.Close()
		l.logRejected(c.RemoteAddr())
		l.refused(c.RemoteAddr())
	}
}

func (l *limitedListener) logRejected(client net.Addr) {
	now, last := time.Now().UnixNano(), lastLogged.Load()
	if now-last < int64(logInterval) || !lastLogged.CompareAndSwap(last, now) {
		return
	}
	l.log.Warn("refusing new connections: the process is near its open file limit (see ulimit -n)",
		zap.Int64("limit", l.limit),
		zap.Int64("forClients", l.most),
		zap.Stringer("client", client))
}

// descriptor returns the file descriptor of a connection, or 0 if it has none. A new connection
// gets the lowest free number, so at least as many descriptors are in use.
func descriptor(c net.Conn) (fd int64) {
	s, ok := c.(syscall.Conn)
	if !ok {
		return 0
	}
	raw, err := s.SyscallConn()
	if err != nil {
		return 0
	}
	_ = raw.Control(func(n uintptr) { fd = int64(min(n, math.MaxInt32)) })
	return fd
}
