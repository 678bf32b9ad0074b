package kerberos

import (
	"cmp"
	"fmt"
	"sync"
	"time"
)

// Config configures a [Service].
type Config struct {
	Keytab    string    // path
	Principal Principal // names this server
	// AnyHost accepts tickets for all hosts of the service that the keytab has keys for. It is for
	// servers that clients reach by several names.
	AnyHost bool
	Names   Names
	MaxSkew time.Duration // between the clocks of a client and this server. Zero: DefaultSkew
}

// Service accepts the clients of one server. Its methods may be called at the same time.
type Service struct {
	service service
	names   Names

	mu        sync.Mutex // guards what follows
	file      *keytabFile
	lastError string // what Reload has returned last
	seen      *replayCache
}

// NewService reads the keytab. It returns an error if the keytab has no usable key for the
// principal.
func NewService(c Config) (*Service, error) {
	if c.Principal.Host == "" {
		return nil, fmt.Errorf("principal %v has no host: a server needs one of the form "+
			"zookeeper/host@REALM", c.Principal)
	}
	file, err := openKeytab(c.Keytab, c.Principal)
	if err != nil {
		return nil, err
	}
	skew := cmp.Or(c.MaxSkew, DefaultSkew)
	return &Service{
		service: service{principal: c.Principal, anyHost: c.AnyHost, maxSkew: skew},
		names:   c.Names,
		file:    file,
		seen:    newReplayCache(MaxRequests, skew),
	}, nil
}

// Reload reads the keytab again if the file has changed, and reports whether it did. If the new
// content cannot be used, the previous keys stay in effect, and Reload returns the error once. Call
// it before each exchange: usually it only looks at the time of the file.
func (s *Service) Reload() (changed bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	changed, err = s.file.reload()
	if err == nil {
		s.lastError = ""
		return changed, nil
	}
	if err.Error() == s.lastError {
		return false, nil
	}
	s.lastError = err.Error()
	return false, fmt.Errorf("%w; the previous keys stay in effect", err)
}

// Principals returns the principals that the keytab has keys for.
func (s *Service) Principals() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.file.keytab.Principals()
}

// NewServer returns the server's side of an exchange that begins now.
func (s *Service) NewServer(now time.Time) *Server {
	s.mu.Lock()
	defer s.mu.Unlock()
	isNew := func(id requestID) bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		return s.seen.add(id, now)
	}
	return &Server{
		service: s.service,
		names:   s.names,
		keytab:  s.file.keytab,
		isNew:   isNew,
		now:     now,
	}
}
