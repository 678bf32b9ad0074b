package search

import (
	"errors"
	"fmt"
	"slices"

	"zebu/proto"
	"zebu/quorum"
	"zebu/quorum/recovery"
	"zebu/replica"
	"zebu/storage"
	"zebu/zab"
)

// Script leads to the first state of a search. It takes the same steps as the search, with the same
// checks, but in one order. After a failure its methods do nothing.
type Script struct {
	world *world
	state state
	err   error
}

func (c Search) prepare() (*world, state, error) {
	w, first := newWorld(c)
	w.trace = &trace{world: w}
	s := &Script{world: w, state: first}
	for n := range node(members) {
		s.take(step{kind: stepStart, node: n})
	}
	if c.Prepare != nil {
		c.Prepare(s)
	}
	if s.err != nil {
		return nil, first, w.trace.failure(&s.state, fmt.Errorf("before the search: %w", s.err))
	}
	w.trace, s.state.used = nil, Bounds{}
	return w, s.state, nil
}

func (s *Script) take(st step) {
	if s.err == nil {
		s.err = s.world.take(&s.state, st)
	}
}

// next returns a step for a packet or a disk write of one of the servers. Earlier ones come first.
func (s *Script) next(ids ...proto.ServerID) (st step, ok bool) {
	steps := s.world.appendZabSteps(nil, &s.state)
	for _, id := range ids {
		at := slices.IndexFunc(steps, func(st step) bool { return st.node.id() == id })
		if at >= 0 {
			return steps[at], s.err == nil
		}
	}
	return step{}, false
}

// run lets the given servers handle packets and disk writes until they have none left.
func (s *Script) run(ids ...proto.ServerID) {
	for st, ok := s.next(ids...); ok; st, ok = s.next(ids...) {
		s.take(st)
	}
}

// assign gives servers in an election their roles. The votes that they have sent are lost.
func (s *Script) assign(leader proto.ServerID, followers []proto.ServerID) {
	for _, id := range append([]proto.ServerID{leader}, followers...) {
		s.take(step{stepAssign, nodeOf(id), nodeOf(leader)})
	}
	s.state.votes = [members][members]queueID{}
}

// Establish lets a leader begin a new epoch with followers. All must be in an election.
func (s *Script) Establish(leader proto.ServerID, followers ...proto.ServerID) {
	s.assign(leader, followers)
	s.run(append(followers, leader)...)
}

// Interrupt lets a leader start on a new epoch with one follower. Both restart as soon as the
// leader has finished a write of the given kind.
func (s *Script) Interrupt(leader, follower proto.ServerID, after zab.WriteKind) {
	s.assign(leader, []proto.ServerID{follower})
	for st, ok := s.next(leader, follower); ok; st, ok = s.next(leader, follower) {
		server := s.world.server(&s.state, st.node)
		s.take(st)
		if st.kind == stepDisk && st.node.id() == leader && server.nextWrite.Kind == after {
			break
		}
	}
	s.Restart(leader, follower)
}

// Write sends a client's write to a leader. Only the leader and the given followers handle it. For
// the others it stays on its way.
func (s *Script) Write(leader proto.ServerID, followers ...proto.ServerID) {
	s.request(step{kind: stepWrite, node: nodeOf(leader)}, followers)
}

// Reconfigure is like [Script.Write] for a change of the configuration.
func (s *Script) Reconfigure(ch Change, leader proto.ServerID, followers ...proto.ServerID) {
	s.request(ch.step(nodeOf(leader)), followers)
}

func (s *Script) request(st step, followers []proto.ServerID) {
	if s.err == nil && !s.world.server(&s.state, st.node).serving {
		s.err = fmt.Errorf("server %v does not serve", st.node)
	}
	s.take(st)
	s.run(append(followers, st.node.id())...)
}

// AwaitReadOnly lets the timers of a server in an election fire until it serves reads.
func (s *Script) AwaitReadOnly(id proto.ServerID) {
	for range maxWakes {
		if s.err != nil || s.world.server(&s.state, nodeOf(id)).readOnly {
			return
		}
		s.take(step{kind: stepTimer, node: nodeOf(id)})
	}
	s.err = fmt.Errorf("server %d does not become read-only", id)
}

// EstablishAhead is like [Script.Establish], but the late follower handles no packet yet. So it has
// heard only of the configuration that the leader had before its epoch began.
func (s *Script) EstablishAhead(leader, follower, late proto.ServerID) {
	s.assign(leader, []proto.ServerID{follower, late})
	s.run(follower, leader)
}

// Stop ends the processes of servers. With [AnyLeader], they start again at once.
func (s *Script) Stop(ids ...proto.ServerID) {
	for _, id := range ids {
		s.take(step{kind: stepCrash, node: nodeOf(id)})
	}
}

// Restart ends the processes of servers, and starts them again.
func (s *Script) Restart(ids ...proto.ServerID) {
	s.Stop(ids...)
	for _, id := range ids {
		if !s.world.server(&s.state, nodeOf(id)).up {
			s.take(step{kind: stepStart, node: nodeOf(id)})
		}
	}
}

func (s *Script) do(f func(*world, *state) error) {
	if s.err == nil {
		s.err = f(s.world, &s.state)
	}
}

// Start starts stopped servers in turn, with real elections.
func (s *Script) Start(ids ...proto.ServerID) {
	for _, id := range ids {
		s.do(func(w *world, st *state) error { return w.turnOn(st, nodeOf(id)) })
	}
}

// Store changes the tree. Without that, members take a snapshot for empty.
func (s *Script) Store(leader proto.ServerID) {
	s.do(func(w *world, st *state) error {
		return w.feed(st, nodeOf(leader), input{kind: clientData})
	})
	s.run(1, 2, 3)
}

// Wipe destroys the disks of servers.
func (s *Script) Wipe(ids ...proto.ServerID) {
	for _, id := range ids {
		s.take(step{kind: stepWipe, node: nodeOf(id)})
	}
}

// ExceedModel announces faults that ZAB does not survive.
func (s *Script) ExceedModel() { s.state.record.isVoid = true }

// Copy makes a copy of each disk.
func (s *Script) Copy() {
	for n := range node(members) {
		s.world.copies = append(s.world.copies, s.world.server(&s.state, n).disk)
	}
}

// Restore gives stopped servers their copies.
func (s *Script) Restore(ids ...proto.ServerID) {
	s.ExceedModel()
	for _, id := range ids {
		s.world.setDisk(&s.state, nodeOf(id), s.world.copies[nodeOf(id)])
	}
}

// Configure edits the files of all servers, which must be stopped. The others are observers.
func (s *Script) Configure(voters ...proto.ServerID) {
	set := nodesOf(quorum.NewSet(voters...))
	s.state.record.configs.all[0].voters = set
	for n := range node(members) {
		d := s.world.server(&s.state, n).disk
		d.committed = configFor(set, allNodes&^set)
		s.world.setDisk(&s.state, n, d)
	}
}

// EditLines restarts one server with lines that have these voters. The others are observers.
func (s *Script) EditLines(id proto.ServerID, voters ...proto.ServerID) {
	n, set := nodeOf(id), nodesOf(quorum.NewSet(voters...))
	s.state.record.isEdited = true
	s.do(func(w *world, st *state) error {
		if err := w.stop(st, n, crash); err != nil {
			return err
		}
		d := w.server(st, n).disk
		d.committed = configFor(set, allNodes&^set)
		w.setDisk(st, n, d)
		return w.start(st, n)
	})
}

// Weigh edits the files of all servers, which must be stopped. The heavy one gets half of the
// weight, so that three servers can split like an even number.
func (s *Script) Weigh(heavy proto.ServerID) {
	s.state.record.isEdited = true // the checks of quorums only count servers
	for n := range node(members) {
		d := s.world.server(&s.state, n).disk
		d.committed = parseConfig(fmt.Sprintf("%s\ngroup.1=1:2:3\nweight.%d=2", firstConfig.text, heavy))
		s.world.setDisk(&s.state, n, d)
	}
}

// RunStandalone gives a stopped and empty server the history of a standalone one, with the write a.
func (s *Script) RunStandalone(id proto.ServerID) {
	s.do(func(w *world, st *state) error {
		n := nodeOf(id)
		d := driver{process: &process{node: n, disk: w.server(st, n).disk}, options: &w.servers.options}
		r, conn := d.newReplica(), &replica.Conn{}
		err := r.Lead()
		set := proto.SetDataRequest{Path: "/", Version: -1}
		for _, plan := range []func(){
			func() { r.Connect(conn, &proto.ConnectRequest{Timeout: firstTimeout}, startTime) },
			func() { r.Submit(conn, &replica.Request{Op: proto.OpSetData, Body: set.Append(nil)}) },
		} {
			var b storage.Batch
			r.LendLog(&b)
			plan()
			err = errors.Join(err, r.Apply(b.Txn(0)), d.disk.append(zab.Txn{Zxid: b.Last(), Data: b.Txn(0)}))
		}
		d.disk.voting.LastVoters = quorum.FormatIDs(id)
		w.setDisk(st, n, d.disk)
		st.record.writes, st.record.zxids[0], st.record.standalone = 1, 1, only(0)
		return err
	})
}

// Recover makes a stopped server the only member of a new ensemble, and starts it.
func (s *Script) Recover(id proto.ServerID) {
	s.do(func(w *world, st *state) error { return w.recoverDisk(st, nodeOf(id), recovery.Alone) })
	s.Start(id)
}

// FollowAdvice takes the only step that is advised.
func (s *Script) FollowAdvice() {
	s.ExceedModel()
	s.do(func(w *world, st *state) error {
		steps := recovery.Next(w.reports(st))
		if len(steps) != 1 {
			return fmt.Errorf("the advice has %d steps", len(steps))
		}
		return errors.Join(w.runCommand(st, steps[0]), w.turnOn(st, nodeOf(steps[0].On.ID)))
	})
}
