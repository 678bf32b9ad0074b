package server

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.uber.org/zap/zaptest"

	"zebu/conf"
	"zebu/internal/dev/freeport"
	"zebu/internal/sys/vfs"
	"zebu/mvcc"
	"zebu/proto"
	"zebu/replica"
	"zebu/status"
)

// gate blocks its callers while it is closed.
type gate struct {
	closed  atomic.Pointer[chan struct{}]
	waiting atomic.Int64
}

func (g *gate) pass() {
	if c := g.closed.Load(); c != nil {
		g.waiting.Add(1)
		defer g.waiting.Add(-1)
		<-*c
	}
}

// close closes the gate until open is called or the test ends.
func (g *gate) close(t *testing.T) (open func()) {
	c := make(chan struct{})
	g.closed.Store(&c)
	open = sync.OnceFunc(func() { close(c) })
	t.Cleanup(open)
	return open
}

// hangingServer is a server whose disk can hang.
type hangingServer struct {
	*Server
	disk  gate // for all operations
	syncs gate
}

func startHanging(t *testing.T, cfg *conf.Config) *hangingServer {
	h := &hangingServer{}
	fsys := vfs.NewFaulty(vfs.OS, func(op vfs.Op, _ string) *vfs.Fault {
		h.disk.pass()
		if op == vfs.OpSync {
			h.syncs.pass()
		}
		return nil
	})
	h.Server, _ = startWith(t, Options{Config: cfg, Log: zaptest.NewLogger(t), FS: fsys})
	return h
}

// hangingConfigs returns the configurations of an ensemble. Unless the lines say otherwise, no link
// times out during a test.
func hangingConfigs(t *testing.T, n int, lines ...string) (all []*conf.Config) {
	port, err := freeport.NextRange(3 * n)
	text := "tickTime=500\ninitLimit=200\nsyncLimit=200\nmaxSessionTimeout=60000\nforceSync=no\n" +
		"preAllocSize=1024\nstandaloneEnabled=false\n4lw.commands.whitelist=*\n"
	for i := range n {
		p := port + 3*i
		text += fmt.Sprintf("server.%d=127.0.0.1:%d:%d;127.0.0.1:%d\n", i+1, p, p+1, p+2)
	}
	text += strings.Join(lines, "\n")
	for i := range n {
		dir := t.TempDir()
		file := filepath.Join(dir, "zoo.cfg")
		err = errors.Join(err, os.WriteFile(file, []byte(text+"\ndataDir="+dir), 0o600),
			os.WriteFile(filepath.Join(dir, "myid"), fmt.Append(nil, i+1), 0o600))
		cfg, loadErr := conf.Load(conf.Options{File: file})
		if err := errors.Join(err, loadErr); err != nil {
			t.Fatal(err)
		}
		cfg.Etcd.Addr = conf.Address("127.0.0.1", 0)
		all = append(all, cfg)
	}
	return all
}

// startHangingEnsemble starts three members.
func startHangingEnsemble(t *testing.T, lines ...string) (leader, a, b *hangingServer) {
	var all, followers []*hangingServer
	for _, cfg := range hangingConfigs(t, 3, lines...) {
		all = append(all, startHanging(t, cfg))
	}
	await(t, "a leader with two followers", func() bool {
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
		return leader != nil && len(followers) == 2
	})
	return leader, followers[0], followers[1]
}

// hangLoop stops the loop until resume is called or the test ends.
func (s *Server) hangLoop(t *testing.T, withStateLock bool) (resume func()) {
	var g gate
	resume = g.close(t)
	go s.loop.do(func() error {
		if withStateLock {
			s.state.Lock()
			defer s.state.Unlock()
		}
		g.pass()
		return nil
	})
	await(t, "the loop hangs", func() bool { return g.waiting.Load() == 1 })
	return resume
}

// checkUnhealthy waits until ruok fails, and checks that all other health checks fail too.
func checkUnhealthy(t *testing.T, s *Server, reason string) {
	t.Helper()
	await(t, "ruok fails", func() bool { return !strings.Contains(word(t, s, "ruok"), "imok") })
	for _, name := range []string{"srvr", "mntr", "stat", "ruok"} {
		got := word(t, s, name)
		if !strings.HasPrefix(got, status.ErrNotServing) || !strings.Contains(got, reason) {
			t.Errorf("%s: %q, want %q", name, got, reason)
		}
	}
	if got := word(t, s, "isro"); got != "null" {
		t.Errorf("isro: %q", got)
	}
	s.Report().Gauges() // for Prometheus and the AdminServer; neither may hang
	s.Dirs()
	if s.Responsive() || s.Status().Serving {
		t.Error("the etcd API is healthy")
	}
}

func awaitHealthy(t *testing.T, s *Server) {
	t.Helper()
	await(t, "the server is healthy", func() bool {
		st := s.Server()
		return st.Serving && len(st.Problems) == 0 && word(t, s, "ruok") == "imok"
	})
}

// readUntilClosed reads a node again and again until the server ends the connection.
func (r *raw) readUntilClosed(path string) {
	await(r.t, "the end of the connection", func() bool {
		_, err := r.nc.Write(encode([][]byte{request(1, proto.OpExists, readReq(path, false))}))
		return err != nil || r.recv() == nil
	})
}

func TestHungFollowerClosesBeforeSessionExpires(t *testing.T) {
	for _, withStateLock := range []bool{false, true} {
		t.Run(fmt.Sprint("state lock ", withStateLock), func(t *testing.T) {
			t.Parallel()
			leader, follower, _ := startHangingEnsemble(t)
			holder, idle := dialRaw(t, follower.Server), newClient(t, follower.Server)
			holder.connect(4000)
			holder.must(1, proto.OpCreate, createReq("/lock", proto.Ephemeral))
			watches := follower.OpenWatches()
			resume := follower.hangLoop(t, withStateLock)
			holder.readUntilClosed("/lock")
			if !leader.exists("/lock") {
				t.Error("the client has noticed only after it had lost its lock")
			}
			idle.closed()
			checkUnhealthy(t, follower.Server, "no progress")
			if _, err := watches.Next(t.Context()); !errors.Is(err, errStalled) {
				t.Errorf("etcd watch: %v", err)
			}
			if _, err := follower.Renew(t.Context(), 1); !errors.Is(err, errStalled) {
				t.Errorf("etcd keepalive: %v", err)
			}
			if address, _ := (&TreeWatch{s: follower.Server}).Leader(); address != "" {
				t.Errorf("discovery knows the leader %s", address)
			}
			if _, ok := dialRaw(t, follower.Server).resume(0, make([]byte, 16), 0); ok {
				t.Error("a new client is accepted")
			}
			resume()
			awaitHealthy(t, follower.Server)
			newClient(t, follower.Server).must(1, proto.OpCreate, createReq("/n", proto.Persistent))
		})
	}
}

// TestResumedMember makes the time jump for a member whose watchdog has not run. That is the state
// of a process that has been suspended. Either a reader or the loop is the first to continue.
func TestResumedMember(t *testing.T) {
	t.Parallel()
	s := startHanging(t, hangingConfigs(t, 1)[0]).Server
	awaitServing(t, s)
	reader, idle := newClient(t, s), newClient(t, s)
	resume := s.hangLoop(t, false)
	s.progress.timer.Stop()
	s.progress.last.Add(-longSession)
	reader.send(request(proto.XidPing, proto.OpPing, nil))
	reader.closed()
	resume()
	idle.closed()
}

// TestReplacedLeaderRenewsNoLease lets a keepalive wait for a leader that hangs until the others
// have elected a new one.
func TestReplacedLeaderRenewsNoLease(t *testing.T) {
	t.Parallel()
	leader, a, _ := startHangingEnsemble(t, "syncLimit=4")
	grant := mvcc.NewRecord(&pb.LeaseGrantRequest{ID: 7, TTL: 60})
	if _, err := leader.Propose(t.Context(), grant); err != nil {
		t.Fatal(err)
	}
	epoch, _ := a.Term()
	// The loop waits for its lock, so that the iteration begins afterwards.
	leader.ensemble.fromLinks.mu.Lock()
	resume := sync.OnceFunc(leader.ensemble.fromLinks.mu.Unlock)
	defer resume()
	call := &etcdCall{done: make(chan struct{}, 1)}
	call.Call = replica.Call{Kind: replica.Renew, Lease: 7, Handle: call}
	leader.loop.in.push([]item{{kind: itemCall, call: call}})
	await(t, "a new leader", func() bool {
		now, id := a.Term()
		return now > epoch && id != proto.NoServer && leader.progress.gap(leader.now()) > 2500
	})
	resume()
	if <-call.done; call.Err == nil {
		t.Errorf("the old leader has renewed the lease for %d s", call.Value)
	}
}

func TestHungStandaloneServerKeepsSessions(t *testing.T) {
	t.Parallel()
	s := startHanging(t, etcdConfig(t))
	writer, reader := newClient(t, s.Server), dialRaw(t, s.Server)
	reader.connect(longSession)
	release := s.disk.close(t)
	writer.send(request(1, proto.OpCreate, createReq("/n", proto.Persistent)))
	checkUnhealthy(t, s.Server, "transaction log")
	reader.send(request(proto.XidPing, proto.OpPing, nil))
	await(t, "the reader waits", connOf(t, s.Server, reader).paused.Load)
	release()
	for _, r := range []*raw{writer, reader} {
		if hdr, _ := r.reply(); hdr.Err != proto.OK {
			t.Error(hdr.Err)
		}
	}
	awaitHealthy(t, s.Server)
}

func TestSessionLimit(t *testing.T) {
	p := newProgress(2000, 0)
	defer p.timer.Stop()
	for _, c := range []struct {
		timeout, want proto.Millis
		role          proto.PeerState
	}{
		{4000, 1000, proto.Following},
		{4000, 2666, proto.Leading},
		{40_000, 4000, proto.Observing},
		{100, 750, proto.Following}, // an idle loop must not close connections
	} {
		if got := p.sessionLimit(c.timeout, c.role); got != c.want {
			t.Errorf("%v with timeout %d: %d, want %d", c.role, c.timeout, got, c.want)
		}
	}
}

func TestDiskQueryReturnsPreviousValue(t *testing.T) {
	t.Parallel()
	var q diskQuery[int]
	await(t, "the first value", func() bool { return q.get(func() int { return 1 }) == 1 })
	var disk gate
	disk.close(t)
	for range 100 {
		if got := q.get(func() int { disk.pass(); return 2 }); got != 1 {
			t.Fatal(got)
		}
	}
	if n := disk.waiting.Load(); n > 1 {
		t.Errorf("%d goroutines wait for the disk", n)
	}
}

// The loop does not wait for Badger, so it makes progress.
func TestHungKeySpaceIsUnhealthy(t *testing.T) {
	t.Parallel()
	s := startHanging(t, etcdConfig(t)).Server
	var disk gate
	release := disk.close(t)
	for range queueLimit + 2 {
		s.etcd.queue.push(etcdJob{then: disk.pass})
	}
	await(t, "the etcd API is unhealthy", func() bool { return !s.Responsive() })
	if problems := fmt.Sprint(s.Server().Problems); !strings.Contains(problems, "its etcd keys") {
		t.Errorf("the problems are %s", problems)
	}
	release()
	awaitHealthy(t, s)
}

func TestHungEpochWriteIsUnhealthy(t *testing.T) {
	t.Parallel()
	configs := hangingConfigs(t, 3)
	s := startHanging(t, configs[2])
	release := s.syncs.close(t)
	startHanging(t, configs[1])
	checkUnhealthy(t, s.Server, "a write of an epoch")
	release()
	awaitHealthy(t, s.Server)
}
