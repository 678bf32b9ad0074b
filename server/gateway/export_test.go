package gateway

import (
	"context"
	"fmt"
	"maps"
	"net"
	"slices"

	"google.golang.org/grpc"
)

// Methods returns the full names of all gRPC methods.
func (s *Server) Methods() []string { return slices.Sorted(maps.Keys(s.calls.methods)) }

// ListenInside returns a listener without a socket, and the function that connects to it.
func ListenInside() (net.Listener, func(context.Context) (net.Conn, error)) {
	l := newPipeListener()
	return l, l.dial
}

// Unread returns the bytes of answers that clients have not read.
func (s *Server) Unread() int64 { return s.unread.Unread() }

// CheckBudgets returns an error unless every budget and slot is unused.
func (s *Server) CheckBudgets() error {
	if n := len(s.comparing); n > 0 {
		return fmt.Errorf("%d transactions have a slot for their compares", n)
	}
	if n := s.LargeEncodings(); n > 0 {
		return fmt.Errorf("%d large encodings of events are kept", n)
	}
	for what, n := range s.Admission.InUse() {
		if n != 0 {
			return fmt.Errorf("the admission scheduler still counts %s: %d", what, n)
		}
	}
	return s.unread.CheckBudgets()
}

// RefuseWaiting refuses the requests that wait for the budget of responses.
func (s *Server) RefuseWaiting() { s.unread.RefuseWaiting() }

// OccupyMemory takes memory for responses until release is called.
func (s *Server) OccupyMemory(size int64) (release func()) { return s.unread.OccupyMemory(size) }

// CallerKey is the metadata key with which calls inside the process name their caller.
const CallerKey = callerKey

// JSONCallKey is the metadata key with which calls inside the process name their JSON request.
const JSONCallKey = jsonCallKey

// SelectionSize returns the memory that is reserved for the keys of a request.
var SelectionSize = (*Server).selectionSize

// LargeEncodings returns how many large slices of events are being sent.
func (s *Server) LargeEncodings() int {
	s.shared.mu.Lock()
	defer s.shared.mu.Unlock()
	return len(s.shared.large)
}

// InsideConn returns the connection for calls inside the process.
func (s *Server) InsideConn() *grpc.ClientConn { return s.conn }
