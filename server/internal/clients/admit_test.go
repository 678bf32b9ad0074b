package clients

import (
	"testing"

	"zebu/proto"
	"zebu/replica"
	"zebu/server/admission"
)

// An overloaded server must still take pings and the end of a session. A client must not get
// further work done for free under these names.
func TestCostOfRequests(t *testing.T) {
	var b batch
	for _, test := range []struct {
		op   proto.OpCode
		size int
		want int64
	}{
		{proto.OpPing, 0, 0},
		{proto.OpPing, 5, admission.RequestCost + 5},
		{proto.OpSetData, 0, admission.RequestCost},
		{proto.OpSetData, 100, admission.RequestCost + 100},
		{proto.OpCloseSession, 0, 0},
		{proto.OpCloseSession, 0, admission.RequestCost},
	} {
		req := replica.Request{Op: test.op, Body: make([]byte, test.size)}
		if got := b.costOf(&req); got != test.want {
			t.Errorf("%v of %d bytes costs %d, want %d", test.op, test.size, got, test.want)
		}
	}
}

func TestPausesFollowEachOther(t *testing.T) {
	const length, limit = 40, 100
	var p pauses
	for _, step := range []struct{ now, want proto.Millis }{
		{1000, 40},
		{1000, 80},
		{1000, limit},
		{1090, 50},
		{5000, 40},
	} {
		if got := p.add(step.now, length, limit); got != step.want {
			t.Errorf("the pause at %d lasts %d ms, want %d", step.now, got, step.want)
		}
	}
}
