package server

import (
	"fmt"
	"io"
	"runtime/debug"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/monitor/status"
	"zebu/proto"
	"zebu/proto/adminaction"
	"zebu/server/internal/env"
	"zebu/session"
	"zebu/test/harness/level"
	"zebu/test/harness/memnet"
	"zebu/test/harness/wait"
	"zebu/test/harness/zktest"
)

const (
	guardedMemory = 256 << 20
	// slowBurst takes a slow client twice its session timeout.
	slowBurst = 3_000_000
)

// trigger makes a guard act while a slow client receives a burst of events. It returns how many
// replies that client must get.
type trigger func(g *guarded, slow *slowClient) (replies int)

// guards has a row for each guard that a ZooKeeper client can trigger. Package gateway has those of
// the etcd API.
var guards = []struct {
	name    string
	trigger trigger
	// everywhere runs the row in each role and with TLS, not only at a follower.
	everywhere bool
}{
	{"unsent events", func(*guarded, *slowClient) int { return 0 }, true},
	{"unsent replies", func(_ *guarded, slow *slowClient) int {
		slow.send(largeReads(2)...)
		return 2
	}, false},
	{"a client that reads nothing while it sends", sendBeforeReading, true},
	{"a client that freezes in the middle of a reply", freezeInReply, true},
	{"a client that freezes behind a full backlog", freezeWithFullBacklog, true},
	{"backlogs of stalled writers", stallWriters(30), true},
	{"16 MiB of unsent events", overflowEvents, false},
	{"the budget for unsent events", exceedEventBudget, true},
	{"events that wait for a session lease", exceedBudgetWithoutLeases, false},
	{"writes that wait for admission", func(g *guarded, slow *slowClient) int {
		slow.send(largeWrites(2)...)
		g.pipeline(g.connect(shortSession), largeWrites(12))
		return 2
	}, false},
	{"costly reads", func(g *guarded, slow *slowClient) int {
		slow.send(repeated(20, proto.OpGetEphemerals, &proto.PathRequest{Path: "/"})...)
		g.pipeline(g.connect(shortSession), largeReads(20))
		return 20
	}, false},
	{"reads behind a write", func(_ *guarded, slow *slowClient) int {
		reads := repeated(200, proto.OpExists, zktest.Read("/large", false))
		slow.send(slices.Concat(largeWrites(1), reads)...)
		return 201
	}, false},
	{"many ephemeral nodes", paceEphemerals, false},
	{"output that waits for a leader", func(g *guarded, slow *slowClient) int {
		slow.send(largeReads(1)...)
		transferLeadership(g.t, g.leader, g.other)
		return 1
	}, false},
	{"a multiRead above 64 MiB", func(g *guarded, _ *slowClient) int {
		frame := zktest.Request(1, proto.OpMultiRead, nil)
		for range 70 {
			frame = (&proto.MultiHeader{Op: proto.OpGetData}).Append(frame)
			frame = zktest.Read("/large", false).Append(frame)
		}
		c := g.connect(shortSession)
		c.Send((&proto.MultiHeader{Op: proto.OpError, Done: true, Err: -1}).Append(frame))
		hdr, _ := c.Reply()
		assert.Equal(g.t, proto.ErrMarshalling, hdr.Err)
		return 0
	}, false},
	{"too many identities", func(g *guarded, _ *slowClient) int {
		c, n := g.connect(shortSession), 0
		for c.Auth("digest", fmt.Sprint(n, ":secret")) == proto.OK {
			n++
			require.Less(g.t, n, 1001)
		}
		return 0
	}, false},
	{"unread last replies", func(g *guarded, _ *slowClient) int {
		before := g.Server.Server().Connections
		c := g.connect(shortSession)
		g.watch(c, "/leaving")(1 << 20)
		c.Send(zktest.Request(1, proto.OpCloseSession, nil))
		wait.Until(g.t, "its end", func() bool { return g.Server.Server().Connections == before })
		return 0
	}, false},
	{"a close behind a large reply", closeBehindLargeReply, false},
	{"a rate limit on another address", limitAnotherAddress, false},
	{"a lock holder whose session is terminated", terminateSlowHolder, true},
}

// A guard may delay large work. But a client that keeps reading and pinging keeps its session and
// its watches, and a slow client delays only itself.
func TestGuardsSpareHealthyClients(t *testing.T) {
	limitMemory(t)
	places := []place{
		{status.Follower, false},
		{status.Standalone, true},
		{status.Observer, true},
		{status.Leader, false},
	}
	if level.Short() {
		places = places[:2]
	}
	for _, guard := range guards {
		for i, at := range places {
			if i == 0 || guard.everywhere {
				checkGuard(t, guard.name, at, guard.trigger)
			}
		}
	}
}

func TestThousandStalledWriters(t *testing.T) {
	level.NeedAll(t)
	limitMemory(t)
	checkGuard(t, "backlogs", place{status.Standalone, false}, stallWriters(1000))
}

// limitMemory sets the limit of the process, so t must not be parallel. Its subtests may be.
func limitMemory(t *testing.T) {
	before := debug.SetMemoryLimit(guardedMemory)
	t.Cleanup(func() { debug.SetMemoryLimit(before) })
}

// place is how the clients are connected.
type place struct {
	mode   status.Mode
	useTLS bool
}

func checkGuard(t *testing.T, name string, at place, trigger trigger) {
	memnet.Run(t, fmt.Sprintf("%s/%v, TLS %t", name, at.mode, at.useTLS), func(t *testing.T) {
		g := startGuarded(t, at.mode, at.useTLS)
		stopBystander := g.startBystander()
		slow := g.startSlowClient("slow")
		slow.receive(slowBurst)
		slow.await(trigger(g, slow))
		assert.Less(t, stopBystander(), 300*time.Millisecond, "the bystander's longest wait")
	})
}

// sendBeforeReading behaves as kazoo does.
func sendBeforeReading(g *guarded, slow *slowClient) int {
	open := slow.sending.Close(g.t)
	slow.send(slices.Concat(largeReads(1), largeWrites(3))...)
	select {
	case slow.toSend <- nil: // all has been sent
	case <-time.After(slowTimeout):
		g.t.Error("the server does not receive the requests")
	}
	open()
	return 4
}

func freezeInReply(g *guarded, _ *slowClient) int {
	c := g.startSlowClient("frozen")
	c.send(largeReads(5)...)
	return c.freeze()
}

func freezeWithFullBacklog(g *guarded, _ *slowClient) int {
	c := g.startSlowClient("frozen")
	c.receive(slowBurst)
	c.send(largeWrites(10)...)
	return c.freeze()
}

// freeze stops the client a second later, and checks that it loses its lock on time.
func (c *slowClient) freeze() (replies int) {
	g := c.g
	time.Sleep(time.Second)
	c.frozen.Close(g.t)
	frozenAt := time.Now()
	wait.Until(g.t, "the end of its lock", func() bool { return !g.exists(c.lock) })
	const tick = 2 * time.Second
	limit := slowTimeout + tick
	if g.Server.Server().Mode == status.Observer {
		limit += tick / 2 // it reports the client's last activity with its next ping reply
	}
	assert.LessOrEqual(g.t, time.Since(frozenAt), limit)
	return 0
}

// stallWriters returns a trigger in which clients send large writes, and never read.
func stallWriters(writers int64) trigger {
	return func(g *guarded, slow *slowClient) int {
		var all []*zktest.Client
		for range writers {
			all = append(all, g.connect(shortSession+int32(writers)*12)) // time to connect the others
		}
		slow.receive(slowBurst)
		flood := zktest.Encode(slices.Concat(largeReads(1), largeWrites(2)))
		for _, c := range all {
			go func() { _, _ = c.Conn.Write(flood) }()
		}
		time.Sleep(slowTimeout / 2)
		const budget, allowance = 16 << 20, 16 << 10
		held := g.clients.BacklogBytes()
		assert.Greater(g.t, held, int64(budget*9/10), "the budget is not spent")
		assert.LessOrEqual(g.t, held, budget+writers*allowance)
		const hidesPings = 10_000 // ten of these exceed the allowance
		slow.send(repeated(10, proto.OpSetData, zktest.Set("/written", make([]byte, hidesPings)))...)
		wait.Until(g.t, "their end", func() bool { return g.Server.Server().Connections == 3 })
		return 10
	}
}

func overflowEvents(g *guarded, _ *slowClient) int {
	c := g.connect(zktest.LongSession)
	g.watch(c, "/unread")(18 << 20)
	n, err := io.Copy(io.Discard, c.Conn)
	assert.False(g.t, zktest.IsTimeout(err), "it is still connected")
	assert.Less(g.t, n, int64(1<<20))
	return 0
}

// exceedEventBudget sends frozen watchers 33 MiB of events, where 32 MiB are allowed.
func exceedEventBudget(g *guarded, slow *slowClient) int {
	before := g.Server.Server().Connections
	for i := range 3 {
		g.watch(g.connect(zktest.LongSession), fmt.Sprint("/frozen", i))(11 << 20)
	}
	slow.receive(slowBurst)
	time.Sleep(5 * time.Second)
	assert.Equal(g.t, before+2, g.Server.Server().Connections, "connections")
	return 0
}

// exceedBudgetWithoutLeases is exceedEventBudget for watchers that have been frozen for so long
// that a member holds their events back. Their sessions have not expired at the end. Those that
// share their events cost little each, so they stay, as they would in an election.
func exceedBudgetWithoutLeases(g *guarded, slow *slowClient) int {
	const timeout, sharing = 40_000, 60
	before := g.Server.Server().Connections
	var fires []func(int) int
	for i := range 3 {
		fires = append(fires, g.watch(g.connect(timeout), fmt.Sprint("/frozen", i)))
	}
	for range sharing - 1 {
		shared := &proto.AddWatchRequest{Path: "/frozen0", Mode: proto.AddWatchRecursive}
		g.connect(timeout).Must(1, proto.OpAddWatch, shared)
	}
	for range 5 {
		time.Sleep(env.Duration(session.CloseTime(timeout)+500) / 5)
		slow.receive(slowBurst / 2)
	}
	for _, fire := range fires {
		fire(11 << 20)
	}
	time.Sleep(3500 * time.Millisecond)
	assert.Equal(g.t, before+sharing+1, g.Server.Server().Connections, "connections")
	return 0
}

func paceEphemerals(g *guarded, slow *slowClient) int {
	create := zktest.Create("/written/n", proto.EphemeralSequential)
	first := g.connect(shortSession)
	g.pipeline(first, repeated(2100, proto.OpCreate, create))
	first.Must(1, proto.OpCloseSession, nil)
	slow.send(repeated(2200, proto.OpCreate, create)...)
	g.pipeline(g.connect(shortSession), repeated(2500, proto.OpCreate, create))
	return 2200
}

// closeBehindLargeReply shuts a client down as the C client does. Its lock must not outlast its
// session timeout.
func closeBehindLargeReply(g *guarded, _ *slowClient) int {
	c := g.startSlowClient("closing")
	c.send(append(largeReads(2), zktest.Request(2, proto.OpCloseSession, nil))...)
	time.AfterFunc(time.Second, func() { _ = c.conn.Close() })
	return c.freeze()
}

// limitAnotherAddress reads large znodes as the C client does. It sends no pings while it waits,
// and gives up after two thirds of its timeout without a complete reply.
func limitAnotherAddress(g *guarded, _ *slowClient) int {
	g.order(adminaction.Request{
		Action: adminaction.SetLimit,
		Client: adminaction.Client{Address: "127.0.0.7"},
		Rates:  adminaction.Rates{Requests: 20},
		For:    3_600_000,
	})
	wait.Until(g.t, "the limit applies", g.env.Limits.HasRates)
	const timeout, reads = 10 * time.Second, 4
	c := g.connect(int32(timeout.Milliseconds()))
	c.Send(largeReads(reads)...)
	c.Conn = slowReader{c.Conn}
	for range reads {
		began := time.Now()
		hdr, _ := c.Reply()
		assert.Equal(g.t, proto.OK, hdr.Err)
		assert.Less(g.t, time.Since(began), timeout/3, "the time for a reply")
	}
	return 0
}

func terminateSlowHolder(g *guarded, _ *slowClient) int {
	c := g.startSlowClient("terminated")
	c.receive(2 * slowBurst)
	var lock proto.Stat
	lock.Decode(new(proto.NewDecoder(g.admin.Must(1, proto.OpExists, zktest.Read(c.lock, false)))))
	g.order(adminaction.Request{Action: adminaction.EndSession, Session: lock.EphemeralOwner})
	began := time.Now()
	wait.Until(g.t, "the end of its connection", c.isClosed.Load)
	assert.Less(g.t, time.Since(began), inTransit)
	return 0
}

// A client takes each message as a sign that its session is alive. So a partitioned follower must
// stop sending before the leader gives the client's lock to another one.
func TestPartitionedFollowerStopsFeedingLockHolder(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		configs := hangingConfigs(t, 3)
		var cut zktest.Gate
		for id := proto.ServerID(2); id <= 3; id++ {
			port := &configs[0].Quorum.Config.Member(id).Addrs[0].Quorum
			*port = startRelay(t, *port, func([]byte) { cut.Pass() })
		}
		leader, others := startHangingMembers(t, afterFirstStart(t, configs[1:]...))
		follower := &guarded{t: t, hangingServer: startHanging(t, configs[0])}
		awaitRoles(t, append(others, leader, follower.hangingServer))
		follower.admin = follower.connect(zktest.LongSession)
		holder := follower.startSlowClient("holder")
		holder.receive(2 * slowBurst)
		time.Sleep(slowTimeout / 2)

		cut.Close(t)
		wait.Until(t, "the end of the lock", func() bool { return !leader.exists(holder.lock) })
		time.Sleep(inTransit)
		assert.True(t, holder.isClosed.Load(), "the client still believes that it holds the lock")
	})
}

// The reply to closeSession confirms that the locks are released, so it gets more time.
func TestSlowClientGetsItsClosingReply(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		g := startGuarded(t, status.Follower, false)
		c := g.startSlowClient("leaving")
		c.receive(400_000)
		c.send(zktest.Request(1, proto.OpCloseSession, nil))
		wait.Until(t, "the end of its connection", c.isClosed.Load)
		assert.EqualValues(t, 1, c.replies.Load())
	})
}
