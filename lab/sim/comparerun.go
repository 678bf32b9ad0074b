package sim

import (
	"math"
	"slices"

	"zebu/proto"
	"zebu/zab"
)

const (
	defaultTick = 2 * Second
	// Clients connect from clientsStart on, and the conditions begin at warmUp. The times are fixed,
	// so that pings and requests meet the conditions at the same moments in both runs.
	clientsStart = 4 * Second
	warmUp       = 10 * Second
)

// comparedRun is one run of a [Comparison].
type comparedRun struct {
	w         *World
	clients   []*steadyClient
	figures   Figures
	lastWrite Time // when a client last got the reply to a write
	lingers   bool // the session of the dead client has not ended
	finished  bool // the clients send no more requests
}

// comparedOptions returns the default settings of a server, with fast disks and links.
func comparedOptions(voters int, fast bool) Options {
	o := DefaultOptions()
	o.Voters, o.Keys = voters, voters
	o.Clients = voters*(1+len(sessionTimeouts)) + 1 // probes, owners, and the one that dies
	o.Tick, o.MaxNotification = proto.Millis(defaultTick/Millisecond), 60_000
	o.SessionTimeout = int32(sessionTimeouts[0] / Millisecond)
	o.Latency, o.Fsync, o.Turn = 50*Microsecond, 100*Microsecond, 50*Microsecond
	o.SendWindow, o.SnapshotEvery = zab.DefaultSendWindow, 100_000
	o.exactWrites = true
	if !fast {
		o.SlowFailover = math.MaxUint64
	}
	return o
}

func (c *Comparison) runOnce(fast bool, noise uint64, trace func(string, ...any)) *comparedRun {
	w := NewWorld(c.Seed+noise*0x9e3779b97f4a7c15, comparedOptions(c.voters, fast))
	w.trace = trace
	r := &comparedRun{w: w, lastWrite: warmUp}
	r.startServers()
	r.startClients(c)
	if !w.RunUntil(warmUp) {
		return r
	}
	if w.newestLeader() != w.hosts[c.voters-1] || !r.allConnected() {
		w.recordFailure("the ensemble is not ready for the conditions: %s", w.describe())
	}
	w.tracef("the conditions begin")
	for _, t := range c.changes() {
		w.at(warmUp+t, func() { r.apply(c.stateAt(t)) })
	}
	if w.RunUntil(warmUp + conditionsEnd) {
		r.finish()
	}
	return r
}

// startServers makes the server with the highest id the leader: the first election is among a bare
// quorum that contains it.
func (r *comparedRun) startServers() {
	w := r.w
	for i, h := range w.hosts {
		if i >= len(w.hosts)/2 {
			w.at(0, h.start)
		} else {
			w.at(clientsStart/2, h.start)
		}
	}
	for _, conn := range w.electionConns {
		if conn != nil {
			conn.dial()
		}
	}
}

// startClients starts the clients of each server, and the one that dies.
func (r *comparedRun) startClients(c *Comparison) {
	w := r.w
	phases := newRandom(c.Seed, 0x7068) // the same in all runs
	add := func(role clientRole, home int, timeout Time) *steadyClient {
		s := newSteadyClient(r, role, home, timeout)
		r.clients = append(r.clients, s)
		w.at(clientsStart+Time(phases.intn(int(4*Second))), s.connect)
		return s
	}
	for home := range w.hosts {
		// The writes of all clients are spread evenly.
		step := requestInterval / Time(2*len(w.hosts))
		first := warmUp - 2*requestInterval + Time(2*home)*step
		w.at(first, add(probe, home, longSession).work)
		for _, timeout := range sessionTimeouts {
			if timeout == longSession {
				w.at(first+step, add(writer, home, timeout).work)
			} else {
				add(owner, home, timeout)
			}
		}
	}
	for _, x := range c.conditions {
		if x.kind == clientDies {
			w.at(warmUp+x.from, add(lockHolder, x.server-1, x.length).die)
		}
	}
}

// apply puts the servers into the states that the conditions demand.
func (r *comparedRun) apply(states []serverState) {
	for i, h := range r.w.hosts {
		s := &states[i]
		if h.diskDelay != s.sync || !slices.Equal(h.linkDelay, s.links) {
			r.w.tracef("%d has syncs of %v and links of %v", h.id, s.sync, s.links)
		}
		h.diskDelay, h.steadyDisk, h.linkDelay = s.sync, s.steady, s.links
		if s.down {
			h.Crash(s.off)
			continue
		}
		h.start()
		if s.paused {
			h.Pause()
		} else {
			h.Resume()
		}
	}
}

// recordWrite records that a write has succeeded.
func (r *comparedRun) recordWrite() {
	if gap := r.w.now - r.lastWrite; gap > 0 {
		r.figures[writeGap] = max(r.figures[writeGap], int64(gap))
		r.lastWrite = r.w.now
	}
}

// timeSession measures how long a session lasts after its client has died.
func (r *comparedRun) timeSession(id proto.SessionID, died Time) {
	r.figures[deadSession] = int64(r.w.now - died)
	r.lingers = !r.w.check.sessionRecord(id).ended
	if r.lingers {
		r.w.after(100*Millisecond, func() { r.timeSession(id, died) })
	} else {
		r.w.tracef("the session of the dead client has ended")
	}
}

func (r *comparedRun) allConnected() bool {
	return !slices.ContainsFunc(r.clients, func(s *steadyClient) bool {
		return !s.ready && !s.stopped
	})
}

// finish waits until all clients know the fate of their sessions, and makes the last checks.
func (r *comparedRun) finish() {
	w := r.w
	w.tracef("the conditions have ended")
	w.RunUntil(w.slowUntil) // what is on its way is still slow
	calm := w.now
	settled := func() bool { return r.lastWrite > calm && !r.lingers && r.allConnected() }
	if !w.Await(w.recoveryTimeout(), settled) {
		w.recordFailure("a client is not served, or a dead one's session stays: %s", w.describe())
	}
	r.finished = true
	if !w.Await(w.recoveryTimeout(), func() bool { return w.isIdle() && r.allConnected() }) {
		w.recordFailure("servers do not agree after %v: %s", w.recoveryTimeout(), w.describe())
	}
	w.check.checkLinearizable()
	for _, s := range r.clients {
		if s.isJudged() && s.expired > 0 {
			r.figures[lostSessions]++
		}
	}
}
