package health

import (
	"errors"
	"sync"
	"time"
)

// serviceWait is how long a new connection waits for a leader before it is closed. An election
// usually takes some milliseconds, and sometimes 200 more. If all servers refused the clients
// during that time, the clients would wait for up to a second before they try again.
const serviceWait = 300 * time.Millisecond

// electionWait is how long after the loss of its leader a server with zebu.fastFailover can expect
// the next one. The other servers may need that long to find the leader silent too.
const electionWait = time.Second

// Service makes new connections wait until the server serves clients.
type Service struct {
	mu   sync.Mutex
	open chan struct{} // closed while the server serves clients

	expected time.Time // new connections wait at least until then
}

// NewService returns a service that is open or closed.
func NewService(open bool) *Service {
	s := &Service{open: make(chan struct{})}
	if open {
		close(s.open)
	}
	return s
}

// Started returns a channel that is closed while the server serves clients.
func (s *Service) Started() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.open
}

// Set records whether the server serves clients.
func (s *Service) Set(open bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	select {
	case <-s.open:
		if !open {
			s.open = make(chan struct{})
		}
	default:
		if open {
			close(s.open)
		}
	}
}

// ExpectLeader makes new connections wait for an election that begins now.
func (s *Service) ExpectLeader() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.expected = time.Now().Add(electionWait)
}

// patience returns how long a new connection waits.
func (s *Service) patience() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return max(serviceWait, time.Until(s.expected))
}

// Await waits until the server serves clients, but only for a moment, and only until the server
// stops. It reports whether the server serves clients.
func (s *Service) Await(stopped <-chan struct{}) bool {
	open := s.Started()
	select {
	case <-open:
		return true
	default:
	}
	timer := time.NewTimer(s.patience())
	defer timer.Stop()
	select {
	case <-open:
		return true
	case <-timer.C:
	case <-stopped:
	}
	return false
}

// ErrNotInSync is the result of what a member can do only while it serves clients.
var ErrNotInSync = errors.New("the server is not in sync with a leader")
