package lab

import (
	"slices"
	"strings"
)

// collector collects the values of [Measures].
type collector struct {
	counting                    bool
	messages, bytes, fsyncCount int64
	commits                     int64
	elections, leaders          int
	lastRound                   int64
	faults                      int
	undetected                  []string // the steps of those faults
	lastFaultAt                 Micros
	removed, stale, reads       int64
	readsFailed                 int64
	byzantineViolations         int
	ackCount, failCount         int64

	outage    *Outage // the current one, or nil
	lostEpoch int64   // of the leader that it began with
	ended     []Outage

	waiting      []*Command // writes that may still wait for an answer; see isWaiting
	newestAcked  Micros     // when the newest acknowledged write was sent
	waitingSince Micros
	longestWait  Micros  // of those that have ended
	failedAt     Micros  // when a write was last given up in the current wait, or 0
	failedClient *client // of that write
	abandoned    bool    // the clients stopped writing during an outage

	missedLeader int // steps that named the leader while there was none

	proposals       map[entryRef]Micros // when each uncommitted entry was proposed
	commitLat       []Micros
	ackLat          responses
	readLat         responses
	commitHops      []int // successive messages from a proposal to its commit
	diffs           int
	truncs          int
	snaps           int
	probes          int
	probesInARow    map[int]int // by follower
	maxProbesInARow int
}

func (c *collector) init() {
	c.proposals, c.probesInARow = map[entryRef]Micros{}, map[int]int{}
}

func (c *collector) start(w *world) {
	c.counting = true
	if w.leaderID() == 0 {
		c.beginOutage(w, 0)
	}
}

func (c *collector) countMessage(_ *world, bytes int) {
	if c.counting {
		c.messages++
		c.bytes += int64(bytes)
	}
}

func (c *collector) countFsync() {
	if c.counting {
		c.fsyncCount++
	}
}

// countElection counts each round, term, ballot or view once.
func (c *collector) countElection(round int64) {
	if round > c.lastRound {
		c.lastRound = round
		if c.counting {
			c.elections++
		}
	}
}

// countFault is called before a step that may be a fault. It counts the step if it harms a server
// or a link, and all steps at the same time as one fault. If the step disables the leader, the time
// without a leader begins.
func (c *collector) countFault(w *world, harms bool) {
	if !c.counting {
		return
	}
	if harms && (c.faults == 0 || c.lastFaultAt < w.now) {
		c.faults++
		c.lastFaultAt, w.spared = w.now, nil
		c.ackLat.noteFault()
		c.readLat.noteFault()
	}
	if !slices.ContainsFunc(w.servers, w.isNewlyAffected) { // by an earlier step at this time
		w.harmfulStep = w.currentStep
	}
	w.after(0, w.faultBegan)
	c.watchLeader(w)
}

func (c *collector) countRemoval(*world) {
	if c.counting {
		c.removed++
	}
}

func (c *collector) countLearnerSync(_ *world, learner int, how string) {
	if !c.counting {
		return
	}
	if how == "probe" {
		c.probes++
		c.probesInARow[learner]++
		c.maxProbesInARow = max(c.maxProbesInARow, c.probesInARow[learner])
		return
	}
	c.probesInARow[learner] = 0
	switch how {
	case "DIFF":
		c.diffs++
	case "TRUNC":
		c.truncs++
	case "SNAP", "snapshot":
		c.snaps++
	}
}

func (c *collector) proposed(w *world, epoch, index int64) {
	c.proposals[entryRef{0, epoch, index}] = w.now
}

// committed records the commit latency of all proposals up to an entry.
func (c *collector) committed(w *world, epoch, index int64) {
	p := entryRef{0, epoch, index}
	for {
		at, ok := c.proposals[p]
		if !ok {
			return
		}
		delete(c.proposals, p)
		if c.counting {
			c.commitLat = append(c.commitLat, w.now-at)
		}
		if c.counting && w.hops > 0 { // otherwise the leader's own disk was last
			c.commitHops = append(c.commitHops, w.hops)
		}
		p.index--
	}
}

// isOvertaken reports whether a newer write has been acknowledged, so that this one shows no
// outage. If its client has stopped, a write from the same interval counts as newer.
func (c *collector) isOvertaken(w *world, cmd *Command) bool {
	g := w.clients[cmd.Client-1].group
	if g.Until > 0 && w.now-w.startTime >= g.Until {
		return c.newestAcked > cmd.sent-g.Every
	}
	return c.newestAcked > cmd.sent
}

// isWaiting reports whether a write waits for an answer, and is not overtaken.
func (c *collector) isWaiting(w *world) bool {
	for n := len(c.waiting); n > 0; n-- {
		if cmd := c.waiting[n-1]; cmd.Done == 0 && !c.isOvertaken(w, cmd) {
			return true
		}
		c.waiting = c.waiting[:n-1]
	}
	return false
}

// writeSent records that a client waits for the answer to a write.
func (c *collector) writeSent(w *world, cmd *Command) {
	continues := c.failedAt > 0 && c.failedClient.group.Count > 0 && !c.failedClient.finished()
	if !c.isWaiting(w) && !continues {
		c.abandoned = c.abandoned || c.failedAt-c.waitingSince > c.usualGap()
		c.longestWait = max(c.longestWait, c.failedAt-c.waitingSince)
		c.waitingSince, c.failedAt = w.now, 0
	}
	c.waiting = append(c.waiting, cmd)
}

func (c *collector) writeAcked(w *world, cmd *Command) {
	c.ackCount++
	c.ackLat.add(w, w.now-cmd.sent)
	c.longestWait = max(c.longestWait, w.now-c.waitingSince)
	c.waitingSince, c.failedAt, c.newestAcked = w.now, 0, max(c.newestAcked, cmd.sent)
}

// writeFailed records a write whose client has given up. This does not end the time without an
// answer if the client continues with its next write.
func (c *collector) writeFailed(w *world, by *client, cmd *Command) {
	c.failCount++
	if !c.isOvertaken(w, cmd) {
		c.failedAt, c.failedClient = w.now, by
	}
}

func (c *collector) recordRead(w *world, took Micros, stale bool) {
	c.reads++
	c.readLat.add(w, took)
	if stale {
		c.stale++
	}
}

func (c *collector) measures(w *world) Measures {
	m := Measures{
		TimeToLeader:        -1,
		Unavailable:         -1,
		Messages:            c.messages,
		Bytes:               c.bytes,
		Fsyncs:              c.fsyncCount,
		Commits:             c.commits,
		Elections:           c.elections,
		Leaders:             c.leaders,
		Cut:                 c.removed,
		StaleReads:          c.stale,
		Reads:               c.reads,
		ReadsFailed:         c.readsFailed,
		Acked:               c.ackCount,
		Failed:              c.failCount,
		CommitLatency:       quantiles(sample[Micros]{exact: c.commitLat}),
		Abandoned:           c.abandoned,
		MissedLeader:        c.missedLeader,
		Diffs:               c.diffs,
		Truncs:              c.truncs,
		Snaps:               c.snaps,
		Probes:              c.probes,
		LongestProbeRounds:  c.maxProbesInARow,
		ByzantineServers:    w.numByzantine(),
		ByzantineViolations: c.byzantineViolations,
		RoundTrips:          -1,
		MessagesPerCommit:   -1,
		BytesPerCommit:      -1,
		FsyncsPerCommit:     -1,
		ElectionsPerFault:   -1,
	}
	for _, o := range c.outages(w) {
		m.TimeToLeader = max(m.TimeToLeader, o.To-o.From)
		if o.Unfinished {
			m.Leaderless = o.To - o.From
		}
	}
	if c.ackCount > 0 || c.failCount > 0 || c.isWaiting(w) {
		m.Unavailable = c.longestWait
	}
	c.addUnfinished(w, &m)
	if c.commits > 0 {
		n := float64(c.commits)
		m.MessagesPerCommit = float64(c.messages) / n
		m.BytesPerCommit = float64(c.bytes) / n
		m.FsyncsPerCommit = float64(c.fsyncCount) / n
	}
	if c.faults > 0 {
		m.ElectionsPerFault = float64(c.elections) / float64(c.faults)
	}
	if hops := slices.Sorted(slices.Values(c.commitHops)); len(hops) > 0 {
		m.RoundTrips = float64(hops[rank(len(hops), 50)]) / 2
	}
	steps := slices.Clip(c.undetected)
	if slices.ContainsFunc(w.unaware, w.hasFaultToDetect) {
		steps = append(steps, w.unnoticedStep)
	}
	m.Undetected, m.undetectedSteps = len(steps), strings.Join(steps, "\n")
	m.Throughput = float64(c.ackCount) * float64(Second) / float64(max(1, w.now-w.startTime))
	return m
}

func quantiles(s sample[Micros]) Quantiles {
	ts, from := s.sorted()
	if len(ts) == 0 {
		return Quantiles{P50: -1, P90: -1, P99: -1, Max: -1}
	}
	at := func(q int) Micros { return ts[rank(len(ts), q)] }
	return Quantiles{P50: at(50), P90: at(90), P99: at(99), Max: at(100), AtLeastFrom: from}
}

// rank returns the index of a quantile, in percent, among n sorted values. It uses the nearest-rank
// method.
func rank(n, percent int) int { return max(0, (n*percent+99)/100-1) }
