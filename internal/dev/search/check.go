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
}

func (r *record) propose(writes writeSet, z proto.Zxid) error {
	for w, used := range r.zxids {
		if used == z {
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
	switch {
	case !server.serving || r.isPrefix(server.applied, r.committed):
	case r.isPrefix(r.committed, server.applied):
		r.committed = server.applied
	default:
		return fmt.Errorf("server %v serves %v, but %v is committed",
			n, server.applied, r.committed)
	}
	return nil
}

// checkNewEpoch checks that an epoch has one leader, and that a quorum has accepted it.
func (w *world) checkNewEpoch(s *state, e proto.Epoch) error {
	if s.record.epochs&(1<<e) != 0 {
		return fmt.Errorf("begins epoch %d, which has had a leader", e)
	}
	s.record.epochs |= 1 << e
	accepted := 0
	for n := range node(members) {
		if w.server(s, n).disk.accepted >= e {
			accepted++
		}
	}
	if 2*accepted < members {
		return fmt.Errorf("begins epoch %d, which no quorum has accepted", e)
	}
	return nil
}

// checkDisks checks that no committed or acknowledged write would be lost if all servers crashed
// now. Each such write must be on a quorum of the disks. The newest history of each quorum must
// have it too, because that quorum could elect a leader.
func (w *world) checkDisks(s *state) error {
	promised := s.record.committed | s.record.acknowledged
	var exists writeSet
	for n := range node(members) {
		quorum := n.others()
		a, b := w.server(s, quorum[0]), w.server(s, quorum[1])
		exists |= a.onDisk | b.onDisk
		if missing := promised &^ (a.countsFor() | b.countsFor()); missing != 0 {
			return fmt.Errorf("%v is committed, but durable on neither %v nor %v",
				missing, a.node, b.node)
		}
		if a.disk.damaged || b.disk.damaged {
			continue
		}
		for _, pair := range [][2]*server{{a, b}, {b, a}} {
			winner, voter := pair[0], pair[1]
			missing := promised &^ winner.onDisk
			if missing != 0 && !winner.disk.olderThan(voter.disk.epoch(), voter.disk.last()) {
				return fmt.Errorf("%v is committed, but %v lacks it and could be elected by %v",
					missing, winner.node, voter.node)
			}
		}
	}
	if missing := promised &^ exists; missing != 0 {
		return fmt.Errorf("%v is committed, but on no disk", missing)
	}
	return nil
}

// countsFor returns the writes for whose quorums a disk counts. A damaged one counts with what it
// had before, and not with what it has received since: its server may have to discard that.
func (s *server) countsFor() writeSet {
	if s.disk.damaged {
		return s.disk.lost
	}
	return s.onDisk
}

// checkRest checks a state in which no packet and no write is on its way. A leader must serve if a
// follower has entered its epoch. Then it must have brought each connected follower up to date, and
// must have committed all that it has logged.
func (w *world) checkRest(s *state) error {
	for n := range node(members) {
		follower := w.server(s, n)
		if follower.role != proto.Following || !w.isLinked(s, n, follower.leader) {
			continue
		}
		leader := w.server(s, follower.leader)
		epoch := leader.disk.accepted
		bothHaveEntered := leader.disk.current == epoch && follower.disk.current == epoch
		switch {
		case !leader.serving && bothHaveEntered && !follower.abstains:
			return fmt.Errorf("nothing is on its way, but leader %v does not serve", leader.node)
		case !leader.serving:
		case !follower.serving:
			return fmt.Errorf("nothing is on its way, but follower %v does not serve", n)
		case follower.applied != leader.onDisk || leader.applied != leader.onDisk:
			return fmt.Errorf("nothing is on its way, but of %v the leader has applied %v "+
				"and follower %v %v", leader.onDisk, leader.applied, n, follower.applied)
		}
	}
	return nil
}
