package conns

import (
	"bytes"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/replica/internal/parttest"
	"zebu/replica/internal/reads"
	"zebu/replica/internal/requests"
	"zebu/watch"
	"zebu/znode"
)

// fixture is a table on a server that leads, with the state lock.
type fixture struct {
	Exclusive
	t *testing.T
	h *parttest.History
}

func newFixture(t *testing.T, opt Options) *fixture {
	h := parttest.NewHistory(t)
	reader := &reads.Reader{State: h.Machine, Watches: watch.New()}
	return &fixture{Exclusive{New(opt, reader)}, t, h}
}

func (f *fixture) connect(s proto.SessionID) *Conn {
	c := &Conn{Session: s, Timeout: 1000, established: true}
	f.Attach(c)
	f.BeginLease(c)
	return c
}

// newHolder returns a fixture with a connection whose lease is too old.
func newHolder(t *testing.T, opt Options) (*fixture, *Conn) {
	f := newFixture(t, opt)
	f.KeepClients()
	f.StartLeases(true)
	c := f.connect(1)
	f.Advance(1000)
	return f, c
}

// emitBytes emits a reply or events of n bytes.
func (f *fixture) emitBytes(o Output, n int) {
	o.Start = len(f.buf)
	if o.Reply {
		f.buf = append(f.buf, make([]byte, n)...)
	} else {
		o.Events = []*EventRun{{Frames: make([]byte, n)}}
	}
	o.End = len(f.buf)
	f.emit(o)
}

// commit plans and applies a request.
func (f *fixture) commit(req znode.Request) {
	hdr, body := f.h.Plan(req)
	f.PrepareForTxn(hdr)
	require.NoError(f.t, f.h.Apply(hdr, body))
	f.AnswerRequestsFor(hdr)
}

// sent returns the xids of the outputs since the last call.
func (f *fixture) sent() (xids []int32) {
	for _, o := range f.out {
		xids = append(xids, o.Xid)
	}
	f.LendBuffer(nil)
	return xids
}

func TestWriteIsFoundOrSentAgainAfterAnElection(t *testing.T) {
	f := newFixture(t, Options{})
	f.KeepClients()
	c := f.connect(1)
	for xid := range int32(2) {
		f.Await(c, &requests.Request{Xid: xid + 1, Op: proto.OpCreate}, proto.Zxid(xid+1))
	}
	f.SuspendOrClose(1)
	f.commit(parttest.Create(1, "/first", proto.Persistent))
	f.Stop(nil)
	assert.Nil(t, f.sent(), "sent without a leader")
	f.CloseUnlessNewEpoch(2)
	f.EndSuspension()
	assert.Equal(t, []int32{1}, f.sent(), "sent under the next leader")
	var resent []int32
	f.Resend(func(_ *Conn, req *requests.Request) { resent = append(resent, req.Xid) })
	assert.Equal(t, []int32{2}, resent, "sent to the next leader")
	require.NoError(t, f.CheckInvariants(true))
}

// A leader copies the bodies of pending writes into shared chunks of 64 KiB.
func TestWritesOfAnySizeAreResentUnchanged(t *testing.T) {
	for _, size := range []int{1, 32<<10 - 1, 32 << 10, 32<<10 + 1, 64 << 10, 64<<10 + 1} {
		f := newFixture(t, Options{})
		f.KeepClients()
		c := f.connect(1)
		var sent, resent []byte
		for xid := int32(1); xid <= 5; xid++ {
			body := bytes.Repeat([]byte{byte(xid)}, size)
			sent = append(sent, body...)
			f.Await(c, &requests.Request{Xid: xid, Op: proto.OpSetData, Body: body}, proto.Zxid(xid))
			clear(body) // the caller reuses its buffer
		}
		f.SuspendOrClose(1)
		f.Stop(nil)
		f.EndSuspension()
		f.Resend(func(_ *Conn, req *requests.Request) { resent = append(resent, req.Body...) })
		assert.True(t, bytes.Equal(sent, resent), "bodies of %d bytes have changed", size)
	}
}

// The audit log gets a committed write whose client leaves while the reply is held.
func TestHeldWriteIsAudited(t *testing.T) {
	f, c := newHolder(t, Options{Audit: true})
	f.emitBytes(Output{Conn: c, Reply: true, Xid: 1, Op: proto.OpGetData}, 20)
	f.emitBytes(Output{Conn: c, Reply: true, Xid: 2, Op: proto.OpSetData}, 30)
	assert.Nil(t, f.sent(), "sent without a lease")
	f.Disconnect(c)
	want := Output{Conn: c, Reply: true, Lost: true, Xid: 2, Op: proto.OpSetData}
	want.Start, want.End = 20, 50
	assert.Equal(t, []Output{want}, f.out, "outputs")
}

func TestOnlyHeldEventsAreLimited(t *testing.T) {
	for _, isReply := range []bool{false, true} {
		f, c := newHolder(t, Options{})
		for range 3 {
			f.emitBytes(Output{Conn: c, Reply: isReply}, maxHeldBytes/2+1)
		}
		assert.Equal(t, isReply, c.open, "open")
		assert.Equal(t, isReply, c.heldOutput != nil, "holds output")
	}
}

func TestHeldRepliesDoNotCountAsEvents(t *testing.T) {
	f, c := newHolder(t, Options{})
	f.emitBytes(Output{Conn: c, Reply: true}, maxHeldBytes+1)
	f.emitBytes(Output{Conn: c, Xid: proto.XidWatcherEvent}, 30)
	assert.True(t, c.open, "open")
}

// An event closes a connection, whose held writes then go to the audit log through the same buffer.
// The other watchers must get nothing of that.
func TestSharedEventHasNoHeldOutput(t *testing.T) {
	f, full := newHolder(t, Options{Audit: true})
	f.emitBytes(Output{Conn: full, Reply: true, Xid: 1, Op: proto.OpSetData}, 30)
	f.emitBytes(Output{Conn: full, Xid: proto.XidWatcherEvent}, maxHeldBytes+1)
	other := f.connect(2)
	f.reader.Register(full.ID, reads.Watch{Path: "/a"})
	f.reader.Register(other.ID, reads.Watch{Path: "/a"})
	f.h.Write(parttest.Create(3, "/a", proto.Persistent))
	f.Notify(&f.h.Result.Changes[0])
	last := f.out[len(f.out)-1]
	assert.Equal(t, []bool{false, true}, []bool{full.open, last.Conn == other}, "open")
	want := requests.AppendEvent(nil, proto.EventNodeCreated, "/a", 1)
	assert.Equal(t, want, framesOf(last, f.buf), "event")
}

// The time under a leader that grants no leases does not count as waiting for one.
func TestLeasesAfterLeaderWithout(t *testing.T) {
	f, c := newHolder(t, Options{})
	f.Touch(c, 1000)
	f.StartLeases(false)
	f.Advance(60_000)
	f.StartLeases(true)
	f.Touch(c, 60_000)
	f.CloseOverdue(0)
	assert.True(t, c.open, "open before its first lease can arrive")
}

// One write is always in progress, with a read waiting for it.
func TestQueuedReadsAreReleased(t *testing.T) {
	f := newFixture(t, Options{})
	c := f.connect(1)
	body := (&proto.PathWatchRequest{Path: "/"}).Append(nil)
	for z := range proto.Zxid(1000) {
		f.Await(c, &requests.Request{Op: proto.OpSync}, z)
		f.Admit(c, &requests.Request{Op: proto.OpExists, Body: body}, false)
		f.answerUpTo(z-1, nil)
		assert.Len(t, c.queue, 1, "reads in the queue")
	}
	assert.Equal(t, queueChunkBytes, cap(c.queueBuf), "bytes that the queue holds")
}

func TestPendingWriteIsRemovedBySessionAndXid(t *testing.T) {
	var q pendingQueue
	for z, key := range [][2]int32{{1, 1}, {1, 2}, {1, 2}, {2, 2}, {1, 3}} {
		q.push(pendingWrite{zxid: proto.Zxid(z), session: proto.SessionID(key[0]), xid: key[1]})
	}
	var order []proto.Zxid
	for _, xid := range []int32{2, 9, 1} {
		if p, ok := q.remove(1, xid); ok {
			order = append(order, p.zxid)
		}
	}
	for q.len() > 0 {
		order = append(order, q.at(0).zxid)
		q.drop()
	}
	assert.Equal(t, []proto.Zxid{2, 0, 1, 3, 4}, order, "removed, then remaining")
}

func TestEphemeralPauseCountsOnlyNewNodesWhileThePaceLasts(t *testing.T) {
	f := newFixture(t, Options{})
	c := f.connect(1)
	pauseAfter := func(nodes int) proto.Millis {
		for range nodes {
			f.h.Write(parttest.Create(1, "/n", proto.EphemeralSequential))
		}
		return f.EphemeralPause(c, f.now)
	}
	f.startThrottling(manyEphemerals)
	assert.Zero(t, pauseAfter(manyEphemerals+1)+pauseAfter(10), "pause after a small session")
	f.startThrottling(2 * manyEphemerals)
	f.startThrottling(manyEphemerals + 1) // does not shorten the pace
	assert.Zero(t, pauseAfter(10), "pause for earlier nodes")
	assert.EqualValues(t, 1, pauseAfter(3), "pause for 3 nodes")
	assert.EqualValues(t, 1, pauseAfter(1), "pause for the rest and 1 node")
	for _, path := range []string{"/n0000000000", "/n0000000001"} {
		body := proto.PathVersion{Path: path, Version: -1}
		f.h.Write(znode.Request{Session: 1, Op: proto.OpDelete, Body: body.Append(nil)})
	}
	assert.Zero(t, pauseAfter(0), "pause after deletions")
	assert.EqualValues(t, 2, pauseAfter(4), "pause for 4 nodes")
	f.Advance(2*manyEphemerals/ephemeralsPerMilli - 3)
	assert.EqualValues(t, 3, pauseAfter(20), "pause near the end")
	f.Advance(f.now + 3)
	assert.Zero(t, pauseAfter(20), "pause at the end")
	f.startThrottling(2 * manyEphemerals)
	assert.Zero(t, pauseAfter(20), "pause for nodes from between two paces")
}

func TestInvariantsNoticeBrokenStates(t *testing.T) {
	for want, breakState := range map[string]func(*Table, *Conn){
		"sessions have one":          func(t *Table, _ *Conn) { t.bySession[7] = &Conn{} },
		"but 0 are queued":           func(_ *Table, c *Conn) { c.submitted++ },
		"the held output of session": func(_ *Table, c *Conn) { c.heldOutput = &heldOutput{} },
		"while the replica serves":   func(t *Table, _ *Conn) { t.suspension.active = true },
	} {
		f := newFixture(t, Options{})
		breakState(f.Table, f.connect(1))
		if err := f.CheckInvariants(true); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
}

func TestCopiesOfWritesReuseTheirMemory(t *testing.T) {
	f := newFixture(t, Options{})
	f.KeepClients()
	c := f.connect(1)
	req := &requests.Request{Op: proto.OpSetData, Body: make([]byte, 40_000)}
	allocations := testing.AllocsPerRun(100, func() {
		f.Await(c, req, 1)
		f.pending.drop()
	})
	assert.Zero(t, allocations, "allocations for each write")
}

// resent returns the bodies of the writes that are sent to the next leader.
func (f *fixture) resent() (bodies []string) {
	f.Resend(func(_ *Conn, req *requests.Request) { bodies = append(bodies, string(req.Body)) })
	return bodies
}

func TestUnsettledWriteKeepsItsBodyAndWaitsForService(t *testing.T) {
	f := newFixture(t, Options{})
	f.KeepClients()
	write := func(c *Conn, body string) {
		f.Await(c, &requests.Request{Op: proto.OpSetData, Body: []byte(body)}, 1)
	}
	write(f.connect(1), "first")
	f.SuspendOrClose(1)
	f.EndSuspension()
	write(f.connect(2), "other") // the queue is empty, but the first body is still needed
	f.SuspendOrClose(2)
	assert.Nil(t, f.resent(), "sent during a suspension")
	f.EndSuspension()
	assert.Equal(t, []string{"first", "other"}, f.resent(), "sent after it")
}

// The leader skips a request that it cannot decode. Its client must not get the next one's result.
func TestTransactionMatchesOnlyTheRequestWithItsXid(t *testing.T) {
	f := newFixture(t, Options{})
	c := f.connect(1)
	for xid := range int32(2) {
		f.Forward(c, &requests.Request{Xid: xid + 1, Op: proto.OpSetData})
	}
	f.MatchForwarded(&proto.TxnHeader{ClientID: 1, Cxid: 2, Zxid: 7, Type: proto.OpSetData})
	assert.False(t, c.open, "the connection of the skipped request is open")
}

func TestQueuedReadsLeaveNoMemoryBehind(t *testing.T) {
	f := newFixture(t, Options{})
	c := f.connect(1)
	read := proto.PathWatchRequest{Path: "/" + strings.Repeat("n", 2*queueChunkBytes)}
	f.Admit(c, &requests.Request{Op: proto.OpExists, Body: read.Append(nil)}, false)
	f.AnswerReadyRequests()
	assert.Equal(t, 0, cap(c.queueBuf), "bytes kept")
}

// An event reveals that a node exists and when it changes, so a watcher needs READ.
func TestEventsNeedReadPermission(t *testing.T) {
	alice := proto.ID{Scheme: "digest", ID: "alice:hash"}
	for _, who := range []proto.ID{alice, {Scheme: "world", ID: "anyone"}} {
		for granted := range proto.PermAll + 1 {
			f := newFixture(t, Options{})
			c := f.connect(1)
			c.IDs = []proto.ID{alice}
			f.reader.Register(c.ID, reads.Watch{Path: "/n"})
			acl := []proto.ACL{{Perms: granted, ID: who}}
			require.Equal(t, 1, f.Notify(&znode.Change{Type: proto.EventNodeDataChanged, Path: "/n", ACL: acl}))
			assert.Equal(t, granted&proto.PermRead != 0, len(f.sent()) == 1,
				"an event, with permissions %05b for %s", granted, who.Scheme)
		}
	}
}
