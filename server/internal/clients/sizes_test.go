package clients_test

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/conf"
	"zebu/proto"
	"zebu/test/harness/level"
	"zebu/test/harness/must"
	"zebu/test/harness/sizes"
	"zebu/test/harness/wait"
	"zebu/test/harness/zktest"
)

// Requests reach the server in pieces that end near the boundaries of frames and buffers. The sizes
// are those of shared values, TLS records, pooled buffers and the limit of an outbox.
func TestPipelineOfAnySizesSurvivesShortReads(t *testing.T) {
	s := startTLSServer(t, func(c *conf.Config) { c.Log.ForceSync = false })
	sizes.Run(t, 6*level.Rounds(20), func(t *testing.T, g *sizes.Source) {
		c, path := newClient(t, s.testServer), fmt.Sprint("/", g.Seed)
		if g.Seed%2 == 1 {
			c.Conn.Close()
			c.Conn = s.user("alice").Conn
		}
		defer c.Conn.Close()
		c.Must(1, proto.OpCreate, zktest.Create(path, proto.Persistent))
		var input []byte
		var cuts []int
		var values [][]byte // for each request; nil for a write
		add := func(op proto.OpCode, body zktest.Body, value []byte) {
			input = proto.AppendBuf(input, zktest.Request(int32(len(values)), op, body))
			values = append(values, value)
		}
		overhead := 4 + len(zktest.Request(0, proto.OpSetData, zktest.Set(path, nil)))
		for range 16 {
			value := g.Bytes(g.Near(0, 64-overhead, 4<<10, 16<<10-overhead, 32<<10,
				64<<10-overhead, 128<<10-overhead, 256<<10))
			start := len(input)
			add(proto.OpSetData, zktest.Set(path, value), nil)
			cuts = append(cuts, g.Near(start+1, start+4, len(input), start+64<<10))
			for range min(g.Near(2, 64), 1+(300<<10)/(1+len(value))) {
				add(proto.OpGetData, zktest.Read(path, false), value)
			}
		}
		replies := make(chan []byte, len(values))
		go func() {
			for range values {
				replies <- c.Recv()
			}
		}()
		received, sent := s.metrics.BytesReceivedCount, 0
		before := received.Count()
		for _, cut := range append(cuts, len(input)) {
			sent += must.Get(c.Conn.Write(input[sent:min(max(sent, cut), len(input))]))(t)
			wait.Until(t, "a read", func() bool { return received.Count()-before == int64(sent) })
		}
		for xid, want := range values {
			var hdr proto.ReplyHeader
			d := proto.NewDecoder(<-replies)
			hdr.Decode(&d)
			require.Equal(t, proto.ReplyHeader{Xid: int32(xid), Zxid: hdr.Zxid}, hdr)
			require.True(t, want == nil || bytes.Equal(want, d.Buf()), "the value of reply %d", xid)
			new(proto.Stat).Decode(&d)
			require.NoError(t, d.Err())
			require.Empty(t, d.Rest())
		}
		awaitEmptyOutboxes(t, connOf(t, s.testServer, c).Set())
	})
}
