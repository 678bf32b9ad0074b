package sim

import (
	"testing"

	"zebu/proto"
	"zebu/quorum"
)

// requestWeights asks for one group with these weights.
func (c *client) requestWeights(weights ...int64) {
	next := quorum.Config{Groups: []quorum.Group{{ID: 1}}}
	for i, m := range c.w.config.Members {
		next.Members = append(next.Members, m)
		next.Groups[0].Servers = append(next.Groups[0].Servers, m.ID)
		next.Weights = append(next.Weights, quorum.Weight{ID: m.ID, Value: weights[i]})
	}
	r := proto.ReconfigRequest{CurConfigID: -1, NewMembers: []byte(next.String())}
	c.send(request{op: proto.OpReconfig}, r.Append(nil))
}

// startWithOneWeight returns an ensemble in which only server 3 has a weight, and leads.
func startWithOneWeight(t testing.TB) *script {
	s := newScript(t, 1, withReconfig)
	c, leader := s.clients[0], s.hosts[2]
	s.makeLeader(leader)
	s.move(c, leader)
	c.requestWeights(0, 0, 3)
	s.await("the weights", s.ready)
	s.write(c, 0)
	return s
}

// The only server with a weight proposes weights for the others, and loses a later transaction that
// they have logged. No server can lead then. It must know why, and the recovery of a server that is
// ahead must keep every write.
func weightlessVotersAhead(t testing.TB) {
	s := startWithOneWeight(t)
	c, leader, ahead := s.clients[0], s.hosts[2], s.hosts[1]
	for _, h := range s.others(leader) {
		s.Cut(h.node, leader.node) // so the proposal stays outstanding
	}
	c.requestWeights(1, 2, 1)
	s.await("the proposal", func() bool {
		return leader.m.LastSeen() != nil && leader.logged >= leader.m.LastSeen().Version
	})
	leader.HangDisk(Second)
	c.set(0, -1)
	s.await("the others' logs", func() bool {
		return min(s.hosts[0].logged, ahead.logged) > leader.logged
	})
	leader.stop(true)
	s.HealAll()
	leader.start()
	s.RunUntil(s.now + 5*Second)
	if got, want := leader.m.StandBackReason().Ahead, quorum.NewSet(1, 2); !got.Equal(want) {
		t.Fatalf("server 3 finds the servers %v ahead, want %v: %s", got, want, s.describe())
	}

	committed := s.check.lastCommitted()
	s.dismissClients()
	for _, h := range s.hosts {
		h.switchOff()
		h.keptOff = true
	}
	s.continueAlone(ahead)
	if s.Err() != nil || !s.check.isCommitted[committed] {
		t.Fatalf("got %v, want a leader that has %s", s.Err(), lazyZxid(committed))
	}
}

// An interrupted change that gives a weight to a weightless voter needs that server's vote.
func weightlessVoterIsNeeded(t testing.TB) {
	s := startWithOneWeight(t)
	c, leader := s.clients[0], s.hosts[2]
	for _, h := range s.others(leader) {
		s.Cut(h.node, leader.node)
	}
	c.requestWeights(1, 2, 1)
	s.RunUntil(s.now + 100*Millisecond)
	leader.Crash(false)
	s.finish()
}

func init() {
	scenarios = append(scenarios, []scenario{
		{"weightless voters are ahead", weightlessVotersAhead, nil},
		{"a weightless voter is needed", weightlessVoterIsNeeded, nil},
	}...)
}
