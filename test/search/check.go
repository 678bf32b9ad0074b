package search

import (
	"fmt"

	"zebu/proto"
)

// This file has the checks that concern several servers. A driver checks what concerns only one.

// record is what the checks remember of the past.
type record struct {
	epochs       uint64                // one bit for each epoch that a leader has begun
	zxids        [maxWrites]proto.Zxid // of each write; 0 if it has not been proposed
	writes       uint8                 // the number of writes that clients have sent
	committed    writeSet              // the longest history that a server has served
	acknowledged writeSet
	standalone   writeSet // written before the ensemble began, and so on no quorum at first
	configs      lineage
	// isVoid says that the faults exceed what ZAB survives. The only check that remains here is that
	// no server erases the last copy of a write that was committed before.
	isVoid bool
	// isEdited says that the servers have different lines. Then no configuration is in force, and
	// they may wait for an operator. All that they serve must still be one history.
	isEdited bool
}

func (r *record) propose(writes writeSet, z proto.Zxid) error {
	for w, used := range r.zxids {
		if used == z && !r.isVoid {
			return fmt.Errorf("proposes %s, which is the zxid of %v", zxidText(z), only(w))
		}
	}
	for w := range writes.all {
		r.zxids[w] = z
	}
	return nil
}

// isPrefix reports whether the history long begins with the history short.
func (r *record) isPrefix(short, long writeSet) bool {
	if !long.contains(short) {
		return false
	}
	for later := range (long &^ short).all {
		for earlier := range short.all {
			if r.zxids[later] < r.zxids[earlier] {
				return false
			}
		}
	}
	return true
}

// checkServer checks that of all histories that are ever served, one is a prefix of the other.
func (w *world) checkServer(s *state, n node) error {
	server, r := w.server(s, n), &s.record
	if server.serving && server.role == proto.Leading {
		r.configs.serve(server.disk.current)
	}
	switch {
	case server.serving && !server.applied.contains(r.standalone):
		return fmt.Errorf("server %v serves without %v of a standalone server", n, r.standalone)
	case r.isVoid || !server.serving || r.isPrefix(server.applied, r.committed):
	case r.isPrefix(r.committed, server.applied):
		r.committed = server.applied
	default:
		return fmt.Errorf("server %v serves %v, but %v is committed",
			n, server.applied, r.committed)
	}
	return nil
}

// checkNewEpoch checks that an epoch has one leader, and that a quorum of that leader's
// configuration has accepted it.
func (w *world) checkNewEpoch(s *state, leader node, e proto.Epoch) error {
	if s.record.isVoid {
		return nil
	}
	if s.record.epochs&(1<<e) != 0 {
		return fmt.Errorf("begins epoch %d, which has had a leader", e)
	}
	s.record.epochs |= 1 << e
	var accepted nodeSet
	for n := range node(members) {
		if d := &w.server(s, n).disk; max(d.accepted, d.forgotten) >= e {
			accepted |= n.set()
		}
	}
	if !accepted.isQuorumOf(w.server(s, leader).disk.committed.voters) {
		return fmt.Errorf("begins epoch %d, which no quorum has accepted", e)
	}
	return nil
}

// checkDisks checks that no committed or acknowledged write would be lost if all servers crashed
// now. Each such write must be on a quorum of the configuration in force, and no server that lacks
// it may be able to win an election.
func (w *world) checkDisks(s *state) error {
	promised := s.record.committed | s.record.acknowledged
	voters := s.record.configs.inForce().voters
	var exists writeSet
	for n := range node(members) {
		server := w.server(s, n)
		exists |= server.onDisk
		if s.record.isVoid || s.record.isEdited {
			promised = s.record.committed
			continue
		}
		if err := w.checkDurable(s, promised&^server.countsFor(), voters); err != nil {
			return err
		}
		if err := w.checkCandidate(s, server, promised); err != nil {
			return err
		}
	}
	if missing := promised &^ exists; missing != 0 {
		return fmt.Errorf("%v is committed, but on no disk", missing)
	}
	return nil
}

// checkDurable checks that each of the writes is on a quorum of the voters.
func (w *world) checkDurable(s *state, writes writeSet, voters nodeSet) error {
	if writes == 0 {
		return nil
	}
	for write := range writes.all {
		var holders nodeSet
		for n := range node(members) {
			if w.server(s, n).countsFor().contains(only(write)) {
				holders |= n.set()
			}
		}
		if !holders.isQuorumOf(voters) {
			return fmt.Errorf("%v is committed, but of the voters %v it is durable only on %v",
				only(write), voters, holders&voters)
		}
	}
	return nil
}

// checkCandidate checks that a server cannot be elected if its history lacks a promised write or
// the configuration in force. It counts the votes by its own configurations, which may be old.
func (w *world) checkCandidate(s *state, candidate *server, promised writeSet) error {
	missing, inForce := promised&^candidate.onDisk, s.record.configs.inForce().version
	isComplete := missing == 0 && candidate.logged.version >= inForce
	if isComplete || candidate.disk.damaged || candidate.disk.wiped || !candidate.mayLead() {
		return nil
	}
	var votes nodeSet
	for n := range node(members) {
		voter := &w.server(s, n).disk
		if !voter.damaged && !voter.wiped && !candidate.disk.olderThan(voter.epoch(), voter.last()) {
			votes |= n.set()
		}
	}
	switch {
	case !candidate.hasQuorum(votes):
		return nil
	case missing != 0:
		return fmt.Errorf("%v is committed, but %v lacks it and could be elected by %v",
			missing, candidate.node, votes)
	}
	return fmt.Errorf("configuration %s is committed, but %v lacks it and could be elected by %v",
		zxidText(inForce), candidate.node, votes)
}

// countsFor returns the writes for whose quorums a disk counts. A damaged one counts with what it
// had before, and not with what it has received since: its server may have to discard that.
func (s *server) countsFor() writeSet {
	if s.disk.damaged || s.disk.wiped {
		return s.disk.lost
	}
	return s.onDisk
}

// checkRest checks a state in which no packet and no write is on its way. A leader must serve if a
// quorum has entered its epoch. Then it must have brought each connected learner up to date, and
// must have committed all that it has logged. A leader that a change has replaced owes nothing.
func (w *world) checkRest(s *state) error {
	for n := range node(members) {
		follower := w.server(s, n)
		if follower.role != proto.Following || !w.isLinked(s, n, follower.leader) {
			continue
		}
		leader := w.server(s, follower.leader)
		entered := w.entered(s, leader)
		hasQuorum := leader.hasQuorum(entered) && leader.report.Earlier.HasQuorums(entered.ids())
		switch {
		case leader.replaced:
		case !leader.serving && hasQuorum:
			return fmt.Errorf("nothing is on its way, but leader %v does not serve", leader.node)
		case !leader.serving:
		case !follower.serving:
			return fmt.Errorf("nothing is on its way, but follower %v does not serve", n)
		case follower.disk.committed != leader.disk.committed:
			return fmt.Errorf("nothing is on its way, but the leader has configuration %v "+
				"and follower %v %v", leader.disk.committed, n, follower.disk.committed)
		case !hasQuorum:
		case follower.applied != leader.onDisk || leader.applied != leader.onDisk:
			return fmt.Errorf("nothing is on its way, but of %v the leader has applied %v "+
				"and follower %v %v", leader.onDisk, leader.applied, n, follower.applied)
		case leader.logged.version > leader.disk.committed.version:
			return fmt.Errorf("nothing is on its way, but %v is not committed", leader.logged)
		}
	}
	return nil
}

// entered returns those of a leader and its connected learners that have entered its epoch.
func (w *world) entered(s *state, leader *server) (entered nodeSet) {
	epoch := leader.disk.accepted
	if leader.disk.current != epoch || epoch == 0 {
		return 0
	}
	for _, n := range leader.node.others() {
		learner := w.server(s, n)
		if w.isLinked(s, n, leader.node) && learner.disk.current == epoch && !learner.abstains {
			entered |= n.set()
		}
	}
	return entered | leader.node.set()
}
