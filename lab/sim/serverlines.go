package sim

import (
	"slices"

	"zebu/proto"
	"zebu/quorum"
	"zebu/storage/filenames"
)

// This file has an operator who shrinks and grows an ensemble by editing zoo.cfg and restarting,
// while several disks are lost. No server can detect a quorum of intact servers that all lack a
// commit, so the operator never lets one form. Every other quorum has a server with all commits, or
// needs one that has lost its disk. No commit may be lost then.
//
// With db.autocreate=true, a quorum of empty servers begins a new ensemble. The operator avoids
// that too.

// editRounds is how often the operator stops the ensemble in one run.
const editRounds = 4

// editor is that operator. The world's configuration has the current server lines.
type editor struct {
	w        *World
	r        random
	original *quorum.Config
}

// newEditor returns an operator, and gives the clients new sessions that write until the end.
func (w *World) newEditor(r random) *editor {
	w.dismissClients()
	for _, c := range w.clients {
		c.resetSession()
		c.stopped, c.idle, c.preferredServer = false, false, -1
		c.connect()
	}
	return &editor{w: w, r: r, original: w.config}
}

// editServerLines runs that disaster.
func (w *World) editServerLines(r random) {
	e := w.newEditor(r)
	for range editRounds {
		if w.failure == "" && !e.swapAndWipe() {
			e.runRound()
		}
	}
	e.finish()
}

// swapAndWipe replaces a voter with a new server while others lag, and one more loses its disk. The
// replaced voter may have the only copy of a commit, so the operator restores the lines afterwards.
// It reports whether it has taken the place of a round.
func (e *editor) swapAndWipe() bool {
	w, old, voters := e.w, e.w.config, e.w.config.Voters()
	order := slices.Clone(w.hosts)
	e.r.Shuffle(len(order), func(i, j int) { order[i], order[j] = order[j], order[i] })
	spare := slices.IndexFunc(order, func(h *Host) bool { return !voters.Has(h.id) })
	isIdle := func(h *Host) bool { return !h.up || !h.m.Serving() }
	if spare < 0 || voters.Len() < 3 || slices.ContainsFunc(w.members(), isIdle) ||
		!e.r.chance(voters.Len()-1) {
		return false
	}
	added := order[spare]
	order = slices.DeleteFunc(order, func(h *Host) bool { return !voters.Has(h.id) })
	removed, wiped := order[0], order[1]
	ids := voters.Union(quorum.NewSet(added.id))
	ids.Remove(removed.id)
	next, running := e.linesOf(ids), voters.Clone()
	if old.Hierarchical() && !next.Hierarchical() { // no server records the old weights
		return false
	}
	isQuorum := func(id proto.ServerID) bool { return hasQuorum(next, quorum.NewSet(id)) }
	for _, h := range order[2:] {
		if !hasQuorum(old, running.Minus(quorum.NewSet(h.id))) {
			continue
		}
		running.Remove(h.id)
		// It follows with the next lines first, unless their weights let it lead beside the leader.
		if e.r.chance(2) && h != w.newestLeader() && !isQuorum(h.id) {
			e.stop(h)
			w.tracef("%d gets the server lines\n%v", h.id, next)
			e.start(h, next)
			w.RunUntil(w.now + e.electionTime())
		}
		e.stop(h)
	}
	w.awaitCommit(e.electionTime())
	e.stop(w.hosts...)
	empty, stale := quorum.NewSet(wiped.id, added.id), voters.Minus(running)
	if !e.keepsCommits(old, wiped) || !e.isSafe(old, empty) ||
		slices.ContainsFunc(empty.IDs(), isQuorum) || hasQuorum(next, stale) {
		return false
	}
	for _, h := range []*Host{wiped, added} {
		h.LoseDisk()
		h.diskReplaced = false
	}
	w.check.count("voters swapped beside a wipe")
	e.tryLines(next, wiped, added)
	return true
}

// tryLines starts the stopped servers with other lines, and then again with the current ones. The
// added server starts when the wiped one abstains, because together they may be a quorum.
func (e *editor) tryLines(next *quorum.Config, wiped, added *Host) {
	w, old := e.w, e.w.config
	w.config = next
	for _, h := range w.members() {
		if h != added {
			e.start(h, next)
		}
	}
	if w.Await(e.electionTime(), func() bool { return wiped.up && wiped.m.Lost() }) {
		e.start(added, next)
	}
	w.RunUntil(w.now + e.electionTime())
	e.stop(w.hosts...)
	w.config = old
	e.startAll()
	w.RunUntil(w.now + e.electionTime())
}

func (e *editor) stop(hosts ...*Host) {
	for _, h := range hosts {
		h.switchOff()
		h.keptOff = true
	}
}

// runRound restarts the ensemble with other server lines, and perhaps with fewer disks.
func (e *editor) runRound() {
	w, next := e.w, e.drawLines()
	if e.r.chance(2) {
		e.restartFollowersWith(next)
	}
	e.stop(w.hosts...)
	e.loseDisks(next)
	if e.isSafe(next, quorum.Set{}) {
		if next.Voters().Len() != w.config.Voters().Len() {
			w.check.count("server lines edited")
		}
		w.config = next
	}
	w.tracef("the server lines are\n%v", w.config)
	startsStaleFirst := e.r.chance(2)
	for _, h := range w.members() {
		if (startsStaleFirst && !e.isCurrent(h)) || (!startsStaleFirst && !e.r.chance(4)) {
			e.start(h, w.config)
		}
	}
	w.RunUntil(w.now + Time(e.r.intn(int(e.electionTime()))))
	if !e.r.chance(4) {
		e.startAll()
		w.RunUntil(w.now + e.electionTime())
	}
}

func (e *editor) electionTime() Time { return 2*Second + 40*(e.w.o.Latency+e.w.o.Fsync) }

func (e *editor) start(h *Host, lines *quorum.Config) {
	if h.keptOff {
		h.config, h.keptOff = lines, false
		e.w.after(drawDelay(e.r, Second/2), h.start)
	}
}

func (e *editor) startAll() {
	for _, h := range e.w.members() {
		e.start(h, e.w.config)
	}
}

// drawLines returns the original lines, some of the current voters, or these and further servers.
func (e *editor) drawLines() *quorum.Config {
	w, r := e.w, e.r
	voters := w.config.Voters()
	if w.config != e.original && r.chance(2) {
		return e.original
	}
	size := 1 + r.intn(len(w.hosts))
	if r.chance(2) {
		size = max(1, voters.Len()/2)
	}
	order := r.Perm(len(w.hosts))
	var ids quorum.Set
	for _, isVoter := range []bool{true, false} {
		for _, i := range order {
			if id := w.hosts[i].id; voters.Has(id) == isVoter && ids.Len() < size {
				ids.Add(id)
			}
		}
	}
	return e.linesOf(ids)
}

// linesOf returns lines with these voters, and perhaps with groups.
func (e *editor) linesOf(ids quorum.Set) *quorum.Config {
	w, r, next := e.w, e.r, &quorum.Config{}
	for _, id := range ids.IDs() {
		member := w.newMember(w.host(id).index)
		member.Observer = false
		next.Members = append(next.Members, member)
	}
	if w.o.Groups != 0 && r.chance(2) {
		setGroups(r, next)
	}
	return next
}

// restartFollowersWith begins a rolling restart. It starts the added servers with the next lines,
// and restarts the followers while the leader can do without them.
func (e *editor) restartFollowersWith(next *quorum.Config) {
	w, leader := e.w, e.w.newestLeader()
	if leader == nil {
		return
	}
	// With short epochs, an election can begin at any time.
	maySplit := w.o.LastCounter != 0 && haveDisjointQuorums(w.config, next)
	for _, i := range e.r.Perm(len(w.hosts)) {
		h := w.hosts[i]
		var following, waiting quorum.Set
		for _, o := range w.hosts {
			if o != h && o.up && o.m.Serving() {
				following.Add(o.id)
			} else if o == h || !o.keptOff {
				waiting.Add(o.id)
			}
			if maySplit && o.up && o.config == next {
				waiting.Add(o.id)
			}
		}
		// The waiting servers must not elect a second leader.
		if next.Member(h.id) == nil || h == leader || hasQuorum(next, waiting) ||
			!hasQuorum(w.config, following) {
			continue
		}
		e.stop(h)
		e.start(h, next)
		w.RunUntil(w.now + e.electionTime()/2)
		if w.newestLeader() != leader {
			return
		}
		if h.up && h.m.Serving() {
			w.check.count("followers with other server lines")
		}
	}
}

// haveDisjointQuorums reports whether both configurations can have a quorum without a common voter.
func haveDisjointQuorums(a, b *quorum.Config) bool {
	ids := a.Voters().IDs()
	for subset := range 1 << len(ids) {
		var ofA quorum.Set
		for i, id := range ids {
			if subset>>i&1 != 0 {
				ofA.Add(id)
			}
		}
		if hasQuorum(a, ofA) && hasQuorum(b, b.Voters().Minus(ofA)) {
			return true
		}
	}
	return false
}

// loseDisks wipes or corrupts the disks of some stopped servers, if both the current and the next
// lines stay safe.
func (e *editor) loseDisks(next *quorum.Config) {
	w, r := e.w, e.r
	var lost quorum.Set
	for range r.intn(2 + len(w.hosts)/2) {
		h := r.host(w)
		if lost.Has(h.id) || !e.keepsCommits(w.config, h) || !e.keepsCommits(next, h) {
			continue
		}
		if r.chance(4) && h.keepMark() {
			for _, name := range append(h.files(filenames.Log), h.files(filenames.Snapshot)...) {
				h.destroy(missingFile, name, 0)
			}
			h.lost, h.logged, h.entered, h.epochs = true, 0, 0, epochRecord{}
		} else {
			h.LoseDisk()
			wiped := quorum.NewSet(h.id)
			h.diskReplaced = r.chance(3) || !e.isSafe(w.config, wiped) || !e.isSafe(next, wiped)
		}
		lost.Add(h.id)
	}
	if lost.Len() > 1 {
		w.check.count("several disks lost between edits")
	}
}

// keepsCommits reports whether a voter other than h has all commits.
func (e *editor) keepsCommits(c *quorum.Config, h *Host) bool {
	return slices.ContainsFunc(e.w.hosts, func(o *Host) bool {
		return o != h && c.Voters().Has(o.id) && e.isCurrent(o)
	})
}

// isSafe reports whether the stopped servers may start with these lines. The servers in alsoEmpty
// count as empty with db.autocreate=true.
func (e *editor) isSafe(c *quorum.Config, alsoEmpty quorum.Set) bool {
	var stale quorum.Set
	empty := alsoEmpty.Clone()
	for _, h := range e.w.hosts {
		if mayVote := h.entered > 0 || h.epochs.stored > 0; mayVote && !e.isCurrent(h) {
			stale.Add(h.id)
		}
		if h.entered == 0 && !h.diskReplaced {
			empty.Add(h.id)
		}
	}
	return e.keepsCommits(c, nil) && !hasQuorum(c, stale) && !hasQuorum(c, empty)
}

// isCurrent reports whether a server has all commits, and knows each epoch that has been begun.
func (e *editor) isCurrent(h *Host) bool {
	c := &e.w.check
	return h.corrupt == "" && h.entered >= c.epoch && h.epochs.stored >= c.lastBegun &&
		c.isOnDisk(h, c.lastCommitted())
}

// finish starts all servers. They must serve and agree if the intact ones can elect a leader.
func (e *editor) finish() {
	w := e.w
	var intact quorum.Set
	for _, h := range w.members() {
		if h.hasHistory() && !h.isDamaged() && canLead(w.config, h.id) && e.isCurrent(h) {
			intact.Add(h.id)
		}
	}
	e.startAll()
	w.RunUntil(w.now + e.electionTime())
	for _, c := range w.clients {
		c.leave()
	}
	w.repaired = true
	intact = intact.Minus(w.observersAhead(intact))
	// Lines that halve the voters need the recovery command, which acceptloss.go covers.
	lacksConsent := func(id proto.ServerID) bool {
		return !quorum.ParseLineage(w.host(id).voting.Lineage).HasQuorums(intact)
	}
	hasLeader := hasQuorum(w.config, intact) && !slices.ContainsFunc(intact.IDs(), lacksConsent)
	if hasLeader && !w.Await(w.recoveryTimeout(), w.isIdle) {
		w.recordFailure("servers do not agree after the edits: %s", w.describe())
	}
}

// observersAhead returns the observers among ids that have logged more than each voter among them.
// They cannot consent, because no server can tell whether those transactions were committed.
func (w *World) observersAhead(ids quorum.Set) (ahead quorum.Set) {
	last := func(id proto.ServerID) proto.Zxid {
		if rep := w.host(id).rep; rep != nil {
			return rep.LastLogged()
		}
		return 0
	}
	voters := ids.Intersect(w.config.Voters())
	for _, id := range ids.Minus(voters).IDs() {
		hasAsMuch := func(voter proto.ServerID) bool { return last(voter) >= last(id) }
		if !slices.ContainsFunc(voters.IDs(), hasAsMuch) {
			ahead.Add(id)
		}
	}
	return ahead
}
