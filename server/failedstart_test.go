package server

import (
	"net"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap/zaptest"

	"zebu/conf"
	"zebu/proto"
	"zebu/test/harness/zktest"
)

func TestFailedStartClosesKeySpace(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer taken.Close()
	c := zktest.Config(t)
	c.Etcd.Addr = conf.Address("127.0.0.1", 0)
	c.Client.Addr = conf.Address("127.0.0.1", taken.Addr().(*net.TCPAddr).Port)
	_, err = New(Options{Config: c, Log: zaptest.NewLogger(t)})
	require.Error(t, err, "the server starts on a port that is in use")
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
		require.NoError(t, err)
		cfg := config(t)
		cfg.Client.Addr = conf.Address("127.0.0.1", taken.Addr().(*net.TCPAddr).Port)
		s, err := New(Options{Config: cfg, Log: zaptest.NewLogger(t)})
		if err == nil {
			s.Close()
			t.Fatal("the port is taken, and the server starts")
		}
		text := err.Error()
		require.ErrorAs(t, err, new(*PortError))
		assert.Contains(t, text, taken.Addr().String())
		assert.Contains(t, text, "another program uses this port")
		assert.Contains(t, text, "another port with "+want)
		taken.Close()
	}
}
