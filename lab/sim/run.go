package sim

import (
	"fmt"
	"slices"

	"zebu/proto"
)

// Result is the result of a run.
type Result struct {
	Err        error
	Hash       uint64
	Steps      int
	Virtual    Time
	Commits    int
	Replies    int
	Counts     map[string]int
	Recovery   Time // from the repair of all faults until all clients were served
	Unsearched int  // number of nodes whose history was too complex to check in time
	// the history of a successful run; nil without users of the etcd API
	Etcd func() *EtcdHistory
}

// String formats the result in one line.
func (r *Result) String() string {
	return fmt.Sprintf("hash %016x, %d events, %v, %d transactions, %d replies, recovery in %v, %v",
		r.Hash, r.Steps, r.Virtual, r.Commits, r.Replies, r.Recovery, r.Counts)
}

// Run runs the plan of a seed. If trace is not nil, it is called for every line of the trace.
func Run(seed uint64, trace func(format string, args ...any)) Result {
	return NewPlan(seed).Run(trace)
}

// Run runs the plan.
func (p *Plan) Run(trace func(format string, args ...any)) Result {
	w := NewWorld(p.Seed+p.Noise*0x9e3779b97f4a7c15, p.Options)
	w.trace = trace
	w.tracef("%+v", p.Options)
	w.Start()
	for i := range p.Faults {
		f := p.Faults[i]
		w.at(f.At-burst-w.o.calmThink, func() { w.hurryClients(2*burst + w.o.calmThink) })
		w.at(f.At-w.o.Turn-w.o.Latency, w.hurryUsers)
		w.at(f.At, func() {
			w.tracef("fault %s", f)
			w.injectFault(&f, p.Long)
		})
	}
	w.hooks.role = w.crashNewRole
	if w.RunUntil(p.Length) {
		w.checkRecovery(true)
	}
	r := w.result()
	if w.disaster == nil || r.Err != nil {
		return r
	}
	if r.Etcd != nil {
		history := r.Etcd()
		r.Etcd = func() *EtcdHistory { return history }
	}
	w.runDisaster()
	r.Err, r.Hash, r.Steps, r.Virtual = w.Err(), w.hash, w.steps, w.now
	return r
}

func (w *World) result() Result {
	r := Result{
		Err:        w.Err(),
		Hash:       w.hash,
		Steps:      w.steps,
		Virtual:    w.now,
		Commits:    len(w.check.committed),
		Counts:     w.check.counts,
		Recovery:   w.recovery,
		Unsearched: w.check.unchecked,
	}
	for _, c := range w.clients {
		r.Replies += c.done
	}
	if r.Err == nil && len(w.users) > 0 {
		r.Etcd = w.etcdHistory
	}
	return r
}

// recoveryTimeout returns how long an ensemble may take to serve all clients after all faults have
// been repaired.
func (w *World) recoveryTimeout() Time {
	init := Time(w.o.Tick) * Time(w.o.InitLimit+w.o.SyncLimit) * Millisecond
	return 4*init + 4*Time(w.o.MaxNotification)*Millisecond +
		4*Time(w.o.SessionTimeout)*Millisecond + 10*Second
}

// repairFaults ends all faults, and starts the servers that are down.
func (w *World) repairFaults() {
	w.tracef("all faults are repaired")
	w.crashNewRolesUntil, w.failRecoveriesUntil, w.repaired = 0, 0, true
	w.waiting = nil
	w.HealAll()
	for _, h := range w.hosts {
		h.Resume()
		h.avoidLeading(false)
		h.diskDelay, h.hangsUntil = 0, 0
		clear(h.linkDelay)
		h.disk.CrashAfter(-1)
		h.opsUntilFault, h.full, h.portBlocked = 0, false, false
		clear(h.oldAddressUntil)
		w.after(Time(w.intn(int(Second))), h.start)
	}
}

// assignServers spreads the clients over the servers. It begins with the observers, which have the
// highest indexes.
func (w *World) assignServers() {
	servers := w.hosts
	if w.o.allEtcd { // only members serve
		servers = w.members()
	}
	for i, c := range w.clients {
		c.preferredServer = servers[len(servers)-1-i%len(servers)].index
	}
}

// awaitService repairs all faults, and reports whether all servers then serve clients again.
func (w *World) awaitService() bool {
	w.repairFaults()
	w.RunUntil(w.slowUntil) // a repair does not speed up what is on its way
	w.assignServers()
	goal := make([]int, len(w.clients))
	for i, c := range w.clients {
		goal[i] = c.done + 20
		c.onlySafeRequests = true
	}
	asked := make([]int, len(w.users))
	for i, u := range w.users {
		asked[i] = u.done + 10
	}
	served := func() bool {
		w.assignServers() // a removal may be committed after the repair
		for i, c := range w.clients {
			if c.done < goal[i] {
				return false
			}
		}
		for i, u := range w.users {
			if u.done < asked[i] {
				return false
			}
		}
		for _, h := range w.members() {
			if !h.up || !h.m.Serving() {
				return false
			}
		}
		return true
	}
	healed := w.now
	ok := w.Await(w.recoveryTimeout(), served)
	w.recovery = w.now - healed
	if !ok && !w.recoverFirstWrite() {
		w.recordFailure("not all clients are served after %v: %s",
			w.recoveryTimeout(), w.describe())
	}
	return ok
}

// checkRecovery repairs all faults. All servers must then serve clients again and reach the same
// state. If checkStable is true, it also checks that nothing fails for a while.
func (w *World) checkRecovery(checkStable bool) {
	if !w.awaitService() {
		return
	}
	if w.restoreOldMembers() && !w.awaitService() {
		return
	}
	if r := w.lastingFault; r != nil {
		w.lastingFault = nil
		w.RunUntil(w.now + Second) // the last servers start
		w.checkLastingFault(*r)
		if !w.awaitService() {
			return
		}
	}
	served := w.check.epoch
	w.prepareDisaster()
	if checkStable {
		w.checkWithoutFaults(served)
	}
	for _, c := range w.clients {
		c.idle = true
	}
	for _, u := range w.users {
		u.idle = true
	}
	if len(w.users) > 0 {
		limit := w.recoveryTimeout() + 2*longLease*Second
		ended := w.Await(limit, func() bool { return leasesEnded(w.members()) })
		if !ended && w.failure == "" {
			w.recordFailure("leases have not ended after %v", w.recoveryTimeout())
		}
	}
	w.checkCallsEnd()
	w.Await(w.recoveryTimeout(), w.isIdle)
	if w.failure == "" && !w.isIdle() {
		w.recordFailure("servers do not agree after %v: %s", w.recoveryTimeout(), w.describe())
	}
	if w.failure == "" && len(w.users) > 0 {
		w.finishWatches()
		w.checkEtcd(w.members())
	}
	w.check.checkLinearizable()
}

// hasGenerousTimeouts reports whether the timeouts are far longer than a message and a sync.
func (o *Options) hasGenerousTimeouts() bool {
	sessionTimeout := Time(o.SessionTimeout) * Millisecond
	syncTimeout := Time(o.Tick) * Time(o.SyncLimit) * Millisecond
	return 20*(o.Latency+o.Fsync) <= min(sessionTimeout/3, syncTimeout)
}

// priorityOf returns the zebu.leaderPriority of a server.
func (o *Options) priorityOf(h *Host) int { return int(o.priorities >> (2 * h.id) & 3) }

// yieldsToPriority reports whether the leader of the next epoch has a higher priority.
func (c *checker) yieldsToPriority(e proto.Epoch) bool {
	old, next := c.epochStarts[e].leader, c.epochStarts[e+1].leader
	return old != nil && next != nil && c.w.o.priorityOf(next) > c.w.o.priorityOf(old)
}

// checkWithoutFaults lets clients work for a while without faults. All servers have served in the
// given epoch. No session, connection or leader may be lost. Sessions without a client must expire,
// and empty containers must be removed. A leader may hand over to a server with a higher priority.
// The check is skipped if messages and syncs are so slow that
// timeouts are normal.
//
// A leader must give up when its epoch has no zxids left. Like any other election, the next one may
// cost connections and short sessions.
func (w *World) checkWithoutFaults(served proto.Epoch) {
	if w.failure != "" || !w.o.hasGenerousTimeouts() {
		return
	}
	timeout := Time(w.o.SessionTimeout) * Millisecond
	for _, c := range w.clients {
		if c.e != nil && c.e.peer.node != c.preferredServer {
			c.disconnect("returns to its server")
		}
	}
	w.RunUntil(w.now + timeout + Second) // wait for the late effects of faults
	first, expired, losses := w.check.epoch, w.expired(), w.lostConnections()
	w.RunUntil(w.now + 2*timeout + 2*Second)
	for e := first; e < w.check.epoch; e++ {
		_, begun := w.check.epochStarts[e]
		if begun && !w.check.isUsedUp(e) && !w.check.yieldsToPriority(e) {
			w.recordFailure("the leader of epoch %d was lost without a fault: %s", e, w.describe())
		}
	}
	hasRolledOver := false
	for e := served; e <= w.check.epoch; e++ {
		hasRolledOver = hasRolledOver || w.check.isUsedUp(e)
	}
	switch {
	case hasRolledOver:
	case w.expired() != expired:
		w.recordFailure("a session was lost without a fault: %s", w.describe())
	case w.lostConnections() != losses:
		w.recordFailure("a connection was lost without a fault: %s", w.describe())
	}
	w.waitForCleanup()
	locks := w.check.counts["locks"]
	isTakenAgain := func() bool { return w.check.counts["locks"] > locks }
	if w.o.Locking && !w.Await(w.recoveryTimeout(), isTakenAgain) {
		w.recordFailure("no client gets the lock any more: %s", w.lockState())
	}
}

// checkRollover checks a leader that resigns because its epoch has no zxids left. Its last
// proposals may reach no log, because they end with the role.
func (c *checker) checkRollover(h *Host) {
	last := h.rep.Proposed()
	if last.Counter() < c.w.o.LastCounter {
		c.w.recordFailure("server %d resigns at %s, but has zxids left", h.id, lazyZxid(last))
	}
	c.usedUp[last.Epoch()] = true
}

// isUsedUp reports whether a leader has assigned the last zxid of an epoch.
func (c *checker) isUsedUp(e proto.Epoch) bool {
	last := c.w.o.LastCounter
	return c.usedUp[e] || (last != 0 && c.txns[proto.MakeZxid(e, last)] != nil)
}

// lockState describes the state of the lock and its users.
func (w *World) lockState() string {
	key := w.o.key(lockNode)
	s := fmt.Sprintf("it is %+v;", w.check.states[w.check.lastCommitted()].nodes[key])
	for _, c := range w.clients {
		s += fmt.Sprintf(" client %d, session %v: holds %t %s, waits %+v;",
			c.index, c.session, c.hasLock, lazyZxid(c.token), c.watches[key])
	}
	return s
}

func (w *World) expired() (n int) {
	for _, c := range w.clients {
		n += c.expired
	}
	return n
}

func (w *World) lostConnections() (n int) {
	for _, c := range w.clients {
		n += c.lostConnections
	}
	return n
}

// waitForCleanup waits until the sessions that have no client now have expired, and empty
// containers have been removed. Clients go on to abandon new sessions, so there may always be some.
func (w *World) waitForCleanup() {
	// Each epoch gives all sessions their full timeout again. If epochs have few zxids, clients
	// that write can end them faster than that.
	if w.o.LastCounter != 0 {
		for _, c := range w.clients {
			c.idle = true
		}
	}
	abandoned := w.sessionsWithoutClient()
	ok := w.Await(w.recoveryTimeout(), func() bool { return w.unfinishedWork(abandoned) == "" })
	if w.failure == "" && !ok {
		w.recordFailure("%s", w.unfinishedWork(abandoned))
	}
	for _, c := range w.clients {
		c.idle = false
		c.scheduleRequest()
	}
}

// sessionsWithoutClient returns the sessions that a member has, and that no client uses.
func (w *World) sessionsWithoutClient() (ids []proto.SessionID) {
	for _, h := range w.members() {
		if !h.up {
			continue
		}
		for id := range h.rep.Sessions().All {
			if !w.hasClient(id) && !slices.Contains(ids, id) {
				ids = append(ids, id)
			}
		}
	}
	return ids
}

func (w *World) hasClient(id proto.SessionID) bool {
	return slices.ContainsFunc(w.clients, func(c *client) bool { return c.session == id })
}

// unfinishedWork describes an abandoned session or a container that should no longer exist. It
// returns "" if there is none.
func (w *World) unfinishedWork(abandoned []proto.SessionID) string {
	for _, h := range w.members() {
		if !h.up || !h.m.Serving() {
			continue
		}
		for _, id := range abandoned {
			// A client may have been waiting for the answer to its handshake.
			if _, exists := h.rep.Sessions().Timeout(id); exists && !w.hasClient(id) {
				return fmt.Sprintf("server %d: session %v does not end", h.id, id)
			}
		}
		if n := h.rep.Tree().Lookup(w.path(w.o.key(container))); n != nil {
			var st proto.Stat
			h.rep.Tree().Stat(n, &st)
			if st.NumChildren == 0 && st.Cversion > 0 {
				return fmt.Sprintf("server %d: an empty container is not deleted", h.id)
			}
		}
	}
	return ""
}

// members returns the servers of the newest configuration that any server uses.
func (w *World) members() (members []*Host) {
	newest := w.config
	for _, h := range w.hosts {
		if h.config.Version > newest.Version {
			newest = h.config
		}
	}
	for i := range newest.Members {
		members = append(members, w.host(newest.Members[i].ID))
	}
	return members
}

// isIdle reports whether no request is pending and all servers have applied the last committed
// transaction.
func (w *World) isIdle() bool {
	for _, c := range w.clients {
		if len(c.pending) > 0 {
			return false
		}
	}
	for _, h := range w.members() {
		if !h.up || !h.m.Serving() ||
			w.check.lastTxnBefore(h.rep.Applied()) != w.check.lastCommitted() {
			return false
		}
	}
	return true
}

func (w *World) describe() string {
	s := ""
	for _, h := range w.hosts {
		if !h.up {
			s += fmt.Sprintf(" %d down;", h.id)
			continue
		}
		a, c := h.m.Epochs()
		s += fmt.Sprintf(" %d %v of %d at %s, epochs %d %d, serving %t;",
			h.id, h.m.State(), h.m.Leader(), lazyZxid(h.rep.Applied()), a, c, h.m.Serving())
	}
	for _, c := range w.clients {
		s += fmt.Sprintf(" client %d: %d responses, %d requests in flight, session %v %t;",
			c.index, c.done, len(c.pending), c.session, c.ready)
	}
	return s
}
