package sim

import (
	"math"
	"testing"
)

// Few seeds lose the only ACK of an early commit, which rule 3 is about.
func TestLinkBreaksAfterAnEarlyCommit(t *testing.T) {
	t.Parallel()
	for _, needsSnapshot := range []bool{false, true} {
		s := newScript(t, 1, func(o *Options) {
			o.earlyCommit, o.SnapSync = math.MaxUint64, needsSnapshot
		})
		leader, c := s.currentLeader(), s.clients[0]
		follower, other := s.others(leader)[0], s.others(leader)[1]
		s.move(c, leader)
		s.write(c, 0)
		s.await("the logs", s.isSettled)
		s.Cut(follower.node, leader.node)
		other.hangsUntil = s.now + Second
		c.set(0, -1)
		isAhead := func() bool { return follower.rep.Applied() > leader.rep.Applied() }
		s.await("an early commit", isAhead)
		s.RunUntil(s.now + 5*Millisecond)
		old := follower.leaderLink
		old.e.lose(0)
		s.breakLink(follower)
		s.await("the end of its link", func() bool { return follower.leaderLink != old })
		s.Heal(follower.node, leader.node)
		s.await("its return", follower.m.Serving)
		s.finish()
	}
}
