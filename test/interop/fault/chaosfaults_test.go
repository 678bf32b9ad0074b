package fault

import (
	"context"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
)

// faultKind begins a fault at a member, and returns the function that ends it.
type faultKind struct {
	name  string
	begin func(s *chaosRun, m *peertest.Member, r *rand.Rand) (end func())
}

var faultKinds = []faultKind{
	{"kill", (*chaosRun).kill},
	{"kill two leaders", (*chaosRun).killTwoLeaders},
	{"stop", (*chaosRun).stop},
	{"kill all", (*chaosRun).killAll},
	{"pause", (*chaosRun).pause},
	{"isolate", (*chaosRun).isolate},
	{"cut one way", (*chaosRun).cutOneWay},
	{"slow disk", (*chaosRun).slowDisk},
	{"change roles", (*chaosRun).changeRoles},
	{"replace", (*chaosRun).replace},
	{"wipe", (*chaosRun).wipe},
	{"flood", (*chaosRun).flood},
}

// plannedFault is a fault of a wave. The times count from the beginning of the wave.
type plannedFault struct {
	kind       int // index into faultKinds
	begin, end time.Duration
	atLeader   bool
	seed       uint64 // for the fault's own choices
}

// planWaves returns waves of faults. Each fault begins while the one before it lasts. The kinds are
// dealt like cards, so that a short chaos run has them all.
func planWaves(r *rand.Rand, waves int) (plan [][]plannedFault) {
	var deck []int
	for range waves {
		var wave []plannedFault
		var at time.Duration
		for range 2 + r.IntN(3) {
			if len(deck) == 0 {
				deck = r.Perm(len(faultKinds))
			}
			// The times range from less than a failover to more than a session timeout.
			lasts := []time.Duration{200, 500, 900, 1300, 2000, 4000}[r.IntN(6)] * time.Millisecond
			wave = append(wave, plannedFault{deck[0], at, at + lasts, r.IntN(3) != 0, r.Uint64()})
			deck = deck[1:]
			at += time.Duration(r.Int64N(int64(min(lasts, time.Second))))
		}
		plan = append(plan, wave)
	}
	return plan
}

// prolongIsolation gives an isolated member the two seconds that it needs to become read-only.
func prolongIsolation(wave []plannedFault) {
	for i, f := range wave {
		if faultKinds[f.kind].name == "isolate" {
			wave[i].end = max(f.end, f.begin+3500*time.Millisecond)
		}
	}
}

// runWave returns when all faults of the wave have ended.
func (s *chaosRun) runWave(wave []plannedFault) {
	type step struct {
		at time.Duration
		do func()
	}
	var steps []step
	for _, f := range wave {
		var end func()
		kind, r := faultKinds[f.kind], rand.New(rand.NewPCG(f.seed, 0))
		steps = append(steps, step{f.begin, func() {
			m := s.Members[r.IntN(len(s.Members))]
			if f.atLeader {
				m = s.leaderOr(m)
			}
			s.hurry.Store(true)
			<-time.After(2 * pace) // each client begins its next round meanwhile
			s.logf("%s at member %d for %v", kind.name, m.ID, f.end-f.begin)
			end = kind.begin(s, m, r)
			s.hurry.Store(false)
		}}, step{f.end, func() { end() }})
	}
	slices.SortStableFunc(steps, func(a, b step) int { return int(a.at - b.at) })
	start := time.Now()
	for _, step := range steps {
		<-time.After(time.Until(start.Add(step.at)))
		s.requireRunning()
		step.do()
	}
	s.logf("healed")
	if s.leaving != nil {
		s.finishReplacement()
	}
}

// leaderOr returns a member that says that it leads, or else m.
func (s *chaosRun) leaderOr(m *peertest.Member) *peertest.Member {
	for _, o := range s.Members {
		if o.Server != nil && !s.paused[o.Server] && mode(o) == "leader" {
			return o
		}
	}
	return m
}

// mode does not wait long for a member that hangs.
func mode(m *peertest.Member) string { return peertest.Field(peers.Srvr(m.Addr()), "Mode: ") }

func serves(m *peertest.Member) bool {
	return slices.Contains([]string{"leader", "follower", "observer"}, mode(m))
}

func nothing() {}

func (s *chaosRun) kill(m *peertest.Member, _ *rand.Rand) func() {
	if m.Server == nil {
		return nothing
	}
	s.crash(m.ID)
	return func() { s.Launch(m.ID) }
}

// killTwoLeaders also kills the next leader, if one is elected soon. The first one returns then.
func (s *chaosRun) killTwoLeaders(m *peertest.Member, r *rand.Rand) func() {
	end := s.kill(s.leaderOr(m), r)
	var next *peertest.Member
	ctx, cancel := context.WithTimeout(context.Background(), time.Second/2)
	defer cancel()
	repeat(ctx, pace/4, func() {
		next = s.leaderOr(nil)
		if next != nil {
			cancel()
		}
	})
	if next == nil {
		return end
	}
	defer end()
	return s.kill(next, r)
}

// stop sends SIGTERM, on which a leader hands over. If the member still runs when the fault ends,
// it is killed, as by a service manager.
func (s *chaosRun) stop(m *peertest.Member, _ *rand.Rand) func() {
	server := m.Server
	if server == nil {
		return nothing
	}
	_ = server.Signal(syscall.SIGTERM) // fails if it has ended
	s.stopping[server] = true
	return func() {
		if m.Server == server {
			s.crash(m.ID)
			s.Launch(m.ID)
		}
	}
}

// crash kills members at the same time.
func (s *chaosRun) crash(ids ...int) {
	for _, id := range ids {
		_ = s.Member(id).Server.Signal(os.Kill) // fails if it has ended
	}
	for _, id := range ids {
		_ = s.endSlowDisk(s.Member(id).Server) // its tracer may delay the end of a process
		s.Kill(id)
	}
}

func (s *chaosRun) killAll(*peertest.Member, *rand.Rand) func() {
	running := s.Running()
	s.crash(running...)
	return func() { s.Launch(running...) }
}

func (s *chaosRun) pause(m *peertest.Member, _ *rand.Rand) func() {
	server := m.Server
	if server == nil || s.paused[server] {
		return nothing
	}
	s.paused[server] = true
	_ = server.Signal(peers.SIGSTOP) // fails if it has ended
	return func() {
		delete(s.paused, server)
		_ = server.Signal(peers.SIGCONT) // another fault may have killed it
	}
}

func (s *chaosRun) isolate(m *peertest.Member, _ *rand.Rand) func() {
	end := s.network.Temporarily(func() {
		for _, o := range s.others(m) {
			s.network.Separate(m.ID, o.ID)
		}
	})
	s.zk.cutOff.Store(m.Addr(), s.zk.now())
	return func() {
		s.zk.cutOff.Delete(m.Addr())
		end()
	}
}

// cutOneWay drops the packets from a member to some others, or those in the other direction.
func (s *chaosRun) cutOneWay(m *peertest.Member, r *rand.Rand) func() {
	others := s.others(m)
	r.Shuffle(len(others), func(i, j int) { others[i], others[j] = others[j], others[i] })
	outgoing := r.IntN(2) == 0
	return s.network.Temporarily(func() {
		for _, o := range others[:1+r.IntN(len(others))] {
			from, to := o.ID, m.ID
			if outgoing {
				from, to = to, from
			}
			s.logf("  no packets from %d to %d", from, to)
			s.network.Cut(from, to)
		}
	})
}

// others returns all members except the given ones.
func (s *chaosRun) others(except ...*peertest.Member) []*peertest.Member {
	isExcepted := func(m *peertest.Member) bool { return slices.Contains(except, m) }
	return slices.DeleteFunc(slices.Clone(s.Members), isExcepted)
}

func (s *chaosRun) slowDisk(m *peertest.Member, r *rand.Rand) func() {
	server := m.Server
	if server == nil || s.slowed[server] != nil { // a process can have only one tracer
		return nothing
	}
	delay := []time.Duration{30 * time.Millisecond, 400 * time.Millisecond, time.Minute}[r.IntN(3)]
	s.logf("  each sync takes %v", delay)
	end, err := peers.DelaySyncs(server.PID(), delay)
	require.NoError(s.T, err)
	s.slowed[server] = end
	return func() {
		// A process that has exited cannot be traced. requireRunning judges the exit.
		if err := s.endSlowDisk(server); err != nil && !s.mayExit(m) && !hasEnded(server) {
			s.T.Errorf("cannot end the delay of the syncs of member %d: %v", m.ID, err)
		}
	}
}

func (s *chaosRun) endSlowDisk(server *peers.Server) error {
	end := s.slowed[server]
	if end == nil {
		return nil
	}
	delete(s.slowed, server)
	return end()
}

// mayEmpty reports whether another member may lose its data. Acknowledged writes survive the loss
// of only a minority, so the member that was emptied last must have got the data again.
func (s *chaosRun) mayEmpty() bool {
	if s.emptied != nil && serves(s.emptied) {
		s.emptied = nil
	}
	return s.emptied == nil && s.leaving == nil
}

func (s *chaosRun) wipe(m *peertest.Member, r *rand.Rand) func() {
	if !s.mayEmpty() {
		s.logf("  left out")
		return nothing
	}
	end := s.kill(m, r)
	s.empty(m)
	return end
}

func (s *chaosRun) empty(m *peertest.Member) {
	s.emptied = m
	files, _ := filepath.Glob(filepath.Join(m.DataDir(), "*")) // the pattern is valid
	for _, file := range files {
		if filepath.Base(file) == "myid" {
			continue
		}
		require.NoError(s.T, os.RemoveAll(file))
	}
}

// inBackground repeats an attempt until it succeeds or the returned function is called.
func inBackground(attempt func(ctx context.Context) error) (end func()) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		repeat(ctx, 5*pace, func() {
			if attempt(ctx) == nil {
				cancel()
			}
		})
	}()
	return func() {
		cancel()
		<-done
	}
}

const floodPath = "/flood"

// flood sends writes and reads as fast as the member takes them, and never reads the replies.
func (s *chaosRun) flood(m *peertest.Member, _ *rand.Rand) func() {
	set := &proto.SetDataRequest{Path: floodPath, Data: make([]byte, 1024), Version: -1}
	get := &proto.PathWatchRequest{Path: floodPath, Watch: true}
	return inBackground(func(ctx context.Context) error {
		c, err := peertest.ConnectRawWithin(m.Addr(), newSessionRequest(), callLimit/2)
		if err != nil {
			return err
		}
		defer c.Close()
		defer context.AfterFunc(ctx, func() { c.Close() })()
		for err == nil {
			if _, err = c.Send(proto.OpSetData, set); err == nil {
				_, err = c.Send(proto.OpGetData, get)
			}
		}
		return err
	})
}
