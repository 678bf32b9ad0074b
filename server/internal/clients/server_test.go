package clients_test

import (
	"reflect"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap/zaptest"

	"zebu/conf"
	"zebu/internal/monitor/metrics"
	"zebu/replica"
	"zebu/server"
	"zebu/server/internal/clients"
	"zebu/test/harness/zktest"
)

type wholeServer = server.Server

// testServer is a standalone server.
type testServer struct {
	*wholeServer
	metrics *metrics.Server
}

// startServer starts a server. stop stops it and returns the error of Run.
func startServer(t *testing.T, c *conf.Config) (s *testServer, stop func() error) {
	t.Helper()
	return startWith(t, server.Options{Config: c, Log: zaptest.NewLogger(t)})
}

// startWith is startServer with other options. The test fails if the server leaks a budget or slot.
func startWith(t testing.TB, opt server.Options) (s *testServer, stop func() error) {
	t.Helper()
	whole, err := server.New(opt)
	require.NoError(t, err)
	// Only this test needs the clients, so the server has no method that returns them.
	set := (*clients.Set)(reflect.ValueOf(whole).Elem().FieldByName("clients").UnsafePointer())
	t.Cleanup(func() { zktest.AssertReleased(t, set.InUseAfterStop()) })
	return &testServer{whole, set.Metrics()}, zktest.Run(t, whole.Run)
}

func (s *testServer) exists(path string) (found bool) {
	s.ReadState(func(r *replica.Replica) { found = r.Tree().Lookup(path) != nil })
	return found
}

func newClient(t testing.TB, s *testServer) *zktest.Client {
	t.Helper()
	r := zktest.Dial(t, s)
	r.Connect(zktest.LongSession)
	return r
}

// connOf returns the server's side of a connection that has a session.
func connOf(t testing.TB, s *testServer, client *zktest.Client) (found *clients.Conn) {
	t.Helper()
	s.ReadState(func(r *replica.Replica) {
		for rc := range r.Conns {
			if c := clients.ConnOf(rc); c.Remote() == client.Conn.LocalAddr().String() {
				found = c
			}
		}
	})
	require.NotNil(t, found, "the server does not know the connection")
	return found
}
