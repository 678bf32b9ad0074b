package server

import (
	"errors"
	"net"
	"strings"
	"testing"

	"go.uber.org/zap/zaptest"

	"zebu/conf"
	"zebu/proto"
	"zebu/server/internal/zktest"
)

func TestFailedStartClosesKeySpace(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	c := zktest.Config(t)
	c.Etcd.Addr = conf.Address("127.0.0.1", 0)
	c.Client.Addr = conf.Address("127.0.0.1", taken.Addr().(*net.TCPAddr).Port)
	if _, err := New(Options{Config: c, Log: zaptest.NewLogger(t)}); err == nil {
		t.Fatal("the server starts on a port that is in use")
	}
	c.Client.Addr = conf.Address("127.0.0.1", 0)
	startServer(t, c)
}

// TestTakenClientPort checks that the error names the setting that determines the port.
func TestTakenClientPort(t *testing.T) {
	for want, config := range map[string]func(*testing.T) *conf.Config{
		"clientPort": zktest.Config,
		"server.1": func(t *testing.T) *conf.Config {
			c := memberConfig(t)
			c.Quorum.Config.Members[0].Client = proto.HostPort{Host: "127.0.0.1", Port: 1}
			return c
		},
	} {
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
