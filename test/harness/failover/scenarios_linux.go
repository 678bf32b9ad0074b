package failover

import (
	"crypto/rand"
	"fmt"
	"log"
	"slices"
	"sync"
	"syscall"
	"time"

	"zebu/test/harness/failover/steps"
	"zebu/test/harness/peers"
)

// Scenario is one fault. When its function returns, the run repairs the network and starts the
// members that have ended.
type Scenario struct {
	Name, Text    string
	Shows         []Figure // what the page shows
	Large         bool     // it needs gigabytes of memory and much processor time
	BusyHost      bool     // the caller keeps all processors busy
	OnlyZooKeeper bool
	Tuned         bool            // the servers get their [Tuning]
	Cell          *Cell           // nil outside the grid
	Speed         *Row            // nil outside [Lab]
	Script        *steps.Scenario // nil outside [Scripts]

	members int  // 0 for three
	byName  bool // the members know each other by name
	fault   func(*run)
}

// Measures reports whether the page shows a figure of the scenario.
func (s Scenario) Measures(f Figure) bool { return slices.Contains(s.Shows, f) }

// Busy is the name of the scenario that has a busy host and no fault.
const Busy = "busy"

// All returns [Scenarios], [Lab], [Scripts] and those of the grid.
func All() []Scenario { return slices.Concat(Scenarios, Lab, Scripts(), Grid()) }

// Scenarios has the scenarios outside the grid, in the order of the page.
var Scenarios = []Scenario{{
	Name:  "vanish-leader",
	Text:  "the leader's machine loses power",
	Shows: []Figure{Gap},
	fault: (*run).vanishLeader,
}, {
	Name:  "pause-leader",
	Text:  "the leader's process is suspended",
	Shows: []Figure{Gap},
	fault: (*run).pauseLeader,
}, {
	Name:  "deaf-leader",
	Text:  "the leader receives nothing from the others",
	Shows: []Figure{Gap},
	fault: (*run).deafLeader,
}, {
	Name:  "mute-leader",
	Text:  "the others receive nothing from the leader",
	Shows: []Figure{Gap},
	fault: (*run).muteLeader,
}, {
	Name:  "flap-leader",
	Text:  "the first leader is partitioned five times for 4 s",
	Shows: []Figure{Gap, Elections},
	fault: func(r *run) { r.flap(r.leader, 4*time.Second, 3*time.Second, 5) },
}, {
	Name:          "quorum-port",
	Text:          "the leader's quorum port cannot be reached, but its election port can",
	Shows:         []Figure{Gap},
	OnlyZooKeeper: true,
	fault:         (*run).cutQuorumPort,
}, {
	Name:  "idle-firewall",
	Text:  "a firewall forgets connections that are idle for 10 s; then the leader is killed",
	Shows: []Figure{Gap},
	fault: (*run).idleFirewall,
}, {
	Name:    "star",
	Text:    "of five members, one follower reaches all, and no other link works",
	Shows:   []Figure{Gap},
	members: 5,
	fault:   (*run).star,
}, {
	Name:  "disk-hang-leader",
	Text:  "the leader's fsyncs do not return, for 15 s or more",
	Shows: []Figure{Gap},
	fault: (*run).hangLeaderDisk,
}, {
	Name:  "disk-stutter-leader",
	Text:  "the first leader's fsyncs hang five times for 3 s",
	Shows: []Figure{Gap},
	fault: (*run).stutterDisk,
}, {
	Name:  "long-partition",
	Text:  "a follower is partitioned for 125 s",
	Shows: []Figure{Rejoin, Unaware},
	fault: (*run).longPartition,
}, {
	Name:   "new-ip",
	Text:   "each member in turn gets a new address; its name resolves 10 s after its start",
	Shows:  []Figure{Gap, Rejoin},
	byName: true,
	fault:  (*run).newAddresses,
}, {
	Name:  "catch-up",
	Text:  "a follower has missed 200 MB; its link has 40 Mbit/s, and new writes take half",
	Shows: []Figure{Rejoin},
	Large: true,
	fault: (*run).catchUp,
}, {
	Name:  "term-leader",
	Text:  "the leader is restarted with SIGTERM",
	Shows: []Figure{Gap, Failed},
	fault: func(r *run) { r.restart(r.leader) },
}, {
	Name:  "rolling",
	Text:  "each member in turn is restarted with SIGTERM",
	Shows: []Figure{Gap, Failed},
	fault: (*run).roll,
}, {
	Name:  "loss",
	Text:  "a fifth of the packets between members is lost, for 30 s",
	Shows: []Figure{Elections},
	fault: (*run).loss,
}, {
	Name:  "wan",
	Text:  "the round trip between members jumps to 60 ms, for 10 s",
	Shows: []Figure{Elections},
	fault: (*run).wideArea,
}, {
	Name:  "bridge",
	Text:  "the link between the leader and one follower is cut for 15 s",
	Shows: []Figure{Elections, Unaware},
	fault: (*run).bridge,
}, {
	Name:  "flap-follower",
	Text:  "a follower is partitioned five times for 4 s",
	Shows: []Figure{Elections},
	fault: func(r *run) { r.flap(r.others[0], 4*time.Second, 3*time.Second, 5) },
}, {
	Name:     Busy,
	Text:     "no fault, but two endless loops run for each processor",
	Shows:    []Figure{Elections},
	BusyHost: true,
	fault:    func(r *run) { time.Sleep(r.Busy) },
}, {
	Name:     "busy-term-leader",
	Text:     "the leader is restarted with SIGTERM, beside two endless loops for each processor",
	Shows:    []Figure{Gap, Rejoin, Failed},
	BusyHost: true,
	fault:    func(r *run) { r.restart(r.leader) },
}}

func (r *run) vanishLeader() {
	r.network.Unplug(r.leader.id)
	r.awaitStable()
}

func (r *run) pauseLeader() {
	check(r.leader.Signal(syscall.SIGSTOP))
	r.awaitStable()
	check(r.leader.Signal(syscall.SIGCONT))
}

func (r *run) deafLeader() {
	for _, m := range r.others {
		r.network.Cut(m.id, r.leader.id)
	}
	r.awaitStable()
}

func (r *run) muteLeader() {
	for _, m := range r.others {
		r.network.Cut(r.leader.id, m.id)
	}
	r.awaitStable()
}

// isolate cuts a member off from the others. Its clients still reach it.
func (c *cluster) isolate(m *member) {
	for _, o := range c.members {
		if o != m {
			c.network.Separate(m.id, o.id)
		}
	}
}

func (c *cluster) flap(m *member, off, on time.Duration, times int) {
	for range times {
		c.isolate(m)
		time.Sleep(off)
		c.network.Restore()
		time.Sleep(on)
	}
}

func (r *run) cutQuorumPort() {
	r.network.CutPort(r.leader.id, quorumPort)
	r.awaitStable()
}

func (r *run) idleFirewall() {
	const idle = 10 * time.Second
	time.Sleep(idle)
	ends := r.network.Forget(func(c peers.Connection) bool { return c.Idle >= idle })
	log.Printf("%d ends of connections were idle", ends)
	r.killLeader()
}

func (r *run) star() {
	outer := append(slices.Clone(r.others[1:]), r.leader)
	for i, m := range outer {
		for _, o := range outer[i+1:] {
			r.network.Separate(m.id, o.id)
		}
	}
	r.awaitStable()
}

// hangDisk blocks the member's syncs until during returns.
func (m *member) hangDisk(during func()) {
	end, err := peers.DelaySyncs(m.PID(), 10*time.Minute)
	check(err)
	during()
	if err := end(); !m.Ended() {
		check(err)
	}
}

// hangLeaderDisk lasts longer than syncLimit, because the followers' disks suffice at first.
func (r *run) hangLeaderDisk() {
	r.leader.hangDisk(func() {
		time.Sleep(10 * time.Second)
		r.awaitStable()
	})
}

func (r *run) stutterDisk() {
	for range 5 {
		r.leader.hangDisk(func() { time.Sleep(3 * time.Second) })
		time.Sleep(2 * time.Second)
	}
}

// longPartition lasts so long that TCP sends again only after more than a minute.
func (r *run) longPartition() {
	r.isolate(r.others[0])
	time.Sleep(125 * time.Second)
}

// newAddresses replaces the machines as Kubernetes replaces pods. The old address falls silent. The
// time until a member serves counts from its start, and so includes any wait for its name.
func (r *run) newAddresses() {
	for _, m := range r.members {
		r.network.Unplug(m.id)
		m.End(syscall.SIGKILL)
		r.names.remove(m.host)
		m.addr += "0"
		r.network.SetAddr(m.id, m.addr)
		m.start()
		var publishing sync.WaitGroup
		publishing.Go(func() {
			time.Sleep(10 * time.Second)
			r.names.set(m.host, m.addr)
			m.start() // as a supervisor does
		})
		r.awaitRejoin()
		publishing.Wait()
		time.Sleep(calm)
	}
}

func (r *run) catchUp() {
	const missed, valueSize, writers = 200_000_000, 25_000, 8
	const bitsPerSecond = 40_000_000
	late, c := r.others[0], r.connect(r.leader)
	late.End(syscall.SIGTERM)
	var filling sync.WaitGroup
	for w := range writers {
		filling.Go(func() {
			for i := range missed / valueSize / writers {
				key := fmt.Sprint("/missed-", w, "-", i)
				retry(func() error { return c.create(key, random(valueSize)) })
			}
		})
	}
	filling.Wait()
	r.network.Run(peers.Router, "tc qdisc add dev %s root tbf rate %d burst 256kb latency 100ms",
		peers.Device(late.id), bitsPerSecond)
	value := random(int(bitsPerSecond / 8 / 2 * writeInterval.Seconds()))
	retry(func() error { return c.create("/more", nil) })
	go r.load.repeat(writeInterval, func() { _ = c.set("/more", value) })
}

// random returns bytes that cannot be compressed.
func random(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.Read(b) // never fails
	return b
}

func (r *run) restart(m *member) {
	m.End(syscall.SIGTERM)
	m.start()
	r.awaitRejoin()
	time.Sleep(calm)
}

// roll begins with the last member, as a StatefulSet does.
func (r *run) roll() {
	for _, m := range slices.Backward(r.members) {
		r.restart(m)
	}
}

func (r *run) loss() {
	r.degrade(0, 0.2)
	time.Sleep(30 * time.Second)
}

func (r *run) wideArea() {
	r.degrade(30*time.Millisecond, 0)
	time.Sleep(10 * time.Second)
}

// bridge lasts longer than syncLimit, so that the follower looks for a leader.
func (r *run) bridge() {
	r.network.Separate(r.leader.id, r.others[0].id)
	time.Sleep(15 * time.Second)
}
