package clients_test

import (
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/server/internal/clients"
	"zebu/test/harness/wait"
	"zebu/test/harness/zktest"
)

func TestEventWaitsBehindALargeReply(t *testing.T) {
	cfg := zktest.Config(t)
	cfg.Log.ForceSync = false
	s, _ := startServer(t, cfg)
	w, a := newClient(t, s), newClient(t, s)
	const nameSize = 512 << 10
	for i := range clients.EventHighWater/nameSize + 1 {
		a.Must(1, proto.OpCreate, zktest.Create(fmt.Sprint("/", i, strings.Repeat("n", nameSize)), 0))
	}
	require.NoError(t, w.Conn.(*net.TCPConn).SetReadBuffer(256<<10))
	c := connOf(t, s, w)
	w.Send(zktest.Request(1, proto.OpGetChildren, zktest.Read("/", true)))
	wait.Until(t, "the reply is unsent", func() bool { return c.UnsentBytes() > clients.EventHighWater })
	a.Must(1, proto.OpCreate, zktest.Create("/new", 0))

	_, list := w.Reply()
	assert.Greater(t, len(list), clients.EventHighWater)
	event, _, _ := w.Next()
	assert.EqualValues(t, proto.XidWatcherEvent, event.Xid)
}

func TestEventsThatWereReadDoNotCount(t *testing.T) {
	cfg := zktest.Config(t)
	cfg.Log.ForceSync = false
	s, _ := startServer(t, cfg)
	w, a := newClient(t, s), newClient(t, s)
	path := "/" + strings.Repeat("n", 512<<10)
	a.Must(1, proto.OpCreate, zktest.Create(path, 0))
	w.Must(1, proto.OpAddWatch, &proto.AddWatchRequest{Path: "/", Mode: proto.AddWatchRecursive})
	for range 2 * clients.EventHighWater / len(path) {
		a.Must(1, proto.OpSetData, zktest.Set(path, nil))
		event, _, _ := w.Next()
		require.EqualValues(t, proto.XidWatcherEvent, event.Xid)
	}
}
