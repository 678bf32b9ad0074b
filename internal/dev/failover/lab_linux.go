package failover

import (
	"log"
	"math/rand/v2"
	"syscall"
	"time"
)

// Lab has the scenarios that lab/scenarios/measured simulates. They measure only [Gap], and end as
// soon as writes succeed again.
var Lab = []Scenario{
	labScenario("kill", "leader killed", 3, Row{}, (*run).killLeader),
	labScenario("power", "power loss", 3, Row{}, (*run).vanishLeader),
	labScenario("one-way", "one-way partition", 3, Row{}, (*run).deafLeader),
	labScenario("star", "star partition", 5, Row{}, (*run).star),
	labScenario("slow-disks", "leader killed, 200 ms fsync", 3,
		Row{Syncs: Syncs{200 * ms, 200 * ms}}, (*run).killLeader),
	labScenario("wan", "leader killed, 60 ms round trip", 3,
		Row{RoundTrip: 60 * ms}, (*run).killLeader),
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
	s.fault(r)
	r.load.stop(r.figures)
	r.figures[Stall] = time.Duration(stall.Load()).Seconds()
	return r.figures
}
