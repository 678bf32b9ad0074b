package lab

import (
	"math"
	"slices"

	"zebu/proto"
)

// Times before the scenario begins.
const (
	startupTimeout     = 60 * Second
	delayAfterElection = 300 * Millisecond
)

// start starts the servers. Unless the scenario is cold, it waits for a leader before the
// scenario's time begins.
func (w *world) start() {
	w.setUpSites()
	if w.sc.Cold {
		w.startScenario()
		return
	}
	if first := w.firstLeader(); first != 0 {
		// ZAB elects the highest id of a bare quorum. For the others, see [Server.mayCampaign].
		for _, s := range w.servers[first-w.quorum() : first] {
			s.start()
		}
		w.await(func() bool {
			n, isZebu := w.servers[first-1].node.(*zebuNode) // it serves only when all have started
			return w.leaderID() != 0 || (isZebu && n.m.State() == proto.Leading)
		})
	}
	for _, id := range w.initialVoters {
		s := w.servers[id-1]
		w.after(Micros(w.random.fault.Int64N(int64(20*Millisecond))), s.start)
	}
	w.await(w.allFollowLeader)
	if w.runsSystem() || w.firstLeader() != 0 {
		w.runUntil(w.now + 10*w.slowestStep()) // followers and sessions get ready
	}
	// Begin at a random time between two heartbeats, so that runs do not all have the same phase.
	w.runUntil(w.now + delayAfterElection + Micros(w.random.fault.Int64N(int64(2*w.sc.Heartbeat))))
	// If the timeout is close to the network's latency, the leader may have been replaced
	// meanwhile.
	w.await(w.allFollowLeader)
	switch first := w.firstLeader(); {
	case w.leaderID() == 0:
		w.reportViolation("no leader after %d us", w.now)
	case first != 0 && w.leaderID() != first:
		w.reportViolation("server %d did not become the first leader", first)
	}
	w.startScenario()
}

// await runs until a condition holds, but no longer than startupTimeout.
func (w *world) await(done func() bool) {
	for limit := w.now + startupTimeout; !done() && w.queue.Due(limit); {
		w.step()
	}
}

// firstLeader returns the server that leads when the scenario begins, in every protocol. It returns
// 0 if the protocol's own election decides.
func (w *world) firstLeader() int {
	if w.sc.Cold || w.sc.ownElection {
		return 0
	}
	return w.sc.Servers
}

// mayCampaign reports whether the server's random election timeout may expire. Before the scenario
// begins, only that of the first leader does.
func (s *Server) mayCampaign() bool {
	return s.w.started || s.w.firstLeader() == 0 || s.w.firstLeader() == s.id
}

// setUpSites applies the speeds that links and disks have at time 0. They describe the sites, like
// the lines latency and fsync, so the servers have them from their start.
func (w *world) setUpSites() {
	w.plannedLeader = w.firstLeader()
	for i := range w.sc.Steps {
		st := &w.sc.Steps[i]
		if v, err := verbOf(st); err == nil && st.describesSites() {
			v.do(w, newArgs(w, st.Args))
		}
	}
	w.plannedLeader = 0
}

func (st *Step) describesSites() bool {
	atStart := st.At == 0 && st.Spread == 0 && st.On == ""
	return atStart && slices.Contains([]string{"call", "link", "disk"}, st.Verb)
}

// meanTime returns the mean time of a message or an fsync. Before the scenario begins, it is short
// enough for any site to win an election.
func (w *world) meanTime(base Micros, factor float64) Micros {
	if w.started {
		return scale(base, factor)
	}
	return min(scale(base, factor), w.sc.Timeout/8, 200*Millisecond)
}

// scale multiplies a time by a factor. The factor 0 means 1.
func scale(t Micros, factor float64) Micros {
	if factor == 0 {
		return t
	}
	return Micros(math.Round(float64(t) * factor))
}

// slowestStep returns the mean time of the slowest message and the slowest fsync together.
func (w *world) slowestStep() Micros {
	var link, disk Micros
	for _, a := range w.servers {
		disk = max(disk, w.meanTime(w.sc.Fsync, a.disk.delayFactor))
		for _, factor := range w.delayFactor[a.id-1] {
			link = max(link, w.meanTime(w.sc.Latency, factor))
		}
	}
	return link + disk
}
