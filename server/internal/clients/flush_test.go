package clients_test

import (
	"slices"
	"testing"

	"zebu/proto"
	"zebu/server/internal/clients"
	"zebu/test/harness/level"
	"zebu/test/harness/need"
	"zebu/test/harness/zktest"
)

// TestEventForManyClients triggers more watches than the loop flushes itself. Idle clients must get
// the event, and the others must get it before the next reply. That includes the writer.
func TestEventForManyClients(t *testing.T) {
	need.OpenFiles(t, 2*clients.ManyOutputs)
	cfg := zktest.Config(t)
	cfg.Limits.MaxClientCnxns = 0
	s, _ := startServer(t, cfg)
	writer := newClient(t, s)
	writer.Must(1, proto.OpCreate, zktest.Create("/n", proto.Persistent))
	watchers := make([]*zktest.Client, clients.ManyOutputs)
	for i := range watchers {
		watchers[i] = newClient(t, s)
	}
	rounds := 5
	if level.Short() {
		rounds = 2
	}
	for range rounds {
		for _, c := range watchers {
			c.Must(1, proto.OpGetData, zktest.Read("/n", true))
		}
		writer.Must(1, proto.OpGetData, zktest.Read("/n", true))
		writer.Send(zktest.Request(2, proto.OpSetData, zktest.Set("/n", nil)))
		for _, xid := range []int32{proto.XidWatcherEvent, 2} {
			if hdr, _, ok := writer.Next(); !ok || hdr.Xid != xid {
				t.Fatalf("the writer got %+v, want xid %d", hdr, xid)
			}
		}
		for i, c := range slices.Backward(watchers) {
			want := []int32{proto.XidWatcherEvent}
			if i%2 == 1 {
				c.Send(zktest.Request(2, proto.OpGetData, zktest.Read("/n", false)))
				want = append(want, 2)
			}
			for _, xid := range want {
				if hdr, _, ok := c.Next(); !ok || hdr.Xid != xid {
					t.Fatalf("client %d got %+v, want xid %d", i, hdr, xid)
				}
			}
		}
	}
}
