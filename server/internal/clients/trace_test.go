package clients

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/conf"
	"zebu/proto"
	"zebu/replica"
	"zebu/server/internal/env"
)

// TestTraceOfEndlessPipeline checks that the paths stay right, and the memory small, while there
// are always requests in flight.
func TestTraceOfEndlessPipeline(t *testing.T) {
	const inFlight = 100
	c := &conn{set: &Set{}}
	c.env, c.rc.Handle = env.New(conf.Default(), nil), c
	for xid := range int32(5000) {
		body := proto.AppendStr(nil, fmt.Sprint("/", xid))
		Taken(&c.rc, &replica.Request{Xid: xid, Op: proto.OpDelete, Body: body}, 0)
		if xid < inFlight {
			continue
		}
		if got, want := c.trace.pathAt(c.trace.first), fmt.Sprint("/", xid-inFlight); got != want {
			t.Fatalf("path %s, want %s", got, want)
		}
		c.traceReply(&replica.Output{Xid: xid - inFlight, Op: proto.OpDelete}, 0)
	}
	assert.LessOrEqual(t, len(c.trace.taken), 3*inFlight, "requests are kept")
}
