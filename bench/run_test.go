package main

import (
	"context"
	"encoding/binary"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
)

// startEcho runs an echo server until the end of the test.
func startEcho(t *testing.T) string {
	t.Helper()
	s, err := newEchoServer("127.0.0.1:0", dataSize)
	require.NoError(t, err)
	served := make(chan error, 1)
	go func() { served <- s.serve() }()
	t.Cleanup(func() {
		s.listener.Close()
		assert.NoError(t, <-served)
	})
	return s.listener.Addr().String()
}

func TestRunCountsEveryRequestOfABoundedRun(t *testing.T) {
	tree, err := openTree(t.Context(), []string{startEcho(t)}, 3, dataSize, 1)
	require.NoError(t, err)
	defer tree.close()
	fill, err := tree.fill(t.Context(), 2500)
	require.NoError(t, err)
	require.EqualValues(t, 2503, fill.Ops, "creates of 2500 nodes and three directories")
	for _, mix := range []string{"get", "get=1,set=1,exists=1,children=1", "create", "delete"} {
		res, err := tree.mixed(t.Context(), mustMix(mix), Run{Depth: 16, Ops: 2000})
		require.NoError(t, err, mix)
		require.Zero(t, res.Errors, "%s: errors", mix)
		assert.EqualValues(t, res.Ops, res.Latency.Count(), "%s: latencies", mix)
		if mix == "delete" { // the created nodes without their directories
			assert.GreaterOrEqual(t, res.Ops, int64(1990), "deletes")
			assert.Less(t, res.Ops, int64(2000), "deletes")
		} else {
			assert.EqualValues(t, 2000, res.Ops, "%s: operations", mix)
		}
	}
	for _, c := range tree.conns {
		assert.Empty(t, c.ownership.created, "nodes that were not deleted")
		assert.Equal(t, c.xid, c.lastReply, "the last reply")
	}
}

func TestRunEndsWithItsContextAndItsDuration(t *testing.T) {
	tree, err := openTree(t.Context(), []string{startEcho(t)}, 2, dataSize, 1)
	require.NoError(t, err)
	defer tree.close()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	res, err := tree.mixed(ctx, only(opGet), Run{Depth: 4})
	assert.NoError(t, err, "cancelled run: %v", res)
	res, err = tree.mixed(t.Context(), only(opGet), Run{Depth: 4, Duration: 20 * time.Millisecond})
	require.NoError(t, err)
	assert.Positive(t, res.Ops, "operations in 20 ms")
}

func TestPacedRunKeepsItsRate(t *testing.T) {
	tree, err := openTree(t.Context(), []string{startEcho(t)}, 2, dataSize, 1)
	require.NoError(t, err)
	defer tree.close()
	res, err := tree.mixed(t.Context(), only(opGet), Run{Rate: 1000, Ops: 100})
	require.NoError(t, err)
	require.EqualValues(t, 100, res.Ops)
	assert.GreaterOrEqual(t, res.Elapsed, 95*time.Millisecond, "100 requests at 1000/s")
}

func TestStallCountsForEachDelayedRequest(t *testing.T) {
	const stall = 50 * time.Millisecond
	w := &worker{begin: time.Now().Add(time.Millisecond - stall), interval: time.Millisecond}
	for due := range time.Duration(50) {
		require.Equal(t, due*time.Millisecond, w.pace(stall), "start of a delayed request")
	}
	assert.GreaterOrEqual(t, w.pace(stall-time.Millisecond), stall, "start of a request in time")
}

// script is a server whose replies a test writes itself.
type script struct {
	t  *testing.T
	nc net.Conn
}

func newScript(t *testing.T) (*conn, *script) {
	t.Helper()
	client, server := connected(t)
	return &conn{nc: client, in: make([]byte, firstBuffer)}, &script{t, server}
}

// connected returns the two ends of a TCP connection. net.Pipe has no buffer, so both ends would
// block if both write.
func connected(t *testing.T) (client, server net.Conn) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer l.Close()
	client, err = net.Dial("tcp", l.Addr().String())
	require.NoError(t, err)
	t.Cleanup(func() { client.Close() })
	server, err = l.Accept()
	require.NoError(t, err)
	t.Cleanup(func() { server.Close() })
	return client, server
}

// receive reads n requests and returns their xids.
func (s *script) receive(n int) (xids []int32) {
	s.t.Helper()
	buf := make([]byte, 64<<10)
	var held []byte
	for len(xids) < n {
		k, err := s.nc.Read(buf)
		if err != nil {
			s.t.Errorf("after %d of %d requests: %v", len(xids), n, err)
			return xids
		}
		held = append(held, buf[:k]...)
		for len(held) >= 4 && len(held) >= 4+int(binary.BigEndian.Uint32(held)) {
			xids = append(xids, int32(binary.BigEndian.Uint32(held[4:])))
			held = held[4+binary.BigEndian.Uint32(held):]
		}
	}
	return xids
}

func reply(xid int32, code proto.ErrCode, body string) []byte {
	b := proto.AppendInt32(nil, int32(replyHeader+len(body)))
	h := proto.ReplyHeader{Xid: xid, Zxid: 7, Err: code}
	return append(h.Append(b), body...)
}

// send writes b in pieces of the given size.
func (s *script) send(b []byte, size int) {
	for piece := range slices.Chunk(b, size) {
		if _, err := s.nc.Write(piece); err != nil {
			s.t.Errorf("reply: %v", err)
			return
		}
	}
}

// runScript sends four gets on c, with two in flight.
func runScript(t *testing.T, c *conn) (*Result, error) {
	t.Helper()
	src := &mixed{mix: only(opGet), keys: 10, tree: new(space), rng: rand.NewPCG(1, 1)}
	return (&pool{[]*conn{c}}).run(t.Context(), Run{Depth: 2, Ops: 4}, []source{src})
}

func TestRepliesInPiecesWithEventsBetween(t *testing.T) {
	for _, size := range []int{1, 3, 7, 1 << 20} {
		c, s := newScript(t)
		done := make(chan struct{})
		go func() {
			defer close(done)
			xids := s.receive(2)
			event := reply(proto.XidWatcherEvent, proto.OK, "event")
			long := strings.Repeat("x", 5*firstBuffer) // longer than the read buffer
			s.send(slices.Concat(reply(xids[0], proto.OK, long), event, reply(xids[1], proto.ErrNoNode, "")), size)
			// Both arrive together only if refill was called once.
			for _, xid := range s.receive(2) {
				s.send(reply(xid, proto.OK, ""), size)
			}
		}()
		res, err := runScript(t, c)
		s.nc.Close()
		<-done
		require.NoError(t, err, "pieces of %d", size)
		assert.EqualValues(t, 4, res.Ops, "operations, pieces of %d", size)
		assert.EqualValues(t, 1, res.Errors, "errors, pieces of %d", size)
		assert.Equal(t, proto.ErrNoNode, res.FirstErr, "pieces of %d", size)
		assert.EqualValues(t, 1, c.events, "events, pieces of %d", size)
	}
}

func TestRunRejectsInvalidFrames(t *testing.T) {
	for _, c := range []struct {
		name string
		b    []byte
		want string
	}{
		{"reply out of turn", reply(2, proto.OK, ""), "reply to request 2 while waiting for 1"},
		{"short frame", []byte{0, 0, 0, 3, 1, 2, 3}, "frame of 3 bytes"},
		{"negative length", []byte{0xff, 0xff, 0xff, 0xff}, "frame of 4294967295 bytes"},
		{"end", nil, "EOF"},
	} {
		conn, s := newScript(t)
		go func() {
			s.receive(2)
			s.send(c.b, 1<<20)
			s.nc.Close()
		}()
		_, err := runScript(t, conn)
		assert.ErrorContains(t, err, c.want, c.name)
	}
}

func TestDialIsRefused(t *testing.T) {
	client, server := connected(t)
	go func() {
		_, _ = server.Read(make([]byte, 100)) // the client notices a failure
		resp := proto.ConnectResponse{Passwd: make([]byte, 16)}
		_, _ = server.Write(resp.Append(proto.AppendInt32(nil, 36)))
		server.Close()
	}()
	c := &conn{nc: client, in: make([]byte, firstBuffer)}
	assert.EqualError(t, c.handshake(), "refused", "handshake")
}

func TestGeneratedRequestsDecode(t *testing.T) {
	c := &conn{}
	m := &mixed{keys: 5000, data: []byte("data"), tree: new(space), rng: rand.NewPCG(1, 1)}
	m.mix = only(opCreate)
	m.next(c) // creates the directory
	c.out = c.out[:0]
	m.next(c)
	d := proto.NewDecoder(c.out[12:])
	var create proto.CreateRequest
	create.Decode(&d)
	require.NoError(t, d.Err())
	require.Zero(t, d.Remaining(), "bytes after the create")
	assert.Equal(t, "/bench/d00000/n00000000", create.Path)
	assert.Equal(t, "data", string(create.Data))
	assert.Equal(t, openACL, create.ACL)
	assert.Zero(t, create.Flags)
	got := string(appendNodePath(nil, 1_234_567))
	assert.Equal(t, "/bench/d01234/n01234567", got, "path of node 1234567")
	assert.Equal(t, nodePathLen, len(got), "path of node 1234567")
	c.out = c.out[:0]
	m.mix = only(opSet)
	m.next(c)
	d = proto.NewDecoder(c.out[12:])
	var set proto.SetDataRequest
	set.Decode(&d)
	require.NoError(t, d.Err())
	assert.Zero(t, d.Remaining(), "bytes after the set")
	assert.Len(t, set.Path, nodePathLen)
	assert.EqualValues(t, -1, set.Version)
}

func TestRunAllocatesNothingPerRequest(t *testing.T) {
	m := &mixed{mix: mustMix("get=1,set=1,children=1"), keys: 5000, data: []byte("data"), tree: new(space), rng: rand.NewPCG(1, 1)}
	c := &conn{out: make([]byte, 0, 1<<10)}
	allocs := testing.AllocsPerRun(1000, func() {
		m.next(c)
		c.out = c.out[:0]
	})
	assert.Zero(t, allocs, "allocations for a request")
}
