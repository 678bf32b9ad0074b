package gateway

import (
	"context"
	"maps"
	"net"
	"slices"
)

// Unread returns the bytes of answers that clients have not read.
func (s *Server) Unread() int64 {
	s.unread.mu.Lock()
	defer s.unread.mu.Unlock()
	return s.unread.used
}

// Methods returns the full names of all gRPC methods.
func (s *Server) Methods() []string { return slices.Sorted(maps.Keys(s.calls.methods)) }

// ListenInside returns a listener without a socket, and the function that connects to it.
func ListenInside() (net.Listener, func(context.Context) (net.Conn, error)) {
	l := newPipeListener()
	return l, l.dial
}

// OccupyMemory takes memory away from the answers until release is called.
func (s *Server) OccupyMemory(size int64) (release func()) {
	c := &clientConn{unread: s.unread} // it is not registered, so it is never closed for being slow
	_ = c.take(context.Background(), size)
	return func() { c.release(size) }
}
