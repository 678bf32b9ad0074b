package server

import (
	"slices"
	"testing"

	"zebu/proto"
)

// TestEventForManyClients triggers more watches than the loop flushes itself. Idle clients must get
// the event, and the others must get it before the next reply. That includes the writer.
func TestEventForManyClients(t *testing.T) {
	cfg := testConfig(t)
	cfg.Limits.MaxClientCnxns = 0
	s, _ := startServer(t, cfg)
	writer := newClient(t, s)
	writer.must(1, proto.OpCreate, createReq("/n", proto.Persistent))
	clients := make([]*raw, manyOutputs)
	for i := range clients {
		clients[i] = newClient(t, s)
	}
	for range 5 {
		for _, c := range clients {
			c.must(1, proto.OpGetData, readReq("/n", true))
		}
		writer.must(1, proto.OpGetData, readReq("/n", true))
		writer.send(request(2, proto.OpSetData, setReq("/n", nil)))
		for _, xid := range []int32{proto.XidWatcherEvent, 2} {
			if hdr, _, ok := writer.next(); !ok || hdr.Xid != xid {
				t.Fatalf("the writer got %+v, want xid %d", hdr, xid)
			}
		}
		for i, c := range slices.Backward(clients) {
			want := []int32{proto.XidWatcherEvent}
			if i%2 == 1 {
				c.send(request(2, proto.OpGetData, readReq("/n", false)))
				want = append(want, 2)
			}
			for _, xid := range want {
				if hdr, _, ok := c.next(); !ok || hdr.Xid != xid {
					t.Fatalf("client %d got %+v, want xid %d", i, hdr, xid)
				}
			}
		}
	}
}
