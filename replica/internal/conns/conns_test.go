package conns

import (
	"strings"
	"testing"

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
	reader := &reads.Reader{State: &h.Machine, Watches: watch.New()}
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

// emitBytes emits an output of n bytes.
func (f *fixture) emitBytes(o Output, n int) {
	o.Start = len(f.buf)
	f.buf = append(f.buf, make([]byte, n)...)
	o.End = len(f.buf)
	f.emit(o)
}

// commit plans and applies a request.
func (f *fixture) commit(req znode.Request) {
	hdr, body := f.h.Plan(req)
	f.BeforeTxn(hdr)
	parttest.OK(f.t, f.h.Apply(hdr, body))
	f.AfterTxn(hdr)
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
	f.Interrupt(1)
	f.commit(parttest.Create(1, "/first", proto.Persistent))
	f.Stop(nil)
	parttest.Equal(t, "sent without a leader", f.sent(), nil)
	f.CloseUnlessAfter(2)
	f.EndSuspension()
	parttest.Equal(t, "sent under the next leader", f.sent(), []int32{1})
	var resent []int32
	f.Resend(func(_ *Conn, req *requests.Request) { resent = append(resent, req.Xid) })
	parttest.Equal(t, "sent to the next leader", resent, []int32{2})
	parttest.OK(t, f.CheckInvariants(true))
}

// The audit log gets a committed write whose client leaves while the reply is held.
func TestHeldWriteIsAudited(t *testing.T) {
	f, c := newHolder(t, Options{Audit: true})
	f.emitBytes(Output{Conn: c, Reply: true, Xid: 1, Op: proto.OpGetData}, 20)
	f.emitBytes(Output{Conn: c, Reply: true, Xid: 2, Op: proto.OpSetData}, 30)
	parttest.Equal(t, "sent without a lease", f.sent(), nil)
	f.Disconnect(c)
	want := Output{Conn: c, Reply: true, Lost: true, Xid: 2, Op: proto.OpSetData}
	want.Start, want.End = 20, 50
	parttest.Equal(t, "outputs", f.out, []Output{want})
}

func TestOnlyHeldEventsAreLimited(t *testing.T) {
	for _, isReply := range []bool{false, true} {
		f, c := newHolder(t, Options{})
		for range 3 {
			f.emitBytes(Output{Conn: c, Reply: isReply}, maxHeldBytes/2+1)
		}
		parttest.Equal(t, "open", c.open, isReply)
		parttest.Equal(t, "holds output", c.heldOutput != nil, isReply)
	}
}

// An event closes a connection, whose held writes then go to the audit log through the same buffer.
// The other watchers must get nothing of that.
func TestSharedEventHasNoHeldOutput(t *testing.T) {
	f, full := newHolder(t, Options{Audit: true})
	f.emitBytes(Output{Conn: full, Reply: true, Xid: 1, Op: proto.OpSetData}, 30)
	f.emitBytes(Output{Conn: full, Xid: proto.XidWatcherEvent}, maxHeldBytes)
	other := f.connect(2)
	f.reader.Register(full.ID, reads.Watch{Path: "/a"})
	f.reader.Register(other.ID, reads.Watch{Path: "/a"})
	f.h.Write(parttest.Create(3, "/a", proto.Persistent))
	f.Notify(&f.h.Result.Changes[0])
	last := f.out[len(f.out)-1]
	parttest.Equal(t, "open", []bool{full.open, last.Conn == other}, []bool{false, true})
	want := requests.AppendEvent(nil, proto.EventNodeCreated, "/a", 1)
	parttest.Equal(t, "event", f.buf[last.Start:last.End], want)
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
	parttest.Equal(t, "open before its first lease can arrive", c.open, true)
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
		parttest.Equal(t, "reads in the queue", len(c.queue), 1)
	}
	parttest.Equal(t, "bytes that the queue holds", cap(c.queueBuf), queueChunk)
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
	parttest.Equal(t, "removed, then remaining", order, []proto.Zxid{2, 0, 1, 3, 4})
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
	f.notePace(manyEphemerals)
	parttest.Equal(t, "pause after a small session", pauseAfter(manyEphemerals+1)+pauseAfter(10), 0)
	f.notePace(2 * manyEphemerals)
	f.notePace(manyEphemerals + 1) // does not shorten the pace
	parttest.Equal(t, "pause for earlier nodes", pauseAfter(10), 0)
	parttest.Equal(t, "pause for 3 nodes", pauseAfter(3), 1)
	parttest.Equal(t, "pause for the rest and 1 node", pauseAfter(1), 1)
	for _, path := range []string{"/n0000000000", "/n0000000001"} {
		body := proto.PathVersion{Path: path, Version: -1}
		f.h.Write(znode.Request{Session: 1, Op: proto.OpDelete, Body: body.Append(nil)})
	}
	parttest.Equal(t, "pause after deletions", pauseAfter(0), 0)
	parttest.Equal(t, "pause for 4 nodes", pauseAfter(4), 2)
	f.Advance(2*manyEphemerals/ephemeralsPerMilli - 3)
	parttest.Equal(t, "pause near the end", pauseAfter(20), 3)
	f.Advance(f.now + 3)
	parttest.Equal(t, "pause at the end", pauseAfter(20), 0)
	f.notePace(2 * manyEphemerals)
	parttest.Equal(t, "pause for nodes from between two paces", pauseAfter(20), 0)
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
	parttest.Equal(t, "allocations for each write", allocations, 0)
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
	f.Interrupt(1)
	f.EndSuspension()
	write(f.connect(2), "other") // the queue is empty, but the first body is still needed
	f.Interrupt(2)
	parttest.Equal(t, "sent during a suspension", f.resent(), nil)
	f.EndSuspension()
	parttest.Equal(t, "sent after it", f.resent(), []string{"first", "other"})
}

// The leader skips a request that it cannot decode. Its client must not get the next one's result.
func TestTransactionMatchesOnlyTheRequestWithItsXid(t *testing.T) {
	f := newFixture(t, Options{})
	c := f.connect(1)
	for xid := range int32(2) {
		f.Forward(c, &requests.Request{Xid: xid + 1, Op: proto.OpSetData})
	}
	f.MatchForwarded(&proto.TxnHeader{ClientID: 1, Cxid: 2, Zxid: 7, Type: proto.OpSetData})
	parttest.Equal(t, "the connection of the skipped request is open", c.open, false)
}

func TestQueuedReadsLeaveNoMemoryBehind(t *testing.T) {
	f := newFixture(t, Options{})
	c := f.connect(1)
	read := proto.PathWatchRequest{Path: "/" + strings.Repeat("n", 2*queueChunk)}
	f.Admit(c, &requests.Request{Op: proto.OpExists, Body: read.Append(nil)}, false)
	f.AnswerReadyRequests()
	parttest.Equal(t, "bytes kept", cap(c.queueBuf), 0)
}
