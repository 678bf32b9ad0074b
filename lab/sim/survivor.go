package sim

import (
	"errors"
	"fmt"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/mvcc"
	"zebu/proto"
	"zebu/quorum"
	"zebu/replica"
	"zebu/storage/newensemble"
	"zebu/storage/replicastore"
	"zebu/storage/voting"
)

// recoverSurvivor does what "zebu recover" does with a server that has fallen behind. The new
// ensemble must have all that this server has logged, and may lack the rest. An old member must not
// be able to join it. Then the operator empties the others, and the ensemble grows again.
func (w *World) recoverSurvivor(x *disaster) {
	members, voters := w.members(), x.config.Voters().IDs()
	h := w.host(voters[x.random.intn(len(voters))])
	others := slices.DeleteFunc(members, func(o *Host) bool { return o == h })
	h.restoreDisk(x.copies[h.index])
	if !w.continueAlone(h) {
		return
	}
	old := others[x.random.intn(len(others))]
	old.keptOff = false
	old.start()
	at := old.logged
	if !w.RunUntil(w.now + 3*Second) {
		return
	}
	if old.m.Serving() || old.logged != at {
		w.recordFailure("server %d has joined the recovered ensemble with its old data", old.id)
	}
	if n := len(w.check.orphans(h)); n > 0 {
		w.recordFailure("%d sessions of the old ensemble still have ephemeral nodes", n)
	}
	for _, o := range others {
		o.switchOff()
		o.keptOff = true
		o.LoseDisk()
		o.diskReplaced = false
	}
	if !w.o.mayReconfigure() {
		w.restartWithOldMembers(h, others)
		return
	}
	for _, o := range others {
		if !w.addAgain(o, *x.config.Member(o.id)) {
			return
		}
	}
	w.clients[0].leave()
	if w.o.allEtcd {
		w.check.count("etcd survivors recovered")
	}
}

// mayReconfigure reports whether the servers have a dynamic configuration.
func (o *Options) mayReconfigure() bool { return o.Reconfigure > 0 || o.allEtcd }

// addAgain starts an emptied server and adds it to a recovered ensemble. It reports whether the
// server then serves as that member. With etcd's flags it would get a new id. The old one does as
// well, because no running server remembers it as a member.
func (w *World) addAgain(h *Host, member quorum.Member) bool {
	if w.o.allEtcd {
		h.keptOff, h.isSpare, h.lastSeenConfig = false, true, nil
		h.awaitAddition()
	} else if !w.startAndServe([]*Host{h}) {
		return false
	}
	hasJoined := func() bool {
		got := w.check.config.Member(h.id)
		return got != nil && got.Observer == member.Observer && h.up && h.m.Serving()
	}
	for end := w.now + w.recoveryTimeout(); w.now < end; w.RunUntil(w.now + joinInterval) {
		leader := w.newestLeader()
		if hasJoined() || w.failure != "" {
			return w.failure == ""
		}
		if leader != nil && !w.isReconfiguring(leader) && w.check.config.Member(h.id) == nil {
			w.requestAddition(leader, member)
		}
	}
	w.recordFailure("server %d cannot be added to the recovered ensemble: %s", h.id, w.describe())
	return false
}

// requestAddition does what "etcdctl member add" or "reconfig -add" does.
func (w *World) requestAddition(leader *Host, member quorum.Member) {
	if w.o.allEtcd && !member.Observer && leader.m.Config().Voters().Len() == 1 {
		member.DeferVote()
	}
	line := fmt.Sprintf("server.%d=%v", member.ID, &member)
	switch c := w.clients[0]; { // it has the permission
	case w.o.allEtcd:
		call := &replica.Call{Reconfig: &replica.Reconfiguration{Joining: line}}
		leader.input(func() { leader.m.Call(call) })
	case c.stopped:
		c.resetSession()
		c.stopped, c.preferredServer = false, leader.index
		c.connect()
	case c.ready && len(c.pending) == 0:
		r := proto.ReconfigRequest{CurConfigID: -1, JoiningServers: []byte(line)}
		c.send(request{op: proto.OpReconfig}, r.Append(nil))
	}
}

// restartWithOldMembers gives a survivor its static configuration back, and starts the emptied
// servers. They start one after the other, because empty servers alone could form an ensemble.
func (w *World) restartWithOldMembers(h *Host, others []*Host) {
	h.switchOff()
	h.config, w.check.config = w.config, w.config
	for _, o := range append([]*Host{h}, others...) {
		o.keptOff = false
		o.start()
		w.RunUntil(w.now + 2*Second)
	}
	w.startAndServe(w.hosts)
}

// continueAlone makes a stopped server the only member of a new ensemble, and reports whether it
// serves.
func (w *World) continueAlone(h *Host) bool {
	if err := h.recoverDisk(false); err != nil {
		w.recordFailure("server %d cannot be recovered: %v", h.id, err)
		return false
	}
	w.check.count("survivors recovered")
	alone := &quorum.Config{Members: []quorum.Member{*h.config.Member(h.id)}}
	if w.o.mayReconfigure() {
		alone.Version = w.check.lastCommitted()
	}
	h.config, h.lastSeenConfig, w.check.config = alone, nil, alone
	return w.startAndServe([]*Host{h})
}

// recoverDisk gives a stopped server a new disk with the first state of a new history, which the
// checkers then take for committed.
func (h *Host) recoverDisk(keepsMembers bool) error {
	logged := h.w.check.lastTxnBefore(h.logged)
	old, err := h.replaceHistory(keepsMembers)
	if err != nil {
		return err
	}
	last := h.w.check.lastTxnBefore(old.zxid)
	if !h.w.check.historyContains(last, logged) {
		return fmt.Errorf("it has logged %s, but is read up to %s", lazyZxid(logged),
			lazyZxid(last))
	}
	r, err := h.history.Recover(h.clock())
	if err != nil {
		return err
	}
	h.rep = r.Replica
	if r.Keys != nil {
		h.w.etcd.beginAfterRecovery(r.Keys, max(last, old.keys))
	}
	h.w.check.beginAfterRecovery(h, last)
	h.stop(false)
	return nil
}

// historyEnds says how far the znodes and the etcd keys of a history go.
type historyEnds struct{ zxid, keys proto.Zxid }

// replaceHistory writes the files that "zebu recover" writes, with --accept-loss if keepsMembers is
// set. It returns the ends of the old history.
func (h *Host) replaceHistory(keepsMembers bool) (ends historyEnds, err error) {
	if err := h.open(h.disk); err != nil {
		return ends, err
	}
	o, voters := newensemble.Options{EndLeases: true}, []proto.ServerID{h.id}
	var old *replicastore.Recovered
	if keepsMembers {
		remains, err := h.history.ReadRemains()
		if err != nil {
			return ends, err
		}
		old, voters = remains.Recovered, h.config.Voters().IDs()
		o.Basis = &remains.Basis
	} else if old, err = h.history.Recover(h.clock()); err != nil {
		return ends, err
	}
	var keys newensemble.Keys
	if p := old.Keys; p != nil {
		keys = newensemble.Keys{Store: p.Store, Commit: p.Commit, View: p.Storage.View}
	}
	ends = historyEnds{old.Replica.Applied(), old.Replica.EtcdApplied()}
	o.Epoch = old.Disk.AcceptedEpoch
	state, err := newensemble.FromSurvivor(old.Replica, keys, o)
	if err != nil {
		return ends, err
	}
	h.emptyDisk()
	return ends, h.writeFirstState(state, voters)
}

func (h *Host) writeFirstState(state *newensemble.State, voters []proto.ServerID) error {
	if err := h.open(h.disk); err != nil {
		return err
	}
	z, self := state.Zxid(), replica.VotingRecord{LastVoters: quorum.FormatIDs(voters...)}
	_, err := h.store.WriteSnapshot(state)
	err = errors.Join(err, h.store.SetAcceptedEpoch(z.Epoch()), h.store.SetCurrentEpoch(z.Epoch()),
		voting.Save(h.store, self))
	if err != nil || h.history.Keys == nil {
		return err
	}
	p, err := h.history.Keys.Create(z,
		func(s replicastore.Storage) error { return state.WriteEtcd(s.Commit) })
	if err != nil {
		return err
	}
	return h.history.Keys.Use(p)
}

// beginAfterRecovery checks the first state of a recovered server: it has the znodes of the
// transaction last, and no sessions. The commits after last are lost.
func (c *checker) beginAfterRecovery(h *Host, last proto.Zxid) {
	z := h.rep.Applied()
	s := &state{checksums: c.checksumsOf(h), tree: c.states[last].tree, parent: last}
	c.compareTree(h, &s.tree)
	switch {
	case z.Epoch() <= c.epoch:
		c.w.recordFailure("the recovered ensemble begins at %s, in an old epoch", lazyZxid(z))
	case h.rep.Sessions().Len() > 0:
		c.w.recordFailure("the recovered ensemble has old sessions")
	}
	c.forgetCommitsAfter(last)
	c.states[z], c.epochStarts[z.Epoch()], c.epoch = s, epochStart{h, last, c.w.now}, z.Epoch()
	c.committed, c.isCommitted[z] = append(c.committed, z), true
	c.oldSessions = c.orphans(h)
}

// orphans returns the sessions that have ended but own ephemeral nodes.
func (c *checker) orphans(h *Host) (ids []proto.SessionID) {
	for owner := range h.rep.Tree().EphemeralOwners() {
		if _, ok := h.rep.Sessions().Timeout(owner); !ok {
			ids = append(ids, owner)
		}
	}
	return ids
}

// beginAfterRecovery checks the first key space of a recovered server: it has the keys of the
// transaction last, except those with leases, at a revision that no user has seen. Later checks
// start from it.
func (c *etcdChecker) beginAfterRecovery(p *replicastore.OpenKeys, last proto.Zxid) {
	reference, _ := c.w.referenceEtcd(last, nil)
	if reference == nil {
		return
	}
	got, want := keysWithoutLease(p.Store), keysWithoutLease(reference)
	if !slices.Equal(got, want) || p.Store.NumLeases() > 0 {
		c.w.recordFailure("the recovered ensemble has the keys %q and %d leases, expected %q",
			got, p.Store.NumLeases(), want)
	}
	if p.Store.Compacted() <= c.seen {
		c.w.recordFailure("the recovered ensemble has revision %d, and users have seen %d",
			p.Store.Compacted(), c.seen)
	}
	c.first = p.Storage.(*keyStorage).memory.Copy()
}

func keysWithoutLease(store *mvcc.Store) (list []string) {
	all, err := store.Range(&pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}})
	if err != nil {
		return []string{err.Error()}
	}
	for _, kv := range all.Kvs {
		if kv.Lease == 0 {
			list = append(list, kv.String())
		}
	}
	return list
}
