package server

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest"

	"zebu/conf"
	"zebu/internal/monitor/status"
	"zebu/internal/sys/vfs"
	"zebu/mvcc"
	"zebu/proto"
	"zebu/replica"
	"zebu/server/internal/env"
	"zebu/server/internal/inbox"
	"zebu/server/internal/keyspace"
	"zebu/storage"
	"zebu/storage/datadir"
	"zebu/test/harness/memnet"
	"zebu/test/harness/must"
	"zebu/test/harness/wait"
	"zebu/test/harness/zktest"
	"zebu/test/harness/zoocfg"
)

// hangingServer is a server whose disk can hang.
type hangingServer struct {
	*Server
	stop     func() error
	disk     zktest.Gate // for all operations
	syncs    zktest.Gate
	logSyncs zktest.Gate
}

func startHanging(t *testing.T, cfg *conf.Config, options ...zap.Option) *hangingServer {
	h := &hangingServer{}
	fsys := vfs.NewFaulty(unsynced, func(op vfs.Op, name string) *vfs.Fault {
		if strings.Contains(name, "historyEnd") {
			return nil // it is written under a mutex, whose waiters would stop a virtual clock
		}
		h.disk.Pass()
		if op == vfs.OpSync {
			h.syncs.Pass()
		}
		if op == vfs.OpSync && isLog(name) {
			h.logSyncs.Pass()
		}
		return nil
	})
	log := zaptest.NewLogger(t, zaptest.Level(zap.InfoLevel)).Named(fmt.Sprint(cfg.Quorum.ServerID))
	h.Server, h.stop = startWith(t, Options{Config: cfg, Log: log.WithOptions(options...), FS: fsys})
	return h
}

// hangingConfigs returns the configurations of an ensemble.
func hangingConfigs(t *testing.T, n int, lines ...string) []*conf.Config {
	return editedConfigs(t, n, func(text string) string { return text + strings.Join(lines, "\n") })
}

// afterFirstStart gives members the files of an unused ensemble, so that they need no other voter.
func afterFirstStart(t *testing.T, configs ...*conf.Config) []*conf.Config {
	for _, cfg := range configs {
		store := must.Get(storage.Open(datadir.StorageOptions(cfg, zap.NewNop())))(t)
		require.NoError(t, errors.Join(store.SetVoters(""), store.SetAcceptedEpoch(1),
			store.SetCurrentEpoch(1), store.Close()))
	}
	return configs
}

// editedConfigs is hangingConfigs with any change to the text of zoo.cfg.
func editedConfigs(t *testing.T, n int, edit func(string) string) (all []*conf.Config) {
	port := memnet.Ports(t, 3*n)
	text := productionTimeouts + "maxSessionTimeout=120000\nforceSync=no\n" +
		"preAllocSize=1024\nstandaloneEnabled=false\n4lw.commands.whitelist=*\n"
	for i := range n {
		p := port + 3*i
		text += fmt.Sprintf("server.%d=127.0.0.1:%d:%d;127.0.0.1:%d\n", i+1, p, p+1, p+2)
	}
	text = edit(text)
	for i := range n {
		dir := t.TempDir()
		cfg := zoocfg.LoadMember(t, dir, i+1, text+"\ndataDir="+dir)
		cfg.Etcd.Addr = conf.Address("127.0.0.1", 0)
		all = append(all, cfg)
	}
	return all
}

// nearRoundTrip is that of members on one host, which do not commit early by default.
const nearRoundTrip = 50 * time.Microsecond

// reportRoundTrip sets what the members measure on their quorum links, in virtual time.
func reportRoundTrip(t *testing.T, all []*conf.Config, d time.Duration) {
	for _, cfg := range all {
		memnet.ReportRoundTrip(t, cfg.Quorum.Self().Addrs[0].Quorum, d)
	}
}

// startHangingEnsemble starts three members. In virtual time their links are distant, so they
// commit early.
func startHangingEnsemble(t *testing.T, lines ...string) (leader, a, b *hangingServer) {
	leader, followers := startHangingMembers(t, hangingConfigs(t, 3, lines...))
	return leader, followers[0], followers[1]
}

// startHangingMembers waits until all members serve.
func startHangingMembers(
	t *testing.T, configs []*conf.Config, options ...zap.Option,
) (leader *hangingServer, followers []*hangingServer) {
	var all []*hangingServer
	for _, cfg := range configs {
		all = append(all, startHanging(t, cfg, options...))
	}
	return awaitRoles(t, all)
}

func awaitRoles(
	t *testing.T, all []*hangingServer,
) (leader *hangingServer, followers []*hangingServer) {
	wait.Until(t, "a leader with all followers", func() bool {
		leader, followers = nil, nil
		for _, s := range all {
			switch st := s.Server.Server(); {
			case !st.Serving:
			case st.Mode == status.Leader:
				leader = s
			default:
				followers = append(followers, s)
			}
		}
		return leader != nil && len(followers) == len(all)-1
	})
	return leader, followers
}

// hangLoop stops the loop until resume is called or the test ends.
func (s *Server) hangLoop(t *testing.T, withStateLock bool) (resume func()) {
	var g zktest.Gate
	resume = g.Close(t)
	go s.loop.doOrStop(func(loopState) error {
		if withStateLock {
			s.state.Lock()
			defer s.state.Unlock()
		}
		g.Pass()
		return nil
	})
	wait.Until(t, "the loop hangs", func() bool { return g.Waiting.Load() == 1 })
	return resume
}

// checkUnhealthy waits until ruok fails, and checks that all other health checks fail too.
func checkUnhealthy(t *testing.T, s *Server, reason string) {
	t.Helper()
	wait.Until(t, "ruok fails", func() bool { return !strings.Contains(word(t, s, "ruok"), "imok") })
	got := word(t, s, "srvr")
	if !strings.HasPrefix(got, status.ErrNotServing) || !strings.Contains(got, reason) {
		t.Errorf("srvr: %q, want %q", got, reason)
	}
	for _, name := range []string{"mntr", "stat", "ruok"} {
		assert.Equal(t, status.ErrNotServing+"\n", word(t, s, name), name)
	}
	assert.Equal(t, "null", word(t, s, "isro"), "isro")
	s.Report().Gauges() // for Prometheus and the AdminServer; neither may hang
	s.Dirs()
	assert.False(t, s.Responsive(), "the etcd API is healthy")
	assert.False(t, s.Status().Serving, "the etcd API is healthy")
}

func awaitHealthy(t *testing.T, s *Server) {
	t.Helper()
	wait.Until(t, "the server is healthy", func() bool {
		st := s.Server()
		return st.Serving && len(st.Problems) == 0 && word(t, s, "ruok") == "imok"
	})
}

// readUntilClosed reads a node again and again until the server ends the connection.
func readUntilClosed(r *zktest.Client, path string) {
	wait.Until(r.T, "the end of the connection", func() bool {
		_, err := r.Conn.Write(zktest.Encode([][]byte{zktest.Request(1, proto.OpExists, zktest.Read(path, false))}))
		return err != nil || r.Recv() == nil
	})
}

func TestHungFollowerClosesBeforeSessionExpires(t *testing.T) {
	t.Parallel()
	memnet.Run(t, "without the state lock", func(t *testing.T) { testHungFollower(t, false) })
	t.Run("with the state lock", func(t *testing.T) { // its waiters would stop a virtual clock
		t.Parallel()
		testHungFollower(t, true, shortTicks)
	})
}

// shortTicks is for the tests that must wait for ticks in real time. No link times out.
const shortTicks = "tickTime=500\ninitLimit=200\nsyncLimit=200"

func testHungFollower(t *testing.T, withStateLock bool, lines ...string) {
	leader, follower, _ := startHangingEnsemble(t, lines...)
	holder, idle := zktest.Dial(t, follower.Server), newClient(t, follower.Server)
	holder.Connect(4000)
	holder.Must(1, proto.OpCreate, zktest.Create("/lock", proto.Ephemeral))
	var tree *TreeWatch
	follower.loop.do(func(loopState) { tree = follower.WatchTree(nil) })
	resume := follower.hangLoop(t, withStateLock)
	readUntilClosed(holder, "/lock")
	assert.True(t, leader.exists("/lock"),
		"the client has noticed only after it had lost its lock")
	idle.Closed()
	checkUnhealthy(t, follower.Server, "no progress")
	_, err := follower.Renew(t.Context(), 1)
	assert.ErrorIs(t, err, keyspace.ErrTryElsewhere, "etcd keepalive")
	if address, _ := tree.Leader(); address != "" {
		t.Errorf("discovery knows the leader %s", address)
	}
	if _, ok := zktest.Dial(t, follower.Server).Resume(0, make([]byte, 16), 0); ok {
		t.Error("a new client is accepted")
	}
	resume()
	awaitHealthy(t, follower.Server)
	newClient(t, follower.Server).Must(1, proto.OpCreate, zktest.Create("/n", proto.Persistent))
}

// TestResumedMember makes the time jump for a member whose watchdog has not run. That is the state
// of a process that has been suspended. Either a reader or the loop is the first to continue. No
// session lease tells them whether the sessions are alive.
func TestResumedMember(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		s := startHanging(t, hangingConfigs(t, 1, "zebu.fastFailover=false")[0]).Server
		awaitServing(t, s)
		reader, idle := newClient(t, s), newClient(t, s)
		resume := s.hangLoop(t, false)
		s.progress.Record(s.env.Now() - zktest.LongSession)
		reader.Send(zktest.Request(proto.XidPing, proto.OpPing, nil))
		reader.Closed()
		resume()
		idle.Closed()
	})
}

// TestReplacedLeaderRenewsNoLease lets a keepalive wait for a leader that hangs until the others
// have elected a new one. It runs in real time, because the loop waits for a mutex.
func TestReplacedLeaderRenewsNoLease(t *testing.T) {
	t.Parallel()
	leader, a, _ := startHangingEnsemble(t, shortTicks, "syncLimit=4")
	grant := mvcc.NewRecord(&pb.LeaseGrantRequest{ID: 7, TTL: 60})
	_, err := propose(t.Context(), leader, grant)
	require.NoError(t, err)
	epoch, _ := a.Term()
	// The loop waits for its lock, so that the iteration begins afterwards.
	require.NoError(t, leader.ensemble.fromLinks.Acquire())
	resume := sync.OnceFunc(leader.ensemble.fromLinks.Release)
	defer resume()
	call := &etcdCall{done: make(chan struct{}, 1)}
	call.Call = replica.Call{Kind: replica.Renew, Lease: 7, Caller: call}
	leader.loop.in.Push([]inbox.Item{{Kind: inbox.Call, Call: &call.Call}})
	wait.Until(t, "a new leader", func() bool {
		now, id := a.Term()
		return now > epoch && id != proto.NoServer && leader.progress.Gap(leader.env.Now()) > 2500
	})
	resume()
	<-call.done
	if call.Err == nil {
		t.Errorf("the old leader has renewed the lease for %d s", call.Value)
	}
}

func TestHungStandaloneServerKeepsSessions(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		s := startHanging(t, etcdConfig(t))
		writer, reader := newClient(t, s.Server), zktest.Dial(t, s.Server)
		reader.Connect(zktest.LongSession)
		release := s.disk.Close(t)
		writer.Send(zktest.Request(1, proto.OpCreate, zktest.Create("/n", proto.Persistent)))
		checkUnhealthy(t, s.Server, "transaction log")
		reader.Send(zktest.Request(proto.XidPing, proto.OpPing, nil))
		_ = reader.Conn.SetReadDeadline(time.Now().Add(100 * time.Millisecond))
		if _, err := reader.Conn.Read(make([]byte, 1)); !zktest.IsTimeout(err) {
			t.Fatalf("the reader does not wait for the loop: %v", err)
		}
		release()
		for _, r := range []*zktest.Client{writer, reader} {
			hdr, _ := r.Reply()
			assert.Equal(t, proto.OK, hdr.Err)
		}
		awaitHealthy(t, s.Server)
	})
}

// The loop does not wait for Badger, so it makes progress.
func TestHungKeySpaceIsUnhealthy(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		s := startHanging(t, etcdConfig(t)).Server
		var disk zktest.Gate
		release := disk.Close(t)
		s.state.Lock()
		for range 10 { // more than clients may wait behind
			s.keys.CommitThen(nil, disk.Pass)
		}
		s.state.Unlock()
		wait.Until(t, "the etcd API is unhealthy", func() bool { return !s.Responsive() })
		problems := fmt.Sprint(s.Server().Problems)
		assert.Contains(t, problems, "its etcd keys")
		release()
		awaitHealthy(t, s)
	})
}

func TestHungEpochWriteIsUnhealthy(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		configs := hangingConfigs(t, 3)
		afterFirstStart(t, configs[1:]...)
		s := startHanging(t, configs[2])
		release := s.syncs.Close(t)
		startHanging(t, configs[1])
		checkUnhealthy(t, s.Server, "an epoch or configuration write")
		release()
		awaitHealthy(t, s.Server)
	})
}

func TestHungServerReportsMetrics(t *testing.T) {
	t.Parallel()
	s, _ := startServer(t, etcdConfig(t))
	defer s.hangLoop(t, true)()
	s.progress.Record(s.env.Now() - env.Millis(s.env.WorkLimit()) - s.progress.Limit)
	var reported atomic.Bool
	go func() {
		s.Report().Monitor(func(string, any) {})
		reported.Store(s.WriteEtcdMetrics(io.Discard) == nil)
	}()
	wait.Until(t, "the metrics are complete", reported.Load)
}

// Calls that begin before the server counts as hung must not wait for its state lock either. The
// test runs in real time, because they wait for a mutex.
func TestHungServerHoldsNoEtcdCall(t *testing.T) {
	t.Parallel()
	s, _ := startServer(t, etcdConfig(t))
	put := &pb.PutRequest{Key: []byte("k"), Value: make([]byte, 1<<20)}
	lagging := s.OpenWatches()
	defer lagging.Close()
	lagging.Create(&pb.WatchCreateRequest{Key: put.Key})
	for range 5 { // more than a stream accepts
		must.Get(propose(t.Context(), s, mvcc.NewRecord(put)))(t)
	}
	resume := s.hangLoop(t, true)
	defer resume()
	var calls sync.WaitGroup
	calls.Go(func() { assert.False(t, s.Read(func(*mvcc.Store) {}), "a read") })
	calls.Go(func() {
		keep := &pb.PutRequest{Key: put.Key, IgnoreValue: true}
		_, err := propose(t.Context(), s, mvcc.NewRecord(keep))
		assert.ErrorIs(t, err, errStalled, "a put with ignore_value")
	})
	calls.Go(func() { assert.NoError(t, errorOnly(lagging.Next(t.Context())), "a lagging watch") })
	s.progress.Record(s.env.Now() - env.Millis(s.env.WorkLimit()) - s.progress.Limit)
	calls.Wait()

	resume()
	awaitHealthy(t, s)
	revision := must.Get(propose(t.Context(), s, mvcc.NewRecord(put)))(t).Revision
	for seen := int64(0); seen < revision; {
		for _, r := range must.Get(lagging.Next(t.Context()))(t) {
			seen = r.Events[len(r.Events)-1].Kv.ModRevision
		}
	}
}
