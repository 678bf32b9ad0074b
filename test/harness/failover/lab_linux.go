package failover

import (
	"log"
	"math/rand/v2"
	"strings"
	"syscall"
	"time"
)

// Window is how long after a fault's last step the writes that begin count for [FailedShare] and
// [Slowest]. A write fails if it is not acknowledged within WriteTimeout.
const (
	Window       = 3 * time.Second
	WriteTimeout = etcdTimeout
)

// Lab has the scenarios that lab/scenarios/measured simulates. They measure [Gap], [FailedShare]
// and [Slowest], and the pauses also [Elections].
var Lab = []Scenario{
	labScenario("kill", "leader killed", 3, Row{}, (*run).killLeader),
	labPower,
	labScenario("one-way", "one-way partition", 3, Row{}, (*run).deafLeader),
	labScenario("star", "star partition", 5, Row{}, (*run).star),
	labScenario("slow-disks", "leader killed, 200 ms fsync", 3,
		Row{Syncs: Syncs{200 * ms, 200 * ms}}, (*run).killLeader),
	labScenario("wan", "leader killed, 60 ms round trip", 3,
		Row{RoundTrip: 60 * ms}, (*run).killLeader),
	labScenario("restart", "graceful restart", 3, Row{}, (*run).restartLeaderLater),
	labPause,
	tuned(labPause),
	tuned(labPower),
	labScenario("short-cut", "one link cut for 3 s", 3, Row{}, (*run).cutBriefly),
	labScenario("flapping", "one link cut three times for 2 s", 3, Row{}, (*run).flapLink),
}

var (
	labPower = labScenario("power", "power loss", 3, Row{}, (*run).vanishLeader)
	labPause = Scenario{
		Name:  "lab-pause",
		Text:  "leader paused for 400 ms",
		Shows: []Figure{Gap, Elections},
		Speed: &Row{},
		fault: (*run).pauseBriefly,
	}
)

// Tuning has the settings that give each system a failure timeout of 300 ms. That is the shortest
// that zebu accepts, and leaves time for one TCP retransmission.
var Tuning = map[string][]string{
	"zebu": {"zebu.electionTimeout=300"},
	"apache": {
		"tickTime=100", "syncLimit=3",
		// These limits would shrink with the tick. Kafka asks for sessions of 18 s, Dubbo for 60 s.
		"initLimit=200", "minSessionTimeout=4000", "maxSessionTimeout=60000",
		// By default, a missed vote is repeated after 200 ms, and a connection attempt after 100
		// ms.
		"fastleader.minNotificationInterval=20", "leaderConnectDelayDuringRetryMs=40",
	},
	"zebu-etcd": {"--heartbeat-interval=30", "--election-timeout=300"},
	"etcd":      {"--heartbeat-interval=30", "--election-timeout=300"},
}

func tuned(s Scenario) Scenario {
	s.Name, s.Text = strings.Replace(s.Name, "lab-", "lab-tuned-", 1), s.Text+", tuned"
	s.Tuned = true
	return s
}

func labScenario(name, text string, members int, speed Row, fault func(*run)) Scenario {
	return Scenario{
		Name:    "lab-" + name,
		Text:    text,
		Shows:   []Figure{Gap},
		Speed:   &speed,
		members: members,
		fault:   fault,
	}
}

func (r *run) killLeader() {
	r.leader.End(syscall.SIGKILL)
	r.awaitStable()
}

// restartLeaderLater waits between exit and startup, so that a starting JVM does not compete with
// the election for the CPUs of this one host.
func (r *run) restartLeaderLater() {
	r.leader.End(syscall.SIGTERM)
	time.Sleep(time.Second)
	r.leader.start()
	r.awaitRejoin()
}

// pauseBriefly lasts longer than the tuned timeouts, but not as long as any default.
func (r *run) pauseBriefly() {
	pause(400*ms, r.leader)
	r.awaitStable()
}

// cutLink separates the leader and one follower for some time.
func (r *run) cutLink(length time.Duration) {
	r.network.Separate(r.leader.id, r.others[0].id)
	time.Sleep(length)
	r.network.Restore()
	r.stepAt = time.Now()
}

func (r *run) cutBriefly() { r.cutLink(3 * time.Second) }

func (r *run) flapLink() {
	r.cutLink(2 * time.Second)
	for range 2 {
		time.Sleep(2 * time.Second)
		r.cutLink(2 * time.Second)
	}
}

// write is a write of a probe. acked is zero unless it was acknowledged.
type write struct{ began, acked time.Time }

// judgeWrites sets [FailedShare] and [Slowest] for the writes that began before end.
func judgeWrites(writes []*write, end time.Time, figures map[Figure]float64) {
	var all, failed float64
	var slowest time.Duration
	for _, w := range writes {
		if !w.began.Before(end) {
			break
		}
		all++
		if took := w.acked.Sub(w.began); w.acked.IsZero() || took > WriteTimeout {
			failed++
		} else {
			slowest = max(slowest, took)
		}
	}
	figures[FailedShare], figures[Slowest] = 100*failed/all, slowest.Seconds()
}

func runLab(setup Setup, s Scenario) map[Figure]float64 {
	disks := interceptSyncs()
	r := &run{cluster: startCluster(setup, s), speed: s.Speed, figures: map[Figure]float64{}}
	r.load = startLoad(r.cluster, s)
	disks.set(s.Speed.Syncs)
	if s.Speed.RoundTrip > 0 {
		r.degrade(s.Speed.RoundTrip/2, 0)
	}
	time.Sleep(time.Second + 6*s.Speed.Syncs.Mean() + rand.N(200*ms))
	epoch := r.findRoles()
	stall := r.load.watchStalls()
	r.load.begin()
	log.Printf("the fault begins; member %d leads in epoch %d", r.leader.id, epoch)
	r.stepAt = time.Now()
	s.fault(r)
	end := r.stepAt.Add(Window)
	time.Sleep(time.Until(end) + time.Second + 4*s.Speed.Syncs.Most) // for the last responses
	r.load.stop(r.figures)
	r.load.mu.Lock()
	judgeWrites(r.load.writes, end, r.figures)
	r.load.mu.Unlock()
	r.figures[Stall] = time.Duration(stall.Load()).Seconds()
	if s.Measures(Elections) {
		_, lastEpoch := r.awaitLeader()
		r.figures[Elections] = float64(lastEpoch - epoch)
	}
	return r.figures
}
