package replica

import (
	"testing"

	"zebu/proto"
)

func TestReadDoesNotAllocate(t *testing.T) {
	f := newFixture(t)
	c := f.connect("reader")
	get := proto.PathWatchRequest{Path: "/zookeeper"}
	req := Request{Xid: 1, Op: proto.OpGetData, Body: get.Append(nil)}
	reply := make([]byte, 0, 1<<10)
	allocs := testing.AllocsPerRun(100, func() {
		if _, effect := f.r.Read(c, &req, reply); effect.Err != proto.OK {
			t.Fatalf("got %v, want OK", effect.Err)
		}
	})
	if allocs != 0 {
		t.Errorf("a read allocates %v times, want none", allocs)
	}
}
