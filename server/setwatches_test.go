package server

import (
	"testing"

	"zebu/proto"
	"zebu/test/harness/wait"
	"zebu/test/harness/zktest"
)

// After a reconnect of many clients, a connection may wait long for its turn at setWatches. The
// server reads no pings from it meanwhile.
func TestSessionSurvivesWaitForSetWatches(t *testing.T) {
	t.Parallel()
	cfg := zktest.Config(t)
	cfg.Log.ForceSync = false // a slow disk must not make a session expire
	s, _ := startServer(t, cfg)
	r := zktest.Dial(t, s)
	r.Connect(1000)
	s.state.RLock() // as the requests of other clients would, it makes the reader wait
	start := s.env.Now()
	r.Send(zktest.Request(1, proto.OpSetWatches, &proto.SetWatches{}), zktest.Request(proto.XidPing, proto.OpPing, nil))
	wait.Until(t, "the session would expire", func() bool { return s.env.Now() > start+1500 })
	s.state.RUnlock()
	for _, xid := range []int32{1, proto.XidPing} {
		if hdr, _ := r.Reply(); hdr.Xid != xid || hdr.Err != proto.OK {
			t.Fatalf("reply to request %d: %+v, want that xid and OK", xid, hdr)
		}
	}
	r.Must(2, proto.OpCreate, zktest.Create("/e", proto.Ephemeral))
}
