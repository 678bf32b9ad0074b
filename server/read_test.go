package server

import (
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/proto"
	"zebu/test/harness/zktest"
)

// TestLongListDuringChanges lists many children with a watch while another client changes them.
// Each list must agree with its stat, and the event must follow the reply.
func TestLongListDuringChanges(t *testing.T) {
	cfg := zktest.Config(t)
	cfg.Log.ForceSync = false
	s, _ := startServer(t, cfg)
	writer, reader := newClient(t, s), newClient(t, s)
	writer.Must(1, proto.OpCreate, zktest.Create("/p", proto.Persistent))
	create := zktest.Request(1, proto.OpCreate, zktest.Create("/p/n", proto.PersistentSequential))
	for range 110 {
		writer.Send(slices.Repeat([][]byte{create}, 100)...)
		for range 100 {
			writer.Reply()
		}
	}
	var done atomic.Bool
	var writing sync.WaitGroup
	writing.Go(func() {
		for i := 0; !done.Load(); i++ {
			if err := change(writer, []watched{{path: "/p", op: proto.OpGetChildren2}}, 0, i); err != nil {
				t.Error(err)
				return
			}
		}
	})
	defer writing.Wait()
	defer done.Store(true)
	for range 100 {
		reader.Send(zktest.Request(1, proto.OpExists, zktest.Read("/", false)), zktest.Request(2, proto.OpGetChildren2, zktest.Read("/p", true)))
		for _, xid := range []int32{1, 2, proto.XidWatcherEvent} {
			hdr, body, ok := reader.Next()
			if !ok || hdr.Xid != xid || hdr.Err != proto.OK {
				t.Fatalf("got %+v, want xid %d", hdr, xid)
			}
			if xid != 2 {
				continue
			}
			var list proto.GetChildren2Response
			d := proto.NewDecoder(body)
			list.Decode(&d)
			if d.Err() != nil || len(list.Children) != int(list.Stat.NumChildren) || list.Stat.Pzxid > hdr.Zxid {
				t.Fatalf("%d children with %+v at %v: %v, "+
					"want NumChildren of them, and no later pzxid",
					len(list.Children), list.Stat, hdr.Zxid, d.Err())
			}
		}
	}
	writeOnly := []proto.ACL{{Perms: proto.PermAll &^ proto.PermRead, ID: proto.ID{Scheme: "world", ID: "anyone"}}}
	reader.Must(3, proto.OpSetACL, &proto.SetACLRequest{Path: "/p", ACL: writeOnly, Version: -1})
	code, _ := reader.Call(4, proto.OpGetChildren, zktest.Read("/p", false))
	assert.Equal(t, proto.ErrNoAuth, code, "without the permission to read")
}
