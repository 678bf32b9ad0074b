package replica

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/znode"
)

func TestQueuedRequestEndsTheConnection(t *testing.T) {
	f := newFixture(t)
	c := f.connect("a")
	f.submit(c, 1, proto.OpCreate, create("/n", 0))
	f.submit(c, 2, 999, nil)
	f.submit(c, 3, proto.OpExists, readOf("/n"))
	f.submit(c, 4, proto.OpSetData, setDataOf("/n"))
	f.want(f.commit(), "a: reply 1 OK 0x2", "a: reply 2 UNIMPLEMENTED "+proto.Zxid(-1).String(),
		"a: close")
	assert.Equal(f.t, (*Conn)(nil), f.r.ConnOf(c.ID), "connection in the slot")
	f.submit(c, 5, proto.OpSetData, setDataOf("/n"))
	assert.Empty(f.t, f.log.txns, "writes of a closed connection")
	f.resume("b", c.Session)
	f.want(f.sent(), "b"+accepted)
}

func TestRefusedRequestsKeepTheirPlace(t *testing.T) {
	f := newFixture(t)
	c := f.connect("a")
	f.submit(c, 1, proto.OpCreate, create("/n", 0))
	for i, op := range []proto.OpCode{proto.OpSetData, proto.OpSync, proto.OpGetData} {
		body := setDataOf("/n").Append(nil)
		f.r.Submit(c, &Request{Xid: int32(2 + i), Op: op, Body: body, Refuse: proto.ErrNoAuth})
	}
	f.submit(c, 5, proto.OpSync, encoded{0})
	f.want(f.commit(), "a: reply 1 OK 0x2", "a: reply 2 NOAUTH 0x2", "a: reply 3 NOAUTH 0x2",
		"a: reply 4 NOAUTH 0x2", "a: reply 5 "+proto.ErrMarshalling.String()+" 0x2")
}

func TestWaitingRequestsDoNotUseTheCallersBuffer(t *testing.T) {
	f := newFixture(t)
	c := f.connect("a")
	f.submit(c, 1, proto.OpCreate, create("/n", 0))
	for _, op := range []proto.OpCode{proto.OpExists, proto.OpSync} {
		body := readOf("/n").Append(nil)
		f.r.Submit(c, &Request{Xid: 2, Op: op, Body: body})
		clear(body)
	}
	f.want(f.commit(), "a: reply 1 OK 0x2", "a: reply 2 OK 0x2", "a: reply 2 OK 0x2")
	assert.Equal(f.t, joined(&proto.PathRequest{Path: "/n"}), f.lastBody(), "path of the sync")
}

func TestReadyReadDoesNotSeeALaterWrite(t *testing.T) {
	f := newFixture(t)
	a, b := f.connect("a"), f.connect("b")
	f.submit(a, 1, proto.OpExists, readOf("/n"))
	assert.True(f.t, f.r.HasReadyRequests(), "ready")
	f.submit(b, 1, proto.OpCreate, create("/n", 0))
	f.want(f.commit(), "a: reply 1 NONODE 0x2", "b: reply 1 OK 0x3")
	assert.False(f.t, f.r.HasReadyRequests(), "ready afterwards")
	f.submit(a, 2, proto.OpDelete, &proto.PathVersion{Path: "/n", Version: -1})
	f.submit(a, 3, proto.OpExists, readOf("/n"))
	assert.False(f.t, f.r.HasReadyRequests(), "ready behind a write")
}

func TestOutputsDescribeTheirRequests(t *testing.T) {
	f := newFixture(t)
	f.advance(9)
	c := f.open("a")
	f.advance(10)
	f.submit(c, 1, proto.OpSetData, setDataOf("/none"))
	f.submit(c, 2, proto.OpGetData, readOf("/none"))
	f.submit(c, 3, proto.OpSync, readOf("/"))
	f.commit()
	outs, _ := f.r.Outputs()
	outs = slices.Clone(outs)
	f.resume("b", 77)
	refusal, _ := f.r.Outputs()
	outs = append(outs, refusal...)
	for i := range outs {
		outs[i].Conn, outs[i].Start, outs[i].End = nil, 0, 0
	}
	const expired = proto.ErrSessionExpired
	assert.Equal(f.t, []Output{
		{Reply: true, Op: proto.OpCreateSession, At: 10, Zxid: 1},
		{Reply: true, Xid: 1, Op: proto.OpSetData, Err: proto.ErrNoNode, At: 20, Zxid: 2},
		{Reply: true, Xid: 2, Op: proto.OpGetData, Err: proto.ErrNoNode, At: 20, Zxid: 2},
		{Reply: true, Xid: 3, Op: proto.OpSync, At: 20, Zxid: 2},
		{Reply: true, Close: true, Op: proto.OpCreateSession, Err: expired, At: 20, Zxid: 2},
	}, outs, "outputs")
}

func TestAuditGetsWritesOfClosedConnections(t *testing.T) {
	for _, audit := range []bool{false, true} {
		f := standaloneFixture(t, func(o *Options) { o.Audit = audit })
		c := f.connect("a")
		f.submit(c, 1, proto.OpCreate, create("/e", proto.Ephemeral))
		f.submit(c, 2, proto.OpSync, readOf("/"))
		f.submit(c, 3, proto.OpCloseSession, nil)
		f.r.Disconnect(c)
		f.r.Disconnect(f.open("b"))
		txns := f.log.txns
		sent := f.commit()
		for _, txn := range txns {
			clear(txn)
		}
		if audit {
			f.want(sent, "a: reply 1 OK 0x2", "a: reply 3 OK 0x3")
			assert.Equal(f.t, []int32{1, 3}, f.auditOnlyXids(), "audited")
			assert.Equal(f.t, []DeletedEphemeral{{Session: c.Session, Path: "/e"}},
				f.r.TakeDeletedEphemerals(), "ended")
		} else {
			f.want(sent)
		}
		assert.Empty(f.t, f.r.TakeDeletedEphemerals(), "further ended nodes")
	}
}

func TestCountsOfTransactions(t *testing.T) {
	for _, standalone := range []bool{false, true} {
		f := leaderFixture(t, nil)
		want := Counts{Transactions: 7, FailedTxns: 2, RemoteWrites: 1}
		if standalone {
			f, want.RemoteWrites = newFixture(t), 0
		}
		c := f.connect("a")
		f.submit(c, 1, proto.OpSetData, setDataOf("/"))
		f.submit(c, 2, proto.OpSetData, setDataOf("/none"))
		for _, req := range []proto.ForwardedRequest{
			{Session: 7, Op: proto.OpCreateSession, Body: proto.AppendInt32(nil, 4000)},
			{Session: 7, Op: proto.OpSetData, Body: setDataOf("/").Append(nil)},
			{Session: 7, Op: proto.OpCloseSession},
			{Op: proto.OpError},
		} {
			require.NoError(f.t, f.r.planForwarded(-1, &req, nil))
		}
		assert.Equal(f.t, 6, f.r.conns.Outstanding(), "outstanding")
		f.commit()
		assert.Equal(f.t, want, f.r.Counts(), "counts")
	}
}

func TestChangesAreReportedWithTheirWatches(t *testing.T) {
	f := standaloneFixture(t, func(o *Options) { o.Znode.ExtendedTypes = true })
	c := f.connect("a")
	f.read(c, proto.OpExists, watchOf("/t"))
	node := &proto.CreateTTLRequest{Path: "/t", Data: []byte("abc"), ACL: openACL, TTL: 5}
	node.Flags = proto.PersistentTTL
	f.submit(c, 1, proto.OpCreateTTL, node)
	f.commit()
	assert.Equal(f.t, []TriggeredWatch{
		{Type: proto.EventNodeCreated, Path: "/t", Size: 3, Watches: 1},
		{Type: proto.EventNodeChildrenChanged, Path: "/"},
	}, f.r.TakeTriggeredWatches(), "changes")
	assert.Empty(f.t, f.r.TakeTriggeredWatches(), "further changes")
	assert.Equal(f.t, znode.TTLCounts{Created: 1}, f.r.TakeTTLCounts(), "TTL nodes")
	f.advance(60_000)
	f.r.Reap()
	f.commit()
	assert.Equal(f.t, znode.TTLCounts{Deleted: 1}, f.r.TakeTTLCounts(), "TTL nodes later")
}

func TestRepliesToWritesHaveTheirResults(t *testing.T) {
	f := newFixture(t)
	c := f.connect("a")
	path := func(p string) encodable { return &proto.PathRequest{Path: p} }
	write := func(op proto.OpCode, body encodable) encoded {
		f.submit(c, 1, op, body)
		f.commit()
		return f.lastBody()
	}
	assert.Equal(f.t, joined(path("/a")), write(proto.OpCreate, create("/a", 0)), "create")
	assert.Equal(f.t, encoded{}, write(proto.OpCreate, create("/a", 0)), "failed create")
	got := write(proto.OpCreate2, create("/b", 0))
	assert.Equal(f.t, joined(path("/b"), f.stat("/b")), got, "create2")
	got = write(proto.OpSetData, setDataOf("/b"))
	assert.Equal(f.t, joined(f.stat("/b")), got, "setData")
	got = write(proto.OpMulti, multiOf(opHeader(proto.OpCreate), create("/c", 0),
		opHeader(proto.OpCreateContainer), create("/d", proto.Container),
		opHeader(proto.OpSetData), setDataOf("/a")))
	assert.Equal(f.t, multiOf(opHeader(proto.OpCreate), path("/c"),
		opHeader(proto.OpCreate2), path("/d"), f.stat("/d"),
		opHeader(proto.OpSetData), f.stat("/a")), got, "multi")
	got = write(proto.OpMulti, multiOf(opHeader(proto.OpSetData), setDataOf("/none")))
	assert.Equal(f.t, multiOf(failedOp(proto.ErrNoNode)), got, "failed multi")
	f.submit(c, 2, proto.OpMulti, encoded{0})
	f.want(f.commit(), "a: reply 2 "+proto.ErrMarshalling.String()+" 0x8")
}

// failedOp returns the result of a failed operation in a multi.
func failedOp(code proto.ErrCode) encodable {
	return joined(&proto.MultiHeader{Op: proto.OpError, Err: code}, &proto.ErrorResponse{Err: code})
}

func TestCorruptTransactionsAreErrors(t *testing.T) {
	txn := func(z proto.Zxid, op proto.OpCode, body ...byte) []byte {
		return joined(&proto.TxnHeader{ClientID: 7, Zxid: z, Type: op}, encoded(body))
	}
	for name, bad := range map[string][]byte{
		"short header":        txn(1, proto.OpError)[:20],
		"gap":                 txn(2, proto.OpError, 0, 0, 0, 0),
		"repetition":          txn(0, proto.OpError, 0, 0, 0, 0),
		"short createSession": txn(1, proto.OpCreateSession, 0),
		"short create":        txn(1, proto.OpCreate, 0),
		"etcd without keys":   txn(1, proto.OpEtcd, 0, 0, 0, 1, 1),
	} {
		for _, committed := range []bool{true, false} {
			for _, f := range []*fixture{newFixture(t), failoverFixture(t, nil)} {
				if err := f.r.locked().apply(bad, committed); err == nil || f.r.Applied() != 0 {
					t.Errorf("%s: got %v at %v, want an error at 0", name, err, f.r.Applied())
				}
			}
		}
	}
}

func TestRequestsOverLimitsAreReported(t *testing.T) {
	f := standaloneFixture(t, func(o *Options) {
		o.Znode.MaxEphemerals, o.Znode.EnforceQuota = 1, true
	})
	c := f.connect("a")
	limit := create("/zookeeper/quota/q/zookeeper_limits", 0)
	limit.Data = []byte("count=-1,bytes=-1=;byteHardLimit=-1;countHardLimit=1")
	stats := create("/zookeeper/quota/q/zookeeper_stats", 0)
	stats.Data = []byte("count=0,bytes=0")
	f.createAll(c, create("/q", 0), create("/zookeeper/quota/q", 0), limit, stats)
	f.createAll(c, create("/q/n", 0), create("/a", proto.Ephemeral), create("/b", proto.Ephemeral))
	assert.Equal(f.t, []string{"q"}, f.r.TakeOverQuota(), "over quota")
	assert.Len(f.t, f.r.TakeOverLimit(), 1, "over the limit")
	f.endRole(0)
	assert.Equal(f.t, 0, len(f.r.TakeOverQuota())+len(f.r.TakeOverLimit()),
		"reports without a role")
}

func TestExpiryResumesOneTickAfterAPause(t *testing.T) {
	for _, tt := range []struct{ gap, expiresAt proto.Millis }{{1000, 5000}, {1001, 6001}} {
		f := newFixture(t)
		f.connect("a")
		f.tickUntil(4000)
		f.advance(tt.gap)
		f.r.Tick()
		for len(f.log.txns) == 0 && f.now < 7000 {
			f.tickUntil(f.now + 1)
		}
		assert.Equal(f.t, tt.expiresAt, f.now, "time of the expiry")
	}
}

func TestOnlyAnAwakeLeaderRemovesContainers(t *testing.T) {
	f := reapFixture(t, 1, 500, 0)
	f.r.Tick()
	f.advance(1001)
	f.r.Tick()
	f.r.Reap()
	assert.Empty(f.t, f.log.txns, "removals after a pause")
	f.advance(1000)
	f.r.Reap()
	assert.Len(f.t, f.log.txns, 1, "removals a tick later")
	f.advance(500)
	f.r.Reap()
	assert.Len(f.t, f.log.txns, 1, "removals while one is planned")

	f = reapFixture(t, 1, 500, 0)
	f.endRole(0)
	f.advance(500)
	f.r.Reap()
	assert.Empty(f.t, f.log.txns, "removals without a role")
	_, due := f.r.ReapAt()
	assert.False(f.t, due, "due without a role")

	f = reapFixture(t, 1, 500, 0)
	f.tickUntil(501)
	assert.Len(f.t, f.log.txns, 1, "removals by Tick")
	f.endRole(0)
	f.advance(500)
	f.leadAgain()
	f.tickUntil(f.now + 500)
	assert.Len(f.t, f.log.txns, 1, "removals after a lost one")
}

func TestManyOutstandingWritesAreAnsweredInOrder(t *testing.T) {
	f := newFixture(t)
	c := f.connect("a")
	var want []string
	for i := range int32(200) {
		f.submit(c, i, proto.OpSetData, setDataOf("/"))
		want = append(want, fmt.Sprintf("a: reply %d OK %v", i, f.r.Proposed()))
	}
	assert.Equal(f.t, len(want), f.r.conns.Outstanding(), "writes in flight")
	f.want(f.commit(), want...)
	f.submit(c, 1, proto.OpPing, nil)
	assert.True(f.t, f.r.HasReadyRequests(), "a read waits for no write")
}

func TestSyncAfterAClosingRequestIsNotAnswered(t *testing.T) {
	f := newFixture(t)
	c := f.connect("a")
	f.submit(c, 1, 999, nil)
	f.submit(c, 2, proto.OpSync, readOf("/"))
	f.want(f.commit(), "a: reply 1 UNIMPLEMENTED "+proto.Zxid(-1).String(), "a: close")
}

func TestNestedContainersAreRemovedWithoutOtherWrites(t *testing.T) {
	f := reapFixture(t, 1, 500, 0)
	f.submit(f.connect("a"), 1, proto.OpCreateContainer, create("/c0/inner", proto.Container))
	f.commit()
	assert.Equal(f.t, []int{1, 0}, f.reap(2, 500), "nodes after each check")
}
