package failover

import (
	"errors"
	"log"
	"slices"
	"sync/atomic"
	"time"
)

// Figure is the name of a result of a run. Times are in seconds.
type Figure string

// The figures of a run.
const (
	Gap       Figure = "gap"       // the longest time without an acknowledged write
	Rejoin    Figure = "rejoin"    // from the end of the fault until all members serve
	Failed    Figure = "failed"    // requests of clients that know all members
	Elections Figure = "elections" // epochs or terms that were added
	Unaware   Figure = "unaware"   // how long a client stayed connected without its ephemeral node
	Lost      Figure = "lost"      // acknowledged writes that a member lacks
	Stall     Figure = "stall"     // the longest time for which the clients got no processor

	FailedShare Figure = "failedShare" // percentage of the probes' writes; see [Window]
	Slowest     Figure = "slowest"     // the longest that one of the others took

	Connections Figure = "connections" // those that clients have lost, in the grid
	Sessions    Figure = "sessions"    // clients that have lost a session or a lease, in the grid
)

// Never is the value of a time that has reached its limit.
const Never = 1e6

// The times of all scenarios.
const (
	// Stable is how long writes must succeed until a fault ends that has no duration of its own.
	Stable = 5 * time.Second
	// GapLimit ends such a fault if they do not.
	GapLimit = 40 * time.Second
	// RejoinLimit is how long a run waits until all members serve.
	RejoinLimit = 150 * time.Second

	calm         = 2 * time.Second        // under load, before and after a fault
	interruption = 400 * time.Millisecond // a shorter time without writes is none, on fast disks
)

// Setup describes one run.
type Setup struct {
	Scenario string
	// Command starts a server. It is followed by a zoo.cfg if ZooKeeper is set, and the clients are
	// then ZooKeeper's. Otherwise it is followed by etcd's flags, and the clients are etcd's.
	Command   []string
	ZooKeeper bool
	Tuning    []string      // more lines of the zoo.cfg, which override [Settings], or more flags
	Dir       string        // an empty directory; the servers' logs stay there
	Busy      time.Duration // of the scenario "busy"
}

// run is the state of a run. The scenarios are its methods.
type run struct {
	*cluster
	load    *load
	leader  *member // before the fault
	others  []*member
	speed   *Row      // nil outside [Lab]
	stepAt  time.Time // of the fault's last step, in [Lab]
	figures map[Figure]float64
}

// Runner runs scenarios. A process has one, and must be in namespaces of its own: unshare -rnm.
type Runner struct {
	cluster *cluster // of the last cell of the grid
	disks   *disks
}

// Run runs a scenario. A cell of the grid with ZooKeeper's API may follow another that had no
// election. It then gets the same servers, whose logs stay in the first directory.
func (r *Runner) Run(setup Setup) map[Figure]float64 {
	log.SetFlags(log.Ltime | log.Lmicroseconds | log.LUTC)
	all := All()
	i := slices.IndexFunc(all, func(s Scenario) bool { return s.Name == setup.Scenario })
	if i < 0 {
		log.Fatalf("there is no scenario %q", setup.Scenario)
	}
	scenario := all[i]
	if scenario.Speed != nil {
		return runLab(setup, scenario)
	}
	if scenario.Script != nil {
		return runScript(setup, scenario)
	}
	if scenario.Cell == nil {
		return runScenario(setup, scenario)
	}
	if r.cluster == nil {
		r.disks = interceptSyncs()
		r.cluster = startCluster(setup, scenario)
	}
	return r.cluster.runCell(scenario.Cell, r.disks)
}

func runScenario(setup Setup, scenario Scenario) map[Figure]float64 {
	r := &run{cluster: startCluster(setup, scenario), figures: map[Figure]float64{}}
	r.load = startLoad(r.cluster, scenario)
	time.Sleep(calm)
	epoch := r.findRoles()
	stall := r.load.watchStalls()
	r.load.begin()
	log.Printf("the fault begins; member %d leads in epoch %d", r.leader.id, epoch)
	scenario.fault(r)

	log.Print("the fault ends")
	r.network.Restore()
	for _, m := range r.members {
		m.start()
	}
	r.awaitRejoin()
	time.Sleep(calm)
	r.load.end(r.figures)
	if !scenario.Measures(Failed) {
		delete(r.figures, Failed)
	}
	r.figures[Stall] = time.Duration(stall.Load()).Seconds()
	_, lastEpoch := r.awaitLeader()
	r.figures[Elections] = float64(lastEpoch - epoch)
	return r.figures
}

// findRoles waits for a leader, and returns its epoch.
func (r *run) findRoles() (epoch int) {
	r.leader, epoch = r.awaitLeader()
	r.others = slices.DeleteFunc(slices.Clone(r.members), func(m *member) bool {
		return m == r.leader
	})
	return epoch
}

// awaitRejoin waits until all members serve. The longest of these times counts.
func (r *run) awaitRejoin() {
	took, begin := Never, time.Now()
	if r.figures[Rejoin] < Never && within(RejoinLimit, r.allServe) {
		took = time.Since(begin).Seconds()
	}
	r.figures[Rejoin] = max(r.figures[Rejoin], took)
}

// awaitStable waits until writes have succeeded for the time [Stable], or until [GapLimit].
// In [Lab], a shorter time suffices.
func (r *run) awaitStable() {
	stable, tolerated := Stable, interruption
	if r.speed != nil {
		tolerated += 2 * r.speed.Syncs.Most
		stable = 2 * tolerated
	}
	r.awaitWrites(stable, tolerated)
}

// awaitWrites waits until writes have succeeded for some time without a longer interruption than
// the tolerated one, or until [GapLimit].
func (r *run) awaitWrites(stable, tolerated time.Duration) {
	since := time.Now()
	within(GapLimit+time.Second, func() bool {
		if time.Since(r.load.lastAck()) > tolerated {
			since = time.Now()
		}
		return time.Since(since) > stable
	})
}

// watchStalls measures the longest time for which this process gets no processor under load.
func (l *load) watchStalls() *atomic.Int64 {
	const step = 10 * time.Millisecond
	longest := new(atomic.Int64)
	go func() {
		for !l.ended.Load() {
			begin := time.Now()
			time.Sleep(step)
			longest.Store(max(longest.Load(), int64(time.Since(begin)-step)))
		}
	}()
	return longest
}

// within reports whether cond becomes true in time.
func within(limit time.Duration, cond func() bool) bool {
	for end := time.Now().Add(limit); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		if cond() {
			return true
		}
	}
	return false
}

// retry repeats a request until it succeeds, for up to a minute.
func retry(request func() error) { check(retryFor(time.Minute, request)) }

// retryFor repeats a request until it succeeds or the limit has passed. It also gives up on a
// request that blocks, as that of a ZooKeeper client does while its only member does not serve.
func retryFor(limit time.Duration, request func() error) error {
	return await(2*limit, func() error { // the last request may begin just before the limit
		err := errNoAnswer
		within(limit, func() bool {
			err = request()
			return err == nil
		})
		return err
	})
}

// await returns the result of a request, or abandons it after a timeout.
func await(timeout time.Duration, request func() error) error {
	result := make(chan error, 1)
	go func() { result <- request() }()
	select {
	case err := <-result:
		return err
	case <-time.After(timeout):
		return errNoAnswer
	}
}

var errNoAnswer = errors.New("a request got no answer; see the logs of the members")

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
