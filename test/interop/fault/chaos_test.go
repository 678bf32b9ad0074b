package fault

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"

	"zebu/proto"
	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
	"zebu/test/harness/wait"
)

// TestStorms runs waves of overlapping faults under load. A seed fixes the settings and the plan of
// the faults, but not the timing of the processes. Even seeds run "zebu etcd".
//
// CHAOS_SEEDS lists seeds and ranges. Without it, CHAOS_MINUTES runs random ones for that time. The
// logs of a chaos run that fails are kept in the directory CHAOS_LOGS.
func TestStorms(t *testing.T) {
	seeds, err := parseSeeds(os.Getenv("CHAOS_SEEDS"))
	require.NoError(t, err)
	minutes, err := strconv.ParseFloat(cmp.Or(os.Getenv("CHAOS_MINUTES"), "0"), 64)
	require.NoError(t, err)
	if len(seeds) == 0 && minutes > 0 {
		end := time.Now().Add(time.Duration(minutes * float64(time.Minute)))
		for seed := rand.Uint64N(1e9); time.Now().Before(end); seed++ {
			runSeed(t, seed)
		}
		return
	}
	if len(seeds) == 0 {
		seeds = defaultSeeds
	}
	for _, seed := range seeds {
		runSeed(t, seed)
	}
}

// defaultSeeds are a short chaos run with read-only servers, and one without local sessions.
var defaultSeeds = []uint64{1, 4}

// parseSeeds parses a list such as "1..3,7".
func parseSeeds(list string) (seeds []uint64, err error) {
	for _, item := range strings.Fields(strings.ReplaceAll(list, ",", " ")) {
		first, last, isRange := strings.Cut(item, "..")
		if !isRange {
			last = first
		}
		from, errFrom := strconv.ParseUint(first, 10, 63)
		to, errTo := strconv.ParseUint(last, 10, 63)
		if errFrom != nil || errTo != nil || to < from {
			return nil, fmt.Errorf("seeds: got %q, want a number or a range such as 1..9", item)
		}
		for seed := from; seed <= to; seed++ {
			seeds = append(seeds, seed)
		}
	}
	// A second test of the same name gets a suffix, and would not be found in the namespace.
	slices.Sort(seeds)
	return slices.Compact(seeds), nil
}

// chaosWaves is enough for each kind of fault, because a wave has at least two.
const chaosWaves = 6

func runSeed(t *testing.T, seed uint64) {
	name := fmt.Sprint(seed)
	t.Run("seed="+name, func(t *testing.T) {
		peertest.RequirePeer(t, peers.CanDelaySyncs())
		t.Setenv("CHAOS_SEEDS", name) // for the process in the namespace
		r := rand.New(rand.NewPCG(seed, 0))
		s := newChaosRun(t, drawSettings(seed, r), peertest.Zebu(t))
		if s == nil {
			return
		}
		atRest := s.usageAtRest()
		verifyBackup := s.startBackup(seed)
		s.startLoad(seed)
		for _, wave := range planWaves(r, chaosWaves) {
			s.awaitProgress()
			if s.readOnly {
				prolongIsolation(wave)
			}
			s.runWave(wave)
		}
		s.restoreMembers()
		s.verify()
		verifyBackup()
		s.verifyNoLeaks(atRest)
	})
}

// settings are the switches of a chaos run, and the guarantees that follow from them.
type settings struct {
	members   int
	etcdFlags bool // the members run "zebu etcd"
	leases    bool // the members have leases and claims for sessions
	local     bool // a new session is local, until it creates an ephemeral node
	readOnly  bool // a member without a leader serves reads
	audit     bool // the members' logs have a line for each write
	loopback  bool // the members have no network namespaces, and serve no metrics
	// recoveryLimit limits each wait for the members. The default is healLimit.
	recoveryLimit time.Duration
	lines         []string // for zoo.cfg; they replace those with the same key
}

func drawSettings(seed uint64, r *rand.Rand) settings {
	// The fourth member of a zoo.cfg leaves three voters when it is an observer or removed.
	s := settings{members: 4}
	r.IntN(4)              // the fixed seeds were chosen with this draw
	s.leases = seed%5 != 0 // otherwise the members have ZooKeeper's timing
	s.audit = seed%3 == 1
	if seed%2 == 0 {
		s.members, s.etcdFlags = 3, true
	}
	// Read-only clients need local sessions, and "zebu etcd" takes no system properties.
	mode := r.IntN(3)
	s.local, s.readOnly = mode != 2, mode == 0 && !s.etcdFlags
	s.lines = []string{
		fmt.Sprint("localSessionsEnabled=", s.local),
		fmt.Sprint("localSessionsUpgradingEnabled=", s.local),
		fmt.Sprint("snapCount=", []int{500, 5000, 100000}[r.IntN(3)]),
		fmt.Sprint("zebu.fastFailover=", s.leases),
		peers.EarlyCommitLine(seed%8 < 6),
		fmt.Sprint("audit.enable=", s.audit),
		"admin.enableServer=true", // each member has its own network namespace
	}
	if !s.etcdFlags {
		s.lines = append(s.lines, "reconfigEnabled=true")
	}
	return s
}

// chaosRun is an ensemble, its clients, and the state of its faults.
type chaosRun struct {
	*peertest.Ensemble
	settings
	network  *peertest.NamespaceNetwork // nil with loopback
	operator *clientv3.Client           // changes the members of "zebu etcd"

	hurry            atomic.Bool // a fault is about to begin, and should meet requests in flight
	paused, stopping map[*peers.Server]bool
	slowed           map[*peers.Server]func() error // ends the slow disk
	emptied          *peertest.Member               // it may still lack the data
	leaving          *peertest.Member               // after its removal it exits, or cannot start

	zk, etcd              *record
	pipeliners            []*pipeliner
	callers               []*etcdCaller        // one for each member
	survivor              proto.ConnectRequest // resumes the session that outlasts all faults
	stopLoad, stopWatches func()
}

const (
	prometheus  = "org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider"
	metricsPort = 7000 // each member has its own address
)

// newChaosRun starts the members. It returns nil if the test has run in another process.
func newChaosRun(t *testing.T, set settings, program *peers.Zebu) *chaosRun {
	lines := []string{
		"tickTime=200", "initLimit=50", "syncLimit=10", "preAllocSize=1024",
		fmt.Sprint("maxSessionTimeout=", survivorTimeout.Milliseconds()),
		strings.TrimPrefix(peertest.SuperDigest, "zookeeper."), // "zebu etcd" takes no properties
	}
	var network *peertest.NamespaceNetwork
	if !set.loopback {
		network = peertest.NewNamespaceNetwork(t, set.members)
		if network == nil {
			return nil
		}
		lines = append(lines, "metricsProvider.className="+prometheus,
			fmt.Sprint("metricsProvider.httpPort=", metricsPort))
	}
	set.recoveryLimit = cmp.Or(set.recoveryLimit, healLimit)
	t.Logf("%+v", set)
	s := &chaosRun{
		Ensemble: peertest.NewEmptyEnsemble(t, append(lines, set.lines...)...),
		settings: set,
		network:  network,
		paused:   map[*peers.Server]bool{},
		stopping: map[*peers.Server]bool{},
		slowed:   map[*peers.Server]func() error{},
	}
	t.Cleanup(s.checkLogs)
	s.Properties = []string{fmt.Sprint("readonlymode.enabled=", set.readOnly)}
	s.Standalone, s.KeepConfig = set.etcdFlags, true
	var etcdAddrs []string
	for range set.members {
		m := s.AddServer(program)
		m.EtcdPort = peertest.FreePort(t)
		s.install(m, program)
		etcdAddrs = append(etcdAddrs, m.EtcdAddr())
	}
	for _, m := range s.Members {
		s.Launch(m.ID)
	}
	s.awaitAllServe()
	s.operator = dialEtcd(t, etcdAddrs...)
	return s
}

// install sets the program of the member's next start.
func (s *chaosRun) install(m *peertest.Member, program *peers.Zebu) {
	m.Factory = program
	if s.etcdFlags {
		m.Factory = etcdFactory{program.Binary, s.Ensemble, m, s.hasFormed}
	}
	if !s.loopback {
		s.network.Attach(m)
	}
	m.Lines = []string{peers.NoDataDir}
	if !s.etcdFlags {
		m.Lines = []string{"etcd.clientPortAddress=" + m.ClientHost}
	}
}

// etcdFactory starts a member with etcd's flags. It serves ZooKeeper's clients too.
type etcdFactory struct {
	binary    string
	e         *peertest.Ensemble
	m         *peertest.Member
	hasFormed func() bool // reports whether the cluster exists already
}

func (s *chaosRun) hasFormed() bool { return s.operator != nil }

func (etcdFactory) Name() string { return "zebu etcd" }

func peerURL(m *peertest.Member) string { return fmt.Sprintf("http://%s:%d", m.Host, m.QuorumPort) }

func (f etcdFactory) Command(cfg string, _ []string) *exec.Cmd {
	var cluster []string
	for _, o := range f.e.Members {
		cluster = append(cluster, fmt.Sprintf("m%d=%s", o.ID, peerURL(o)))
	}
	state := "new"
	if f.hasFormed() {
		state = "existing"
	}
	clientURL := "http://" + f.m.EtcdAddr()
	return exec.Command(f.binary, "etcd", "--zookeeper-config="+cfg,
		fmt.Sprint("--name=m", f.m.ID), "--data-dir="+f.m.DataDir(),
		"--initial-cluster="+strings.Join(cluster, ","), "--initial-cluster-state="+state,
		"--listen-client-urls="+clientURL, "--advertise-client-urls="+clientURL,
		"--listen-peer-urls="+peerURL(f.m), "--initial-advertise-peer-urls="+peerURL(f.m))
}

func (s *chaosRun) logf(format string, args ...any) {
	s.T.Helper()
	s.T.Log(time.Now().UTC().Format(peertest.LogTimeFormat), fmt.Sprintf(format, args...))
}

// healLimit is generous, because a loaded machine must pass, and only a failure reaches it.
const healLimit = 2 * time.Minute

// await repeats an attempt until it succeeds. No fault that still lasts may prevent that.
func (s *chaosRun) await(what string, attempt func(ctx context.Context) error) {
	s.T.Helper()
	wait.Within(s.T, s.recoveryLimit, what, func() error {
		s.requireRunning()
		ctx, cancel := context.WithTimeout(s.T.Context(), healLimit/8)
		defer cancel()
		return attempt(ctx)
	})
}

// mayExit reports whether the member has a reason to exit. checkLogs judges how it has exited.
func (s *chaosRun) mayExit(m *peertest.Member) bool {
	return m == s.leaving || s.stopping[m.Server]
}

// requireRunning ends the test if a member has exited by itself.
func (s *chaosRun) requireRunning() {
	for _, m := range s.Members {
		if m.Server == nil || s.mayExit(m) || !hasEnded(m.Server) {
			continue
		}
		// As in etcd, an empty member exits if it reaches no cluster to join, and its service
		// manager starts it again.
		if m != s.emptied || !strings.Contains(m.LogSinceStart(), noCluster) {
			s.T.Fatalf("member %d has exited", m.ID)
		}
		s.Launch(m.ID)
	}
}

func hasEnded(server *peers.Server) bool {
	select {
	case <-server.Done():
		return true
	default:
		return false
	}
}

// awaitLeader waits for a leader among the given members, or among all.
func (s *chaosRun) awaitLeader(among ...*peertest.Member) *peertest.Member {
	s.T.Helper()
	return s.AwaitLeader(s.recoveryLimit, among...)
}

func (s *chaosRun) awaitAllServe() {
	s.T.Helper()
	s.await("service from all members", func(context.Context) error {
		for _, m := range s.Members {
			if !serves(m) {
				return fmt.Errorf("member %d does not serve", m.ID)
			}
		}
		return nil
	})
}

// awaitProgress waits for writes through both APIs. Some members may still be catching up.
func (s *chaosRun) awaitProgress() {
	s.T.Helper()
	s.awaitWrites(100, 20)
}

func (s *chaosRun) awaitWrites(moreZK, moreEtcd int64) {
	s.T.Helper()
	wantZK, wantEtcd := s.zk.acked.Load()+moreZK, s.etcd.acked.Load()+moreEtcd
	s.await("progress", func(context.Context) error {
		if zk, etcd := s.zk.acked.Load(), s.etcd.acked.Load(); zk < wantZK || etcd < wantEtcd {
			return fmt.Errorf("got %d and %d writes, want %d and %d", zk, etcd, wantZK, wantEtcd)
		}
		return nil
	})
}

// restoreMembers makes all members of a zoo.cfg voters again.
func (s *chaosRun) restoreMembers() {
	if s.etcdFlags {
		return
	}
	s.await("the first configuration", func(context.Context) error {
		return reconfigure(s.leaderOr(s.Members[0]), voterLines(s.Members))
	})
}

// createNodes creates what the clients need. An attempt continues where the last one failed.
func (s *chaosRun) createNodes() {
	paths := []string{logDir, ephemeralDir, floodPath}
	for r := range registers {
		paths = append(paths, registerPath(r))
	}
	s.await("the first nodes", func(context.Context) error {
		return peertest.WithSession(s.Members[0], func(c *peertest.RawClient) error {
			return createAll(c, paths)
		})
	})
}

func (s *chaosRun) startLoad(seed uint64) {
	s.createNodes()
	s.openSurvivor()
	start := time.Now()
	s.zk, s.etcd = newRecord(start), newRecord(start)
	load, stopLoad := s.newGroup()
	watches, stopWatches := s.newGroup()
	s.stopLoad, s.stopWatches = stopLoad, stopWatches
	for _, m := range s.Members {
		r := rand.New(rand.NewPCG(seed, uint64(m.ID)))
		p := s.newPipeliner(r, s.Addrs()...)
		s.pipeliners = append(s.pipeliners, p)
		r = rand.New(rand.NewPCG(r.Uint64(), 0))
		e := &etcdCaller{record: s.etcd, client: dialEtcd(s.T, m.EtcdAddr()), rand: r}
		s.callers = append(s.callers, e)
		load(func(ctx context.Context) {
			repeat(ctx, pace, s.hurried(p.round))
			p.abandon()
		})
		load(func(ctx context.Context) { repeat(ctx, pace, s.hurried(e.round)) })
		load(func(ctx context.Context) { repeat(ctx, callLimit, func() { e.lease(ctx) }) })
		load(func(ctx context.Context) {
			// Reports read the state while it changes, which the race detector must see.
			repeat(ctx, 10*pace, func() { peers.Srvr(m.Addr()) })
		})
		c := &resident{record: s.zk, addr: m.Addr(), leases: s.leases}
		load(func(ctx context.Context) { repeat(ctx, 5*pace, func() { c.visit(ctx) }) })
		watches(e.watch)
	}
}

func (s *chaosRun) newPipeliner(r *rand.Rand, addrs ...string) *pipeliner {
	return &pipeliner{
		record:   s.zk,
		settings: s.settings,
		addrs:    addrs,
		rand:     r,
		number:   s.zk.numbers.Add(1),
	}
}

// hurried repeats a round without a pause while a fault is about to begin.
func (s *chaosRun) hurried(round func() bool) func() {
	return func() {
		for round() && s.hurry.Load() {
		}
	}
}

// newGroup returns functions that start goroutines and that end them all.
func (s *chaosRun) newGroup() (start func(func(context.Context)), stop func()) {
	ctx, cancel := context.WithCancel(s.T.Context())
	var running sync.WaitGroup
	stop = func() {
		cancel()
		running.Wait()
	}
	s.T.Cleanup(stop)
	return func(f func(context.Context)) { running.Go(func() { f(ctx) }) }, stop
}

// checkLogs looks for what a later kill would hide, and keeps the logs of a chaos run that has
// failed.
func (s *chaosRun) checkLogs() {
	logs := map[string][]byte{}
	for _, m := range s.Members {
		text, err := os.ReadFile(filepath.Join(m.Dir, "server.log"))
		if err == nil {
			err = checkLog(string(text))
		}
		assert.NoError(s.T, err, "member %d", m.ID)
		logs[fmt.Sprintf("%s-member%d.log", filepath.Base(s.T.Name()), m.ID)] = text
	}
	if dir := os.Getenv("CHAOS_LOGS"); dir != "" && s.T.Failed() {
		for name, text := range logs {
			assert.NoError(s.T, os.WriteFile(filepath.Join(dir, name), text, 0o644))
		}
	}
}
