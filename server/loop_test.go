package server

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"zebu/proto"
	"zebu/test/harness/wait"
	"zebu/test/harness/zktest"
)

// TestThrottledOpsKeepOrder checks the replies to requests that have waited too long. They are
// refused in the order of the requests and get no zxid of their own.
func TestThrottledOpsKeepOrder(t *testing.T) {
	cfg := zktest.Config(t)
	// Every request that waits for more than a millisecond is too late.
	cfg.Throttle.OpWaitTime = time.Nanosecond
	s, _ := startServer(t, cfg)
	r := newClient(t, s)
	var block, blocked = make(chan struct{}), make(chan struct{})
	go s.loop.doOrStop(func(loopState) error { close(blocked); <-block; return nil })
	<-blocked
	r.Send(zktest.Request(1, proto.OpCreate, zktest.Create("/a", 0)), zktest.Request(2, proto.OpGetData, zktest.Read("/", false)),
		zktest.Request(proto.XidPing, proto.OpPing, nil), zktest.Request(3, proto.OpSync, &proto.PathRequest{Path: "/"}),
		zktest.Request(4, proto.OpMulti, &proto.MultiHeader{Op: -1, Done: true}), zktest.Request(5, proto.OpCloseSession, nil))
	wait.Until(t, "the requests are in the inbox", func() bool { return s.inFlight() == 6 })
	start := s.env.Now()
	wait.Until(t, "time passes", func() bool { return s.env.Now() > start+20 })
	close(block)
	for _, want := range []proto.ReplyHeader{
		{Xid: 1, Zxid: 2, Err: proto.ErrThrottledOp}, {Xid: 2, Zxid: 2, Err: proto.ErrThrottledOp}, {Xid: proto.XidPing, Zxid: 2},
		{Xid: 3, Zxid: 2, Err: proto.ErrThrottledOp}, {Xid: 4, Zxid: 2, Err: proto.ErrThrottledOp}, {Xid: 5, Zxid: 3},
	} {
		hdr, _ := r.Reply()
		assert.Equal(t, want, hdr)
	}
	r.Closed()
	assert.False(t, s.exists("/a"), "a refused write was executed")
	assert.EqualValues(t, 4, s.env.Metrics.ThrottledOps.Count(), "throttled")
}

// TestOrderUnderConcurrency reads, watches and writes nodes over many connections. Replies must
// arrive in order, each client must see its own writes, and an event must arrive before newer data.
func TestOrderUnderConcurrency(t *testing.T) {
	cfg := zktest.Config(t)
	cfg.Log.ForceSync = false
	cfg.Limits.MaxClientCnxns = 0
	s, _ := startServer(t, cfg)
	setup := newClient(t, s)
	const nodes, connections, rounds = 4, 8, 60
	for i := range nodes {
		setup.Must(1, proto.OpCreate, zktest.Create(fmt.Sprintf("/shared%d", i), 0))
	}
	var all sync.WaitGroup
	for id := range connections {
		r := newClient(t, s)
		r.Must(1, proto.OpCreate, zktest.Create(fmt.Sprintf("/own%d", id), 0))
		all.Go(func() { (&orderClient{t: t, r: r, id: id, nodes: nodes}).run(rounds) })
	}
	all.Wait()
}

// orderClient sends requests in groups and checks the replies.
type orderClient struct {
	t     *testing.T
	r     *zktest.Client
	id    int
	nodes int
}

// want is the expected reply to a request.
type want struct {
	op proto.OpCode
	// version is the expected version of the client's own node. It is -1 for a shared node.
	version int32
	path    string
	watch   bool
}

func (c *orderClient) run(rounds int) {
	const depth = 40
	version := int32(0)
	// For each path with a watch, watched contains the version that the client had read when it set
	// the watch.
	watched := map[string]int32{}
	xid := int32(100)
	for round := range rounds {
		own := fmt.Sprintf("/own%d", c.id)
		var frames [][]byte
		var wants []want
		for i := range depth {
			shared := fmt.Sprintf("/shared%d", (i+round+c.id)%c.nodes)
			var body zktest.Body
			var w want
			switch (i*7 + round + c.id) % 6 {
			case 0:
				version++
				w, body = want{op: proto.OpSetData, version: version, path: own}, zktest.Set(own, nil)
			case 1, 2:
				w, body = want{op: proto.OpGetData, version: version, path: own}, zktest.Read(own, false)
			case 3:
				w, body = want{op: proto.OpSetData, version: -1, path: shared}, zktest.Set(shared, nil)
			case 4:
				w, body = want{op: proto.OpGetData, version: -1, path: shared, watch: true}, zktest.Read(shared, true)
			default:
				w, body = want{op: proto.OpSync, path: "/"}, &proto.PathRequest{Path: "/"}
			}
			wants = append(wants, w)
			frames = append(frames, zktest.Request(xid+int32(i), w.op, body))
		}
		c.r.Send(frames...)
		for i, w := range wants {
			c.check(xid+int32(i), &w, watched)
		}
		xid += depth
	}
}

// check receives messages up to the reply to xid. Events are allowed only for watches that are set.
func (c *orderClient) check(xid int32, w *want, watched map[string]int32) {
	hdr, body, ok := c.r.Next()
	for ; ok && hdr.Xid == proto.XidWatcherEvent; hdr, body, ok = c.r.Next() {
		d := proto.NewDecoder(body)
		var ev proto.WatcherEvent
		ev.Decode(&d)
		if _, set := watched[ev.Path]; !set {
			c.t.Errorf("client %d: event %v %s without a watch, or before the reply that set it", c.id, ev.Type, ev.Path)
		}
		delete(watched, ev.Path)
	}
	if !ok || hdr.Xid != xid || hdr.Err != proto.OK {
		c.t.Errorf("client %d: got %+v (%t), want a reply to %d", c.id, hdr, ok, xid)
		return
	}
	var st proto.Stat
	d := proto.NewDecoder(body)
	switch w.op {
	case proto.OpSetData:
		st.Decode(&d)
	case proto.OpGetData:
		d.Buf()
		st.Decode(&d)
	default:
		return
	}
	if w.version >= 0 && st.Version != w.version {
		c.t.Errorf("client %d: %s at version %d, want %d: its own writes", c.id, w.path, st.Version, w.version)
	}
	if seen, set := watched[w.path]; set && st.Version != seen {
		c.t.Errorf("client %d: %s at version %d before the event of the watch set at %d", c.id, w.path, st.Version, seen)
	}
	if w.watch {
		watched[w.path] = st.Version
	}
}
