package server

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/session"
	"zebu/test/harness/memnet"
	"zebu/test/harness/wait"
	"zebu/test/harness/zktest"
)

func (s *Server) sessionCount() int {
	s.state.RLock()
	defer s.state.RUnlock()
	return s.loop.replica.Sessions().Len()
}

func (s *Server) exists(path string) bool {
	s.state.RLock()
	defer s.state.RUnlock()
	return s.loop.replica.Tree().Lookup(path) != nil
}

func TestResumingASession(t *testing.T) {
	s, _ := startServer(t, zktest.Config(t))
	first := zktest.Dial(t, s)
	resp := first.Connect(10_000)
	derived := session.Password(resp.SessionID)
	require.EqualValues(t, 10_000, resp.Timeout)
	require.False(t, resp.ReadOnly)
	first.Must(1, proto.OpCreate, zktest.Create("/e", proto.Ephemeral))
	first.Must(2, proto.OpExists, zktest.Read("/e", true))

	none := make([]byte, 16)
	for name, try := range map[string]struct {
		id     proto.SessionID
		passwd []byte
	}{
		"wrong password": {resp.SessionID, none},
		"derived one":    {resp.SessionID, derived[:]},
		"short password": {resp.SessionID, resp.Passwd[:15]},
		"no password":    {resp.SessionID, nil},
		"unknown id":     {resp.SessionID + 1, resp.Passwd},
		"negative id":    {-1, none},
	} {
		r := zktest.Dial(t, s)
		got, ok := r.Resume(try.id, try.passwd, 0)
		assert.True(t, ok, name)
		assert.Zero(t, got.Timeout, name)
		assert.Zero(t, got.SessionID, name)
		assert.Equal(t, none, got.Passwd, name)
		assert.True(t, got.HasReadOnly, name)
		r.Closed()
	}
	if _, ok := zktest.Dial(t, s).Resume(resp.SessionID, resp.Passwd, 1<<40); ok {
		t.Error("a client with a newer zxid was answered")
	}
	// the attempts have not affected this connection
	first.Must(3, proto.OpGetData, zktest.Read("/e", false))

	second := zktest.Dial(t, s)
	got, ok := second.Resume(resp.SessionID, resp.Passwd, 2)
	require.True(t, ok)
	require.Equal(t, resp.SessionID, got.SessionID)
	require.EqualValues(t, 10_000, got.Timeout)
	require.Equal(t, resp.Passwd, got.Passwd)
	first.Closed()
	second.Must(1, proto.OpSetData, zktest.Set("/e", nil))
	assert.Empty(t, second.Events, "the old connection's watch fired")
	second.Must(2, proto.OpCloseSession, nil)
	second.Closed()
	if s.exists("/e") || s.sessionCount() != 0 {
		t.Error("the closed session or its ephemeral node remains")
	}
	r := zktest.Dial(t, s)
	got, ok = r.Resume(resp.SessionID, resp.Passwd, 0)
	assert.True(t, ok, "a closed session was resumed")
	assert.Zero(t, got.SessionID, "a closed session was resumed")
}

func TestHandshakeVersions(t *testing.T) {
	s, _ := startServer(t, zktest.Config(t))
	full := (&proto.ConnectRequest{Timeout: 5000, HasReadOnly: true, ReadOnly: true, Passwd: make([]byte, 16)}).Append(nil)
	for name, tt := range map[string]struct {
		frame []byte
		want  int // size of the reply
	}{
		"with readOnly":    {full, 37},
		"without readOnly": {full[:len(full)-1], 36},
		"empty password":   {(&proto.ConnectRequest{Timeout: 5000}).Append(nil), 36},
	} {
		r := zktest.Dial(t, s)
		r.Send(tt.frame)
		if b := r.Recv(); len(b) != tt.want {
			t.Errorf("%s: answer of %d bytes, want %d", name, len(b), tt.want)
		}
		r.Must(proto.XidPing, proto.OpPing, nil)
	}
	for cut := 1; cut < len(full)-1; cut++ {
		r := zktest.Dial(t, s)
		r.Send(full[:cut])
		if b := r.Recv(); b != nil {
			t.Errorf("%d bytes of a handshake: answer % x", cut, b)
		}
	}
}

func TestTimeoutsAreClamped(t *testing.T) {
	cfg := zktest.Config(t)
	cfg.Session.MaxTimeout = 40_000
	s, _ := startServer(t, cfg)
	for ask, want := range map[int32]int32{-1: 400, 0: 400, 400: 400, 401: 401, 40_000: 40_000, 40_001: 40_000, 1<<31 - 1: 40_000} {
		assert.Equal(t, want, zktest.Dial(t, s).Connect(ask).Timeout, "asked for %d ms", ask)
	}
}

// TestRequestsSentWithHandshake sends requests together with the ConnectRequest. They must
// wait until the session is open.
func TestRequestsSentWithHandshake(t *testing.T) {
	s, _ := startServer(t, zktest.Config(t))
	r := zktest.Dial(t, s)
	r.Send((&proto.ConnectRequest{Timeout: 5000}).Append(nil), zktest.Request(1, proto.OpCreate, zktest.Create("/a", proto.Ephemeral)),
		zktest.Request(2, proto.OpGetData, zktest.Read("/a", false)))
	b := r.Recv()
	require.Len(t, b, 36)
	for xid := int32(1); xid <= 2; xid++ {
		hdr, _ := r.Reply()
		require.Equal(t, xid, hdr.Xid)
		require.Equal(t, proto.OK, hdr.Err)
	}
}

func TestSessionsSurviveARestart(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		cfg := standaloneConfig(t)
		s, stop := startServer(t, cfg)
		kept, left := zktest.Dial(t, s), zktest.Dial(t, s)
		keptResp := kept.Connect(10_000)
		left.Connect(shortSession)
		kept.Must(1, proto.OpCreate, zktest.Create("/kept", proto.Ephemeral))
		left.Must(1, proto.OpCreate, zktest.Create("/left", proto.Ephemeral))
		require.NoError(t, stop())

		s, _ = startServer(t, cfg)
		if !s.exists("/kept") || !s.exists("/left") || s.sessionCount() != 2 {
			t.Fatal("sessions or ephemerals lost")
		}
		again := zktest.Dial(t, s)
		resp, ok := again.Resume(keptResp.SessionID, keptResp.Passwd, 4)
		require.True(t, ok)
		require.Equal(t, keptResp.SessionID, resp.SessionID)
		again.Must(1, proto.OpExists, zktest.Read("/left", true))
		hdr, _, _ := again.Next() // the other session expires
		require.Equal(t, proto.XidWatcherEvent, hdr.Xid)
		if !s.exists("/kept") || s.exists("/left") || s.sessionCount() != 1 {
			t.Error("the wrong session expired")
		}
		again.Must(2, proto.OpSetData, zktest.Set("/kept", nil))
	})
}

func TestExpiryRemovesEphemeralsOfManySessionsAtOnce(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		cfg := standaloneConfig(t)
		cfg.Limits.MaxClientCnxns = 0
		s, _ := startServer(t, cfg)
		const n = 100
		watcher := newClient(t, s)
		watcher.Must(1, proto.OpCreate, zktest.Create("/group", 0))
		watcher.Must(2, proto.OpAddWatch, &proto.AddWatchRequest{
			Path: "/group",
			Mode: proto.AddWatchRecursive,
		})
		for i := range n {
			r := zktest.Dial(t, s)
			r.Connect(shortSession)
			r.Must(1, proto.OpCreate, zktest.Create(fmt.Sprintf("/group/m%d", i), proto.Ephemeral))
			if i%2 == 0 {
				r.Conn.Close() // half of the clients disconnect, the others send nothing
			}
		}
		created, deleted := 0, 0
		for deleted < n {
			hdr, body, ok := watcher.Next()
			require.True(t, ok, "the watcher was disconnected")
			d := proto.NewDecoder(body)
			var ev proto.WatcherEvent
			ev.Decode(&d)
			switch {
			case hdr.Xid != proto.XidWatcherEvent:
				t.Fatalf("got %+v, want the header of a watch event", hdr)
			case ev.Type == proto.EventNodeCreated:
				created++
			case ev.Type == proto.EventNodeDeleted:
				deleted++
			}
		}
		assert.Equal(t, n, created)
		assert.Equal(t, 1, s.sessionCount())
		wait.Until(t, "connections of expired sessions are closed", func() bool {
			return s.Server().Connections == 1
		})
	})
}

// TestLostConnectionSetsNoWatches checks requests on a connection whose session has moved to
// another connection or has ended. They must not set watches, even if the client still sends them.
func TestLostConnectionSetsNoWatches(t *testing.T) {
	s, _ := startServer(t, zktest.Config(t))
	w := newClient(t, s)
	w.Must(1, proto.OpCreate, zktest.Create("/n", 0))
	for range 20 {
		old := zktest.Dial(t, s)
		resp := old.Connect(10_000)
		done := make(chan struct{})
		go func() {
			defer close(done)
			req := zktest.Request(1, proto.OpGetData, zktest.Read("/n", true))
			b := append(proto.AppendInt32(nil, int32(len(req))), req...)
			for range 2000 {
				if _, err := old.Conn.Write(b); err != nil {
					return
				}
			}
		}()
		next := zktest.Dial(t, s)
		got, ok := next.Resume(resp.SessionID, resp.Passwd, 0)
		require.True(t, ok, "not resumed")
		require.NotZero(t, got.SessionID, "not resumed")
		w.Must(2, proto.OpSetData, zktest.Set("/n", nil))
		next.Must(1, proto.OpCloseSession, nil)
		next.Closed()
		require.Empty(t, next.Events, "events for watches that it never set")
		old.Conn.Close()
		<-done
	}
	wait.Until(t, "all watches are gone", func() bool { return s.WatchSummary().Watches == 0 })
	w.Must(3, proto.OpSetData, zktest.Set("/n", nil))
}

func TestAPingKeepsASessionAlive(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		s, _ := startServer(t, standaloneConfig(t))
		r := zktest.Dial(t, s)
		r.Connect(10_000)
		expiry := func() time.Time {
			all := s.Sessions()
			require.Len(t, all, 1)
			return all[0].Expiry
		}
		before := expiry()
		wait.Until(t, "the ping moves the session's expiry", func() bool {
			r.Must(proto.XidPing, proto.OpPing, nil)
			return expiry().After(before)
		})
	})
}
