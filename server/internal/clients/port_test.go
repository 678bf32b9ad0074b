package clients_test

import (
	"net"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"zebu/conf"
	"zebu/proto"
	"zebu/quorum"
	"zebu/server"
	"zebu/test/harness/freeport"
	"zebu/test/harness/need"
	"zebu/test/harness/wait"
	"zebu/test/harness/zktest"
)

// fixedPortConfig returns a configuration with a client port that stays free while it is closed.
func fixedPortConfig(t *testing.T) *conf.Config {
	t.Helper()
	port, err := freeport.Next()
	require.NoError(t, err)
	cfg := zktest.Config(t)
	cfg.Client.Addr = conf.Address("127.0.0.1", port)
	return cfg
}

// TestMove changes the client port, as a reconfiguration does. If the new address cannot be used,
// the server must keep the old one.
func TestMove(t *testing.T) {
	core, logs := observer.New(zap.ErrorLevel)
	s, _ := startWith(t, server.Options{Config: fixedPortConfig(t), Log: zap.New(core)})
	before := s.Addr().String()
	c := newClient(t, s)
	set := connOf(t, s, c).Set()
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer taken.Close()
	at := func(a net.Addr, host string) proto.HostPort {
		return proto.HostPort{Host: host, Port: a.(*net.TCPAddr).Port}
	}

	set.MoveAndWait(at(taken.Addr(), "127.0.0.1"))
	if s.Addr().String() != before {
		t.Errorf("the port is taken, and the server listens at %v, not %s", s.Addr(), before)
	}
	newClient(t, s).Must(1, proto.OpCreate, zktest.Create("/a", 0))

	// The port stays the same, so the server closes its listener first and must open it again.
	need.Loopbacks(t)
	samePort, err := net.Listen("tcp", at(s.Addr(), "127.0.0.3").String())
	require.NoError(t, err)
	defer samePort.Close()
	set.MoveAndWait(at(s.Addr(), "127.0.0.3"))
	if s.Addr().String() != before {
		t.Errorf("the address is taken, and the server listens at %v, not %s", s.Addr(), before)
	}
	newClient(t, s).Must(1, proto.OpCreate, zktest.Create("/b", 0))
	if got := logs.FilterMessageSnippet("cannot open the client port").Len(); got != 2 {
		t.Errorf("got %d errors in the log, want one for each failure: %v", got, logs.All())
	}

	set.MoveAndWait(at(s.Addr(), "127.0.0.2"))
	if host := s.Addr().(*net.TCPAddr).IP.String(); host != "127.0.0.2" {
		t.Errorf("the server has not moved: %v", s.Addr())
	}
	newClient(t, s).Must(1, proto.OpCreate, zktest.Create("/c", 0))
	c.Must(1, proto.OpCreate, zktest.Create("/d", 0)) // existing connections stay open
}

// TestClosePlainPort closes the client port and opens it again, as reconfigurations can do.
func TestClosePlainPort(t *testing.T) {
	s, _ := startServer(t, fixedPortConfig(t))
	c := newClient(t, s)
	set := connOf(t, s, c).Set()
	addr := s.Addr().(*net.TCPAddr)
	set.MovePorts(
		&quorum.Member{Client: proto.HostPort{Port: addr.Port}, SecureClient: proto.HostPort{Port: 1}},
		&quorum.Member{SecureClient: proto.HostPort{Port: 1}})
	wait.Until(t, "the port is closed", func() bool {
		nc, err := net.Dial("tcp", addr.String())
		if err == nil {
			nc.Close()
		}
		return err != nil
	})
	c.Must(1, proto.OpCreate, zktest.Create("/a", 0)) // existing connections stay open
	set.MoveAndWait(proto.HostPort{Host: "127.0.0.1", Port: addr.Port})
	newClient(t, s).Must(1, proto.OpCreate, zktest.Create("/b", 0))
}

func TestMoveToAnotherPortClosesTheOldOne(t *testing.T) {
	s, _ := startServer(t, fixedPortConfig(t))
	before, to := s.Addr().String(), fixedPortConfig(t).Client.Addr
	set := connOf(t, s, newClient(t, s)).Set()
	set.MoveAndWait(proto.HostPort{Host: to.Host, Port: to.Port})
	if got := s.Addr().String(); got != to.String() {
		t.Errorf("got the address %s, want %v", got, to)
	}
	newClient(t, s).Must(1, proto.OpCreate, zktest.Create("/a", 0))
	ln, err := net.Listen("tcp", before)
	if err != nil {
		t.Fatalf("got %v, want the old port to be free", err)
	}
	ln.Close()
}
