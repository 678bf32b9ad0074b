package server

import (
	"context"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"zebu/conf"
	"zebu/internal/sys/vfs"
	"zebu/mvcc"
	"zebu/proto"
	"zebu/replica"
	"zebu/server/admission"
	"zebu/server/internal/inbox"
	"zebu/storage/filenames"
	"zebu/test/harness/level"
	"zebu/test/harness/memnet"
	"zebu/test/harness/wait"
	"zebu/test/harness/zktest"
)

// The tests in this file spell out the limits of the table "Queues" in ARCHITECTURE.md.

const mebibyte = 1 << 20

// gatedServer is a server whose files can hang one by one.
type gatedServer struct {
	*Server
	t                                 *testing.T
	logs, snapshot, epoch, auditLines zktest.Gate
	audited, roundsFromLog            atomic.Int64 // lines of the log
}

// newGated returns a server that does not run yet.
func newGated(t *testing.T, cfg *conf.Config) *gatedServer {
	g := &gatedServer{t: t}
	fsys := vfs.NewFaulty(unsynced, func(op vfs.Op, path string) *vfs.Fault {
		switch name := filepath.Base(path); {
		case op != vfs.OpWrite:
		case isLog(name):
			g.logs.Pass()
		case strings.HasPrefix(filenames.Original(name), filenames.Snapshot):
			g.snapshot.Pass()
		case strings.Contains(name, "currentEpoch"):
			g.epoch.Pass()
		}
		return nil
	})
	encoder := zapcore.NewJSONEncoder(zapcore.EncoderConfig{})
	core := zapcore.NewCore(encoder, zapcore.AddSync(io.Discard), zap.InfoLevel)
	log := zap.New(core, zap.Hooks(func(e zapcore.Entry) error {
		if e.LoggerName == "audit" {
			g.auditLines.Pass()
			g.audited.Add(1)
		} else if strings.HasPrefix(e.Message, "sending transactions from the log") {
			g.roundsFromLog.Add(1)
		}
		return nil
	}))
	var err error
	g.Server, err = New(Options{Config: cfg, Log: log, FS: fsys})
	require.NoError(t, err)
	return g
}

// patientConfigs are for members that do not give up their roles while a file hangs.
func patientConfigs(t *testing.T) []*conf.Config {
	return hangingConfigs(t, 3, "tickTime=60000", "zebu.fastFailover=false")
}

// logBytes makes the loop log transactions without an effect. They need no admission.
func (g *gatedServer) logBytes(n, size int) {
	record, err := mvcc.NewRecord(&pb.DeleteRangeRequest{Key: make([]byte, size)}).Encode()
	require.NoError(g.t, err)
	items := make([]inbox.Item, n)
	for i := range items {
		call := &replica.Call{Kind: replica.Propose, Record: record}
		items[i] = inbox.Item{Kind: inbox.Call, Call: call}
	}
	g.loop.in.Push(items)
}

func (g *gatedServer) awaitHang(gate *zktest.Gate) {
	wait.Until(g.t, "a file that hangs", func() bool { return gate.Waiting.Load() > 0 })
}

// iterate lets the loop run so often that it would have taken any input that it may take.
func (g *gatedServer) iterate() {
	for range 40 {
		g.loop.do(func(loopState) {})
	}
}

// backlog is a queue between the loop and a disk.
type backlog struct {
	name       string
	takesInbox bool                                  // although it is full
	fill       func(g *gatedServer) (release func()) // up to its limit
}

var backlogs = []backlog{
	{name: "log batch", fill: fillLogBatch},
	{name: "logs during a snapshot", fill: fillLogsDuringSnapshot},
	{name: "audit events", fill: fillAuditEvents},
	{name: "etcd batches", fill: fillEtcdBatches, takesInbox: true},
}

func fillLogBatch(g *gatedServer) (release func()) {
	release = g.logs.Close(g.t)
	g.logBytes(inlineTxns+1, 1)
	g.awaitHang(&g.logs)
	g.logBytes(8, mebibyte)
	wait.Until(g.t, "8 MiB in the batch", func() bool { return g.loop.log.exceeds(8 * mebibyte) })
	return release
}

func fillLogsDuringSnapshot(g *gatedServer) (release func()) {
	const free = 3 * mebibyte
	release = g.snapshot.Close(g.t)
	wait.Until(g.t, "a snapshot", func() bool {
		g.loop.do(func(loopState) { // the next measurement may come at any time
			g.snapshots.free.Store(&freeSpace{snapshots: -1, logs: free})
			g.snapshots.wanted.Store(true)
			g.loop.maybeSnapshot(0, 0)
		})
		return g.snapshot.Waiting.Load() > 0
	})
	g.logBytes(1, free/3)
	wait.Until(g.t, "a third of the free space in the log", func() bool {
		g.loop.do(func(loopState) {})
		g.logBytes(1, 1) // a member counts the bytes when it applies a later transaction
		return g.loop.ask(g.t.Context(), func(loopState) bool { return g.snapshots.bytes > free/3 })
	})
	return release
}

func fillAuditEvents(g *gatedServer) (release func()) {
	c := newClient(g.t, g.Server)
	open, goal := g.auditLines.Close(g.t), g.audited.Load()+64<<10
	sets := slices.Repeat([]any{sub(int(proto.OpSetData), zktest.Set("/", nil))}, 16<<10)
	for range 4 {
		c.Must(1, proto.OpMulti, multiOf(sets...))
	}
	return func() {
		open()
		wait.Until(g.t, "all audit lines", func() bool { return g.audited.Load() >= goal })
	}
}

func fillEtcdBatches(g *gatedServer) (release func()) {
	var disk zktest.Gate
	release = disk.Close(g.t)
	g.state.Lock()
	g.keys.CommitThen(nil, disk.Pass)
	g.state.Unlock()
	g.awaitHang(&disk)
	g.mustPut(g.t, "k", "v")
	store := g.state.Lock().Etcd()
	defer g.state.Unlock()
	batch := store.TakeBatch()
	batch.Bytes = 64*mebibyte + 1 // so much need not really be written
	g.keys.CommitThen([]*mvcc.Batch{batch}, nil)
	return release
}

// expectBackpressure fills the queue twice. A member gets a write from its leader each time.
func (g *gatedServer) expectBackpressure(b backlog, leader *Server) {
	t, taken := g.t, g.env.Metrics.PrepProcessorQueued
	for round := range 2 {
		release := b.fill(g)
		g.iterate()
		before := taken.Count()
		call := &etcdCall{done: make(chan struct{}, 1)}
		call.Call = replica.Call{Kind: replica.ReadIndex, Caller: call}
		g.loop.in.Push([]inbox.Item{{Kind: inbox.Call, Call: &call.Call}})
		g.iterate()
		assert.Equal(t, b.takesInbox, taken.Count() > before,
			"round %d: the loop takes requests", round)
		if leader != nil {
			g.expectUnreadLink(leader)
		}
		release()
		wait.Until(t, "an answer when there is room", func() bool { return len(call.done) > 0 })
		g.mustPut(t, "k", "v")
		wait.Until(t, "idle files", func() bool {
			return g.loop.log.idle() && !g.snapshots.writing.Load() && !g.loop.audit.Full()
		})
	}
}

func (g *gatedServer) expectUnreadLink(leader *Server) {
	revision, events := leader.mustPut(g.t, "k", "v"), g.ensemble.fromLinks.Events()
	isApplied := func() bool { return g.Status().Revision >= revision }
	wait.Until(g.t, "packets of the leader", func() bool { return len(events) > 0 || isApplied() })
	g.iterate()
	if len(events) == 0 || isApplied() {
		g.t.Error("the loop takes packets from its link, want them to wait")
	}
}

func TestFullBacklogStopsAStandaloneServer(t *testing.T) {
	t.Parallel()
	cfg := etcdConfig(t)
	cfg.TickTime, cfg.Audit = 60_000, true
	g := newGated(t, cfg)
	runServer(t, g.Server)
	for _, b := range backlogs {
		if b.name == "audit events" && level.Short() {
			continue
		}
		t.Run(b.name, func(t *testing.T) {
			g.t = t
			g.expectBackpressure(b, nil)
		})
	}
}

func TestFullBacklogStopsAFollower(t *testing.T) {
	t.Parallel()
	configs := patientConfigs(t)
	configs[0].Audit = true
	afterFirstStart(t, configs[1:]...)
	others := []*hangingServer{startHanging(t, configs[1]), startHanging(t, configs[2])}
	leader := awaitLeaderAmong(t, others...)
	g := newGated(t, configs[0])
	runServer(t, g.Server)
	awaitServing(t, g.Server)
	g.mustPut(t, "k", "v")
	for _, b := range backlogs {
		if b.name == "audit events" && level.Short() {
			continue // the loop asks for them as for the logs during a snapshot
		}
		t.Run(b.name, func(t *testing.T) {
			g.t = t
			g.expectBackpressure(b, leader.Server)
		})
	}
}

// Clients wait long before the backlog of etcd batches is full.
func TestEtcdWritesWaitForFewBatches(t *testing.T) {
	t.Parallel()
	s, _ := startServer(t, etcdConfig(t))
	for range 2 {
		var disk zktest.Gate
		release := disk.Close(t)
		s.state.Lock()
		for range 10 {
			s.keys.CommitThen(nil, disk.Pass)
		}
		s.state.Unlock()
		before := s.Status().Revision
		ctx, cancel := context.WithCancel(t.Context())
		cancel() // a write that need not wait would still go to the loop
		_, err := propose(ctx, s, mvcc.NewRecord(&pb.PutRequest{Key: []byte("k")}))
		release()
		if got := s.mustPut(t, "k", "v"); err != context.Canceled || got != before+1 {
			t.Errorf("got %v and then the revision %d, want only the later put at %d",
				err, got, before+1)
		}
	}
}

// A learner is stuck between the leader's history and UPTODATE.
func TestQueuesOfALearnerThatWritesItsHistory(t *testing.T) {
	t.Parallel()
	configs := patientConfigs(t)
	afterFirstStart(t, configs[1:]...)
	leader, other := newGated(t, configs[2]), newGated(t, configs[1])
	runServer(t, leader.Server)
	runServer(t, other.Server)
	writer, g := newClient(t, leader.Server), newGated(t, configs[0])
	if _, id := leader.Term(); id != leader.id() {
		leader = other
	}
	release := g.epoch.Close(t)
	runServer(t, g.Server)
	g.awaitHang(&g.epoch)
	rounds := leader.roundsFromLog.Load()
	for _, size := range []int{200 << 10, 100 << 10, 0} {
		awaitIdleLog(t, leader.loop)
		writer.Must(1, proto.OpSetData, zktest.Set("/", make([]byte, size)))
	}
	g.loop.do(func(l loopState) { // as from a leader that has no such window
		ping := proto.QuorumPacket{Type: proto.PacketPing, Data: make([]byte, mebibyte)}
		for n := range 8 {
			if n < 7 && g.ensemble.diskIsBehind() {
				t.Errorf("the link is not read after %d MiB, want 8", n)
				return
			}
			l.member.Recv(leader.id(), ping)
		}
		assert.True(t, g.ensemble.diskIsBehind(), "the link is still read after 8 MiB")
	})
	release()
	writer.Must(1, proto.OpCreate, zktest.Create("/last", proto.Persistent))
	wait.Until(t, "the last write", func() bool { return g.exists("/last") })
	if leader.roundsFromLog.Load() == rounds {
		t.Error("the leader has sent 300 KiB from memory, want the rest after 256 KiB from its log")
	}
}

func TestLeaderReadsPastItsLogUpToALimit(t *testing.T) {
	level.NeedAll(t)
	memnet.Test(t, func(t *testing.T) {
		q, txn := newLogQueue(), make([]byte, mebibyte)
		q.inFlight = 1
		leader, _, _ := startHangingEnsemble(t)
		leader.mustPut(t, "k", "v")
		isBehind := func() bool {
			return leader.loop.ask(t.Context(), func(l loopState) bool {
				stuck := *l.loop
				stuck.log = q
				e := &ensemble{loop: &stuck, member: l.member, links: l.links}
				q.appending.Start(0)
				e.now = leader.env.Now() + longWrite
				return e.diskIsBehind()
			})
		}
		for z := range proto.Zxid(127) {
			q.current.Add(z, txn)
		}
		wait.Until(t, "a leader that reads its links with 127 MiB", func() bool {
			return !isBehind()
		})
		q.current.Add(127, txn)
		assert.True(t, isBehind(), "the leader still reads its links with 128 MiB")
	})
}

func TestFollowerIsFedFromTheLogEachTimeItFallsBehind(t *testing.T) {
	level.NeedAll(t)
	t.Parallel()
	leader, slow, _ := startHangingEnsemble(t, "zebu.fastFailover=false", "tickTime=60000")
	writer, value := newClient(t, leader.Server), zktest.Set("/", make([]byte, 1_000_000))
	isBehind := func() bool {
		return leader.loop.ask(t.Context(), func(l loopState) bool {
			_, needsLog := l.member.NeededLog()
			return needsLog
		})
	}
	for round := range 2 {
		wait.Until(t, "followers that are up to date", func() bool { return !isBehind() })
		resume := slow.hangLoop(t, false)
		for n := 0; !isBehind(); n++ {
			if n > 120 { // the sockets and the follower's inbox take some
				t.Fatalf("round %d: %d MB wait in memory, want about 32", round, n)
			}
			writer.Must(1, proto.OpSetData, value)
		}
		resume()
	}
}

func TestMembersShareTheLimitOfRequestsInFlight(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		leader, a, b := startHangingEnsemble(t, "globalOutstandingLimit=100")
		for _, s := range []*hangingServer{leader, a, b} {
			s.loop.do(func(loopState) {})
			if got := s.clients.RequestLimit(); got != 50 {
				t.Errorf("member %d: got the limit %d, want 50", s.id(), got)
			}
		}
	})
}

func TestEtcdWritesWaitForAdmissionWithinLimits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := &etcdAPI{loop: &loopHandle{turns: admission.New(1)}}
		flood := admission.NewContext(t.Context(), new(admission.Client))
		other := admission.NewContext(t.Context(), new(admission.Client))
		await := func(ctx context.Context, cost int64) <-chan time.Duration {
			took, began := make(chan time.Duration, 1), time.Now()
			go func() {
				_, err := a.awaitAdmission(ctx, cost)
				if err != rpctypes.ErrGRPCRequestTooManyRequests {
					t.Errorf("got %v, want %v", err, rpctypes.ErrGRPCRequestTooManyRequests)
				}
				took <- time.Since(began)
			}()
			synctest.Wait()
			return took
		}
		for range 2 {
			inFlight, err := a.awaitAdmission(other, 16*mebibyte)
			require.NoError(t, err)
			first, second := await(flood, 128*mebibyte), await(flood, mebibyte)
			third := await(other, mebibyte)
			got := []time.Duration{<-first, <-second, <-third}
			want := []time.Duration{7 * time.Second, 0, 7 * time.Second}
			if !slices.Equal(got, want) {
				t.Errorf("the writes have waited for %v, want %v", got, want)
			}
			a.loop.turns.EndWrite(inFlight, false)
		}
	})
}
