package zebutest

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/zap"

	"zebu/server"
	"zebu/server/daemon"
	"zebu/transport/peerport"
)

// Server is a standalone server, or the server of a [Member].
type Server struct {
	group *group
	id    int
	name  string // for messages
	dir   string // has zoo.cfg and the data
	log   *zap.Logger

	clientAddr, etcdAddr string
	peerPort             *peerport.Port // nil on a standalone server

	changing sync.Mutex          // held while the server starts or stops
	current  atomic.Pointer[run] // nil while the server is stopped
}

// run is the time from a start of a server to its stop.
type run struct {
	server *server.Server
	cancel context.CancelFunc
	done   chan struct{}
}

// Start starts a standalone server, and returns when it serves both APIs.
//
// Each setting is a line of zoo.cfg, such as "tickTime=50", or a Java system property, such as
// "-Djute.maxbuffer=4194304". An invalid or unknown setting fails the test. So does one for the
// addresses or directories, which this package chooses.
func Start(t testing.TB, settings ...string) *Server {
	t.Helper()
	g := newGroup(t)
	g.check("Start", g.start(1, settings))
	return g.servers[0]
}

// ConnectString returns the address for ZooKeeper's clients, such as "127.0.0.1:41231".
func (s *Server) ConnectString() string { return s.clientAddr }

// EtcdEndpoints returns the endpoints for etcd's clients. There is one, such as "127.0.0.1:41232".
func (s *Server) EtcdEndpoints() []string { return []string{s.etcdAddr} }

// Stop stops the server, which must be running. Its ports then refuse connections.
func (s *Server) Stop() {
	s.group.t.Helper()
	s.changing.Lock()
	defer s.changing.Unlock()
	if s.current.Load() == nil {
		s.group.check("Stop", fmt.Errorf("%s is not running", s.name))
	}
	s.group.check("Stop", s.stop())
}

// Restart starts the server again, with the same ports, data and sessions. If the server is
// running, Restart stops it first. It returns when the server serves clients. If a member cannot
// serve them, because it is cut off or there is no quorum, Restart does not wait for that.
func (s *Server) Restart() {
	s.group.t.Helper()
	s.group.check("Restart", s.restart())
	s.group.check("Restart", s.group.settle())
}

// ExpireSession ends a ZooKeeper session as if its timeout had passed. When it returns, the
// session's ephemeral nodes are gone. The client loses its connection, and learns that the session
// has expired when it connects again. The session must exist. On a member, ExpireSession is the
// same as [Ensemble.ExpireSession].
func (s *Server) ExpireSession(id int64) {
	s.group.t.Helper()
	s.group.check("ExpireSession", s.group.expire(id))
}

func (s *Server) restart() error {
	s.changing.Lock()
	defer s.changing.Unlock()
	if s.group.ended.Load() {
		return errors.New("the test that started the server has ended")
	}
	if err := s.stop(); err != nil {
		return err
	}
	if err := s.start(); err != nil {
		return fmt.Errorf("%s: %w", s.name, err)
	}
	return nil
}

// start opens the ports and runs the server in the background. The caller holds s.changing.
func (s *Server) start() error {
	cfg, err := s.loadConfig()
	if err != nil {
		return err
	}
	d, err := daemon.Open(daemon.Options{Config: cfg, Log: s.log, PeerPort: s.peerPort})
	if err != nil {
		return err
	}
	// The context of the test ends too early: its other cleanups may still use the server.
	ctx, cancel := context.WithCancel(context.Background())
	r := &run{server: d.Server(), cancel: cancel, done: make(chan struct{})}
	s.current.Store(r)
	go func() {
		defer close(r.done)
		if err := d.Run(ctx); err != nil {
			s.group.log.fail(fmt.Errorf("%s has failed: %w", s.name, err))
		}
	}()
	return nil
}

// stop does nothing if the server is stopped. The caller holds s.changing.
func (s *Server) stop() error {
	r := s.current.Swap(nil)
	if r == nil {
		return nil
	}
	r.cancel()
	select {
	case <-r.done:
		return nil
	case <-time.After(waitLimit):
		return fmt.Errorf("%s has not stopped after %v", s.name, waitLimit)
	}
}

// running returns nil if the server is stopped or has failed.
func (s *Server) running() *server.Server {
	r := s.current.Load()
	if r == nil {
		return nil
	}
	select {
	case <-r.done:
		return nil
	default:
		return r.server
	}
}
