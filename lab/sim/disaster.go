package sim

import (
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/mvcc"
	"zebu/proto"
	"zebu/quorum"
	"zebu/replica"
)

// disaster is a repair that loses committed transactions. It comes after all other checks of a run,
// when the clients have left, because they would rightly complain.
//
// The operator has copied all disks at one moment. The checkers forget exactly the commits after
// what these copies guarantee. Everything else must survive, and in the end all servers must have
// the same znodes and keys: those of the transactions that are committed then.
type disaster struct {
	kind   Kind
	random random
	config *quorum.Config // the one in force; other servers stay off
	hasID  bool           // the ensemble had its id when the copies were made
	copies []diskCopy     // by the index of the server
	later  []diskCopy     // the same, a moment later
	kept   proto.Zxid     // the last transaction that was committed when they were made
	epoch  proto.Epoch
}

// prepareDisaster copies the disks, while all servers serve.
func (w *World) prepareDisaster() {
	x := w.disaster
	leader := w.newestLeader()
	if x == nil || x.kind == editedLines {
		return
	}
	if leader == nil || w.isReconfiguring(leader) || w.o.Voters < 3 {
		return
	}
	x.config, x.kept, x.epoch = w.check.config, w.check.lastCommitted(), w.check.epoch
	x.hasID = leader.rep.EnsembleID() != ""
	isUnfit := func(h *Host) bool { return h.corrupt != "" || h.entered != x.epoch }
	if slices.ContainsFunc(w.members(), isUnfit) {
		return
	}
	for _, h := range w.hosts {
		x.copies = append(x.copies, h.copyDisk())
	}
	w.RunUntil(w.now + Time(x.random.intn(int(Second))))
	for _, h := range w.hosts {
		x.later = append(x.later, h.copyDisk())
	}
}

// runDisaster runs the disaster of the plan, if it was prepared.
func (w *World) runDisaster() {
	x := w.disaster
	if x != nil && x.kind == editedLines {
		w.editServerLines(x.random)
		return
	}
	if x == nil || x.copies == nil || w.failure != "" || w.check.config.Version != x.config.Version {
		return
	}
	// Only reuseZxids can have old copies use a later epoch a second time.
	for _, h := range w.members() {
		if accepted, _ := h.m.Epochs(); accepted != x.epoch {
			return
		}
	}
	w.dismissClients()
	for _, h := range w.hosts {
		h.switchOff()
		h.keptOff = true
	}
	switch {
	case x.kind == Survivor && x.random.chance(2):
		w.acceptLoss(x)
	case x.kind == Survivor:
		w.recoverSurvivor(x)
	case w.o.mayReuseZxids() && !x.random.chance(3):
		w.reuseZxids(x)
	default:
		w.restoreQuorum(x)
	}
	w.checkAfterDisaster(x)
}

// dismissClients ends all clients. What remains is a writer of etcd keys that checks nothing.
func (w *World) dismissClients() {
	for _, c := range w.clients {
		c.leave()
	}
	if c := w.readOnlyClient; c != nil && c.e != nil {
		c.e.close(true)
		c.e = nil
	}
	for _, x := range w.etcd.watchers {
		x.leave()
	}
	w.dismissed, w.etcd.ops, w.etcd.watchers = true, nil, nil
	if w.o.EtcdUsers > 0 {
		w.writeKeys()
	}
}

// leave makes a client disconnect, and stay away.
func (c *client) leave() {
	c.stopped, c.tries = true, c.tries+1
	if c.e != nil {
		c.disconnect("leaves")
	}
}

// writeKeys puts a key at a random server now and then, until the faults are repaired.
func (w *World) writeKeys() {
	w.repaired = false
	var put func()
	put = func() {
		if w.repaired {
			return
		}
		w.after(Time(w.intn(int(200*Millisecond))), put)
		h := w.hosts[w.intn(len(w.hosts))]
		if h.up && !h.paused {
			h.put("later")
		}
	}
	put()
}

// put proposes a new value for an etcd key, and ignores the result.
func (h *Host) put(key string) {
	record, err := mvcc.NewRecord(&pb.PutRequest{
		Key:   []byte(key),
		Value: h.w.etcd.value(),
	}).Encode()
	if err != nil {
		h.w.recordFailure("%v", err)
		return
	}
	h.input(func() { h.m.Call(&replica.Call{Kind: replica.Propose, Record: record}) })
}

// restoreQuorum starts a quorum with its old copies. When that serves, the other servers return
// with transactions that are now lost: in their logs and keys, or only in their keys.
func (w *World) restoreQuorum(x *disaster) {
	w.check.forgetCommitsAfter(x.kept)
	w.check.count("quorums restored")
	restored, others := w.splitQuorum(x)
	for _, h := range restored {
		h.restoreDisk(x.copies[h.index])
	}
	if !w.startAndServe(restored) {
		return
	}
	// A leader that has committed something in its epoch would send a snapshot and not TRUNC.
	if leader := w.newestLeader(); leader != nil && x.random.chance(2) {
		leader.HangDisk(200 * Millisecond)
	}
	for _, h := range others {
		if !x.random.chance(4) { // it has not gone so far that only a snapshot helps
			h.restoreDisk(x.later[h.index])
		}
		if x.random.chance(3) {
			keys := h.copyDisk()
			h.restoreDisk(x.copies[h.index])
			h.restoreKeys(keys)
		}
		h.keysChanged = true // its keys may be ahead of the log that the leader gives it
		h.keptOff = false
		w.after(drawDelay(x.random, Second), h.start)
	}
}

// splitQuorum draws a smallest quorum, and returns it and the other members.
func (w *World) splitQuorum(x *disaster) (chosen, others []*Host) {
	var ids quorum.Set
	members := w.members()
	for _, i := range x.random.Perm(len(members)) {
		h := members[i]
		if !x.config.Voters().Has(h.id) || hasQuorum(x.config, ids) {
			others = append(others, h)
			continue
		}
		ids.Add(h.id)
		chosen = append(chosen, h)
	}
	return chosen, others
}

// startAndServe starts servers, and reports whether they all serve in time.
func (w *World) startAndServe(hosts []*Host) bool {
	for _, h := range hosts {
		h.keptOff = false
		h.start()
	}
	ok := w.Await(w.recoveryTimeout(), func() bool {
		return !slices.ContainsFunc(hosts, func(h *Host) bool { return !h.up || !h.m.Serving() })
	})
	if !ok {
		w.recordFailure("the repaired servers do not serve: %s", w.describe())
	}
	return ok
}

// checkAfterDisaster causes some more faults. Then all servers must agree.
func (w *World) checkAfterDisaster(x *disaster) {
	const length = 3 * Second
	for _, k := range []Kind{PowerFailureInRecovery, PowerFailure, CrashProcess} {
		if x.random.chance(2) {
			f := &Fault{Kind: k, salt: x.random.Uint64()}
			w.after(Time(x.random.intn(int(length/2))), func() { w.injectFault(f, false) })
		}
	}
	w.RunUntil(w.now + length)
	w.repairFaults()
	w.RunUntil(w.now + Second)
	if !w.Await(w.recoveryTimeout(), w.isIdle) {
		w.recordFailure("servers do not agree after the repair: %s", w.describe())
	}
	if w.failure == "" && w.o.EtcdUsers > 0 {
		w.checkEtcd(w.members())
	}
}

// forgetCommitsAfter allows the loss of the committed transactions after z. Those that a new leader
// still has are committed again.
func (c *checker) forgetCommitsAfter(z proto.Zxid) {
	c.w.tracef("the commits after %s may be lost", lazyZxid(z))
	for c.lastCommitted() > z {
		delete(c.isCommitted, c.lastCommitted())
		c.committed = c.committed[:len(c.committed)-1]
	}
	clear(c.cxids)
}
