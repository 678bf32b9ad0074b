package replica

import (
	"fmt"
	"slices"
	"testing"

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
	f.equal("connection in the slot", f.r.ConnOf(c.ID), (*Conn)(nil))
	f.submit(c, 5, proto.OpSetData, setDataOf("/n"))
	f.equal("writes of a closed connection", len(f.log.txns), 0)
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
	f.equal("path of the sync", f.lastBody(), joined(&proto.PathRequest{Path: "/n"}))
}

func TestReadyReadDoesNotSeeALaterWrite(t *testing.T) {
	f := newFixture(t)
	a, b := f.connect("a"), f.connect("b")
	f.submit(a, 1, proto.OpExists, readOf("/n"))
	f.equal("ready", f.r.HasReadyRequests(), true)
	f.submit(b, 1, proto.OpCreate, create("/n", 0))
	f.want(f.commit(), "a: reply 1 NONODE 0x2", "b: reply 1 OK 0x3")
	f.equal("ready afterwards", f.r.HasReadyRequests(), false)
	f.submit(a, 2, proto.OpDelete, &proto.PathVersion{Path: "/n", Version: -1})
	f.submit(a, 3, proto.OpExists, readOf("/n"))
	f.equal("ready behind a write", f.r.HasReadyRequests(), false)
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
	f.equal("outputs", outs, []Output{
		{Reply: true, Op: proto.OpCreateSession, At: 10, Zxid: 1},
		{Reply: true, Xid: 1, Op: proto.OpSetData, Err: proto.ErrNoNode, At: 20, Zxid: 2},
		{Reply: true, Xid: 2, Op: proto.OpGetData, Err: proto.ErrNoNode, At: 20, Zxid: 2},
		{Reply: true, Xid: 3, Op: proto.OpSync, At: 20, Zxid: 2},
		{Reply: true, Close: true, Op: proto.OpCreateSession, Err: expired, At: 20, Zxid: 2},
	})
}

func TestSyncsOfOneBatchShareABarrier(t *testing.T) {
	f := leaderFixture(t, func(o *Options) { o.QuorumSync = true })
	c := f.connect("a")
	f.submit(c, 1, proto.OpSync, readOf("/"))
	f.submit(c, 2, proto.OpSync, readOf("/"))
	f.equal("ready before the commit", f.r.HasReadyRequests(), false)
	f.r.EndBatch()
	f.submit(c, 3, proto.OpSync, readOf("/"))
	f.equal("proposed", f.r.Proposed(), proto.Zxid(3))
	f.want(f.commit(), "a: reply 1 OK 0x2", "a: reply 2 OK 0x2", "a: reply 3 OK 0x3")
	f.endRole(0)
	f.leadAgain()
	f.submit(f.resume("b", c.Session), 4, proto.OpSync, readOf("/"))
	f.want(f.commit(), "b: reply 4 OK 0x100000001")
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
			f.equal("audited", f.auditOnlyXids(), []int32{1, 3})
			f.equal("ended", f.r.TakeEnded(), []Ended{{Session: c.Session, Path: "/e"}})
		} else {
			f.want(sent)
		}
		f.equal("further ended nodes", len(f.r.TakeEnded()), 0)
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
			f.ok(f.r.planForwarded(-1, &req, nil))
		}
		f.equal("outstanding", f.r.Outstanding(), 6)
		f.commit()
		f.equal("counts", f.r.Counts(), want)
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
	f.equal("changes", f.r.TakeTriggeredWatches(), []TriggeredWatch{
		{Type: proto.EventNodeCreated, Path: "/t", Size: 3, Watches: 1},
		{Type: proto.EventNodeChildrenChanged, Path: "/"},
	})
	f.equal("further changes", len(f.r.TakeTriggeredWatches()), 0)
	f.equal("TTL nodes", f.r.TakeTTLCounts(), znode.TTLCounts{Created: 1})
	f.advance(60_000)
	f.r.Reap()
	f.commit()
	f.equal("TTL nodes later", f.r.TakeTTLCounts(), znode.TTLCounts{Deleted: 1})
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
	f.equal("create", write(proto.OpCreate, create("/a", 0)), joined(path("/a")))
	f.equal("failed create", write(proto.OpCreate, create("/a", 0)), encoded{})
	got := write(proto.OpCreate2, create("/b", 0))
	f.equal("create2", got, joined(path("/b"), f.stat("/b")))
	got = write(proto.OpSetData, setDataOf("/b"))
	f.equal("setData", got, joined(f.stat("/b")))
	got = write(proto.OpMulti, multiOf(opHeader(proto.OpCreate), create("/c", 0),
		opHeader(proto.OpCreateContainer), create("/d", proto.Container),
		opHeader(proto.OpSetData), setDataOf("/a")))
	f.equal("multi", got, multiOf(opHeader(proto.OpCreate), path("/c"),
		opHeader(proto.OpCreate2), path("/d"), f.stat("/d"),
		opHeader(proto.OpSetData), f.stat("/a")))
	got = write(proto.OpMulti, multiOf(opHeader(proto.OpSetData), setDataOf("/none")))
	f.equal("failed multi", got, multiOf(failedOp(proto.ErrNoNode)))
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
	f.equal("over quota", f.r.TakeOverQuota(), []string{"q"})
	f.equal("over the limit", len(f.r.TakeOverLimit()), 1)
	f.endRole(0)
	f.equal("reports without a role", len(f.r.TakeOverQuota())+len(f.r.TakeOverLimit()), 0)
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
		f.equal("time of the expiry", f.now, tt.expiresAt)
	}
}

func TestOnlyAnAwakeLeaderRemovesContainers(t *testing.T) {
	f := reapFixture(t, 1, 500, 0)
	f.r.Tick()
	f.advance(1001)
	f.r.Tick()
	f.r.Reap()
	f.equal("removals after a pause", len(f.log.txns), 0)
	f.advance(1000)
	f.r.Reap()
	f.equal("removals a tick later", len(f.log.txns), 1)
	f.advance(500)
	f.r.Reap()
	f.equal("removals while one is planned", len(f.log.txns), 1)

	f = reapFixture(t, 1, 500, 0)
	f.endRole(0)
	f.advance(500)
	f.r.Reap()
	f.equal("removals without a role", len(f.log.txns), 0)
	_, due := f.r.ReapAt()
	f.equal("due without a role", due, false)

	f = reapFixture(t, 1, 500, 0)
	f.tickUntil(501)
	f.equal("removals by Tick", len(f.log.txns), 1)
	f.endRole(0)
	f.advance(500)
	f.leadAgain()
	f.tickUntil(f.now + 500)
	f.equal("removals after a lost one", len(f.log.txns), 1)
}

func TestFormerNamesStillWork(t *testing.T) {
	f := leaderFixture(t, func(o *Options) { o.QuorumSync = true })
	c := f.connect("a")
	f.submit(c, 1, proto.OpExists, readOf("/"))
	f.equal("unsettled", f.r.Unsettled(), true)
	f.want(f.sentDuring(f.r.Settle), "a: reply 1 OK 0x1")
	f.submit(c, 2, proto.OpSync, readOf("/"))
	f.r.EndTurn()
	f.submit(c, 3, proto.OpSync, readOf("/"))
	f.submit(c, 4, proto.OpSetData, setDataOf("/"))
	f.want(f.commit(), "a: reply 2 OK 0x2", "a: reply 3 OK 0x3", "a: reply 4 OK 0x4")
	f.equal("fired", len(f.r.TakeFired()), 1)
	f.ok(f.r.Unproven())
	f.equal("deliveries", len(f.r.TakeEtcdDeliveries()), 0)
}

func TestManyOutstandingWritesAreAnsweredInOrder(t *testing.T) {
	f := newFixture(t)
	c := f.connect("a")
	var want []string
	for i := range int32(200) {
		f.submit(c, i, proto.OpSetData, setDataOf("/"))
		want = append(want, fmt.Sprintf("a: reply %d OK %v", i, f.r.Proposed()))
	}
	f.equal("busy", c.Busy(), true)
	f.want(f.commit(), want...)
	f.submit(c, 1, proto.OpPing, nil)
	f.equal("busy with a read", c.Busy(), true)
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
	f.equal("nodes after each check", f.reap(2, 500), []int{1, 0})
}
