package server

import (
	"errors"
	"net"
	"runtime"
	"strings"
	"testing"

	"go.uber.org/zap/zaptest"

	"zebu/conf"
	"zebu/internal/dev/freeport"
	"zebu/proto"
)

// TestTakenClientPort checks that the error names the setting that determines the port.
func TestTakenClientPort(t *testing.T) {
	for want, config := range map[string]func(*testing.T) *conf.Config{"clientPort": testConfig, "server.1": func(t *testing.T) *conf.Config {
		c := memberConfig(t)
		c.Quorum.Config.Members[0].Client = proto.HostPort{Host: "127.0.0.1", Port: 1}
		return c
	}} {
		taken, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		cfg := config(t)
		cfg.Client.Addr = conf.Address("127.0.0.1", taken.Addr().(*net.TCPAddr).Port)
		s, err := New(Options{Config: cfg, Log: zaptest.NewLogger(t)})
		if err == nil {
			s.Close()
			t.Fatal("the port is taken, and the server starts")
		}
		if text := err.Error(); !errors.As(err, new(*PortError)) || !strings.Contains(text, taken.Addr().String()) ||
			!strings.Contains(text, "another program uses this port") || !strings.Contains(text, "another port with "+want) {
			t.Error(err)
		}
		taken.Close()
	}
}

// fixedPortConfig returns a configuration with a client port that stays free while it is closed.
func fixedPortConfig(t *testing.T) *conf.Config {
	t.Helper()
	port, err := freeport.Next()
	if err != nil {
		t.Fatal(err)
	}
	cfg := testConfig(t)
	cfg.Client.Addr = conf.Address("127.0.0.1", port)
	return cfg
}

// TestMove changes the client port, as a reconfiguration does. If the new address cannot be used,
// the server must keep the old one.
func TestMove(t *testing.T) {
	s, _ := startServer(t, fixedPortConfig(t))
	before := s.Addr().String()
	c := newClient(t, s)
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	at := func(a net.Addr, host string) proto.HostPort {
		return proto.HostPort{Host: host, Port: a.(*net.TCPAddr).Port}
	}

	s.moveAndWait(at(taken.Addr(), "127.0.0.1"))
	if s.Addr().String() != before {
		t.Errorf("the port is taken, and the server listens at %v, not %s", s.Addr(), before)
	}
	newClient(t, s).must(1, proto.OpCreate, createReq("/a", 0))

	// The port stays the same, so the server closes its listener first and must open it again.
	samePort, err := net.Listen("tcp", at(s.Addr(), "127.0.0.3").String())
	if err != nil {
		t.Fatal(err)
	}
	defer samePort.Close()
	s.moveAndWait(at(s.Addr(), "127.0.0.3"))
	if s.Addr().String() != before {
		t.Errorf("the address is taken, and the server listens at %v, not %s", s.Addr(), before)
	}
	newClient(t, s).must(1, proto.OpCreate, createReq("/b", 0))

	s.moveAndWait(at(s.Addr(), "127.0.0.2"))
	if host := s.Addr().(*net.TCPAddr).IP.String(); host != "127.0.0.2" {
		t.Errorf("the server has not moved: %v", s.Addr())
	}
	newClient(t, s).must(1, proto.OpCreate, createReq("/c", 0))
	c.must(1, proto.OpCreate, createReq("/d", 0)) // existing connections stay open
}

// TestClosePlainPort closes the client port and opens it again, as reconfigurations can do.
func TestClosePlainPort(t *testing.T) {
	s, _ := startServer(t, fixedPortConfig(t))
	c := newClient(t, s)
	addr := s.Addr().(*net.TCPAddr)
	s.closePlainPort()
	await(t, "the port is closed", func() bool {
		nc, err := net.Dial("tcp", addr.String())
		if err == nil {
			nc.Close()
		}
		return err != nil
	})
	c.must(1, proto.OpCreate, createReq("/a", 0)) // existing connections stay open
	s.moveAndWait(proto.HostPort{Host: "127.0.0.1", Port: addr.Port})
	newClient(t, s).must(1, proto.OpCreate, createReq("/b", 0))
}

// moveAndWait changes the client port and waits until that is done.
func (s *Server) moveAndWait(addr proto.HostPort) {
	s.plain.moveMu.Lock() // moveTo must not wait for this lock
	s.moveTo(addr)
	s.Addr()
	s.plain.moveMu.Unlock()
	for s.plain.wanted.Load() != nil {
		runtime.Gosched()
	}
}
