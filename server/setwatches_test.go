package server

import (
	"testing"

	"zebu/proto"
)

// After a reconnect of many clients, a connection may wait long for its turn at setWatches. The
// server reads no pings from it meanwhile.
func TestSessionSurvivesWaitForSetWatches(t *testing.T) {
	cfg := testConfig(t)
	cfg.Log.ForceSync = false // a slow disk must not make a session expire
	s, _ := startServer(t, cfg)
	r := dialRaw(t, s)
	r.connect(1000)
	s.exclusiveMu.Lock() // the requests of other clients
	start := s.now()
	r.send(request(1, proto.OpSetWatches, &proto.SetWatches{}), request(proto.XidPing, proto.OpPing, nil))
	await(t, "the session would expire", func() bool { return s.now() > start+1500 })
	s.exclusiveMu.Unlock()
	for _, xid := range []int32{1, proto.XidPing} {
		if hdr, _ := r.reply(); hdr.Xid != xid || hdr.Err != proto.OK {
			t.Fatalf("reply to request %d: %+v", xid, hdr)
		}
	}
}
