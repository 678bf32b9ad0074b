package election

import (
	"math/rand/v2"
	"testing"

	"zebu/proto"
	"zebu/quorum"
)

// faultInjector runs an ensemble with random faults. It simulates just enough of ZAB to give
// elections their consequences. A leader that a quorum follows enters a new epoch together with its
// followers. A leader without a quorum, and a follower without its leader, return to an election
// after a second.
type faultInjector struct {
	*network
	r            *rand.Rand
	config       *quorum.Config
	rule         quorum.Verifier
	failingSince map[proto.ServerID]proto.Millis // since when a role has not worked
	leads        map[proto.ServerID]proto.Epoch  // leaders with a quorum, and their epochs
	last         proto.Epoch
}

const (
	tickInterval proto.Millis = 100
	timeLimit    proto.Millis = 1000
)

// follows reports whether f follows l and both are connected.
func (c *faultInjector) follows(f, l *host) bool {
	return f.e != nil && l.e != nil && f.e.State() != proto.Looking && l.e.State() == proto.Leading && f.e.Vote().Leader == l.id &&
		!c.cut[[2]proto.ServerID{f.id, l.id}] && !c.cut[[2]proto.ServerID{l.id, f.id}]
}

// tickAll does what the roles of all servers do in 100 ms.
func (c *faultInjector) tickAll() {
	for _, h := range c.hosts {
		if h.e == nil || h.e.State() == proto.Looking {
			delete(c.failingSince, h.id)
			delete(c.leads, h.id)
			continue
		}
		works := false
		if h.e.State() == proto.Leading {
			works = c.lead(h)
		} else {
			works = c.follows(h, c.host(h.e.Vote().Leader))
		}
		if works {
			delete(c.failingSince, h.id)
		} else if since, ok := c.failingSince[h.id]; !ok {
			c.failingSince[h.id] = c.now
		} else if c.now-since >= timeLimit {
			delete(c.failingSince, h.id)
			delete(c.leads, h.id)
			c.startElection(h)
		}
	}
}

// lead lets a leader work. It reports whether a quorum follows the leader.
func (c *faultInjector) lead(l *host) bool {
	var acks quorum.Set
	for _, f := range c.hosts {
		if f == l || c.follows(f, l) {
			acks.Add(f.id)
		}
	}
	if !c.rule.HasQuorum(acks) {
		delete(c.leads, l.id)
		return false
	}
	if c.leads[l.id] == 0 {
		c.last++
		c.leads[l.id] = c.last
		l.epoch, l.zxid = c.last, proto.MakeZxid(c.last, 0)
	}
	l.zxid += proto.Zxid(c.r.IntN(2))
	for _, id := range acks.IDs() {
		f := c.host(id)
		f.zxid, f.epoch = l.zxid, c.leads[l.id]
		f.e.Synced(f.epoch)
	}
	return true
}

// fault causes or ends a random fault.
func (c *faultInjector) fault() {
	h := c.hosts[c.r.IntN(len(c.hosts))]
	o := c.hosts[c.r.IntN(len(c.hosts))]
	switch c.r.IntN(11) {
	case 0, 1:
		c.kill(h, c.r.IntN(2) == 0)
	case 2, 3:
		if h.e == nil {
			c.startHost(h, Options{Committed: c.config})
		}
	case 4:
		c.cut[[2]proto.ServerID{h.id, o.id}] = h != o
	case 5:
		var groups [2][]proto.ServerID
		for _, x := range c.hosts {
			i := c.r.IntN(2)
			groups[i] = append(groups[i], x.id)
		}
		c.partition(groups[:]...)
	case 6, 7:
		c.restoreLinks()
	case 8:
		if h.e != nil && h.e.State() != proto.Looking {
			c.startElection(h)
		}
	case 9:
		rate := c.r.IntN(3) * 15
		c.lost = func(*host, *host) bool { return c.r.IntN(100) < rate }
	case 10:
		c.transferLeadership(h, o)
	}
}

// transferLeadership transfers leadership from l to successor. Some servers do not learn of it.
func (c *faultInjector) transferLeadership(l, successor *host) {
	for _, h := range c.hosts {
		if l.e == nil || l.e.State() != proto.Leading || (h != l && !c.follows(h, l)) {
			continue
		}
		if c.r.IntN(4) != 0 {
			h.e.SetSuccessor(Vote{Leader: successor.id, Zxid: successor.zxid, Epoch: successor.epoch}, c.now+proto.Millis(c.r.IntN(1000)))
		}
		if h != l {
			c.startElection(h)
		}
	}
	if l.e != nil && l.e.State() == proto.Leading {
		c.startElection(l)
	}
}

func (c *faultInjector) pass(d proto.Millis) {
	for end := c.now + d; c.now < end; {
		for stop := c.now + tickInterval; c.step(stop); {
		}
		c.tickAll()
	}
}

// hasCommonLeader reports whether all servers follow the same leader.
func (c *faultInjector) hasCommonLeader() bool {
	var leader *host
	for _, h := range c.hosts {
		if h.e != nil && h.e.State() == proto.Leading {
			if leader != nil {
				return false
			}
			leader = h
		}
	}
	if leader == nil {
		return false
	}
	for _, h := range c.hosts {
		if h.e != nil && h != leader && !c.follows(h, leader) {
			return false
		}
	}
	return true
}

// repair ends all faults. Some servers may stay down permanently, as long as the others are a
// quorum.
func (c *faultInjector) repair() {
	c.lost = func(*host, *host) bool { return false }
	c.restoreLinks()
	var up quorum.Set
	for _, h := range c.hosts {
		up.Add(h.id)
	}
	for _, i := range c.r.Perm(len(c.hosts)) {
		h := c.hosts[i]
		up.Remove(h.id)
		if c.r.IntN(3) == 0 && c.rule.HasQuorum(up) && c.hasWeight(up) {
			c.kill(h, c.r.IntN(2) == 0)
			continue
		}
		up.Add(h.id)
		if h.e == nil {
			c.startHost(h, Options{Committed: c.config})
		}
	}
}

// hasWeight reports whether any of the servers has a weight.
func (c *faultInjector) hasWeight(up quorum.Set) bool {
	for _, id := range up.IDs() {
		if c.rule.Voters().Has(id) && c.rule.Weight(id) > 0 {
			return true
		}
	}
	return false
}

// TestRecoversFromFaults causes random faults for a minute and then ends them. The servers that are
// up are a quorum and can communicate. One leader must be elected within the longest interval
// between notifications. All servers must follow it and continue to do so. They must also send few
// messages.
func TestRecoversFromFaults(t *testing.T) {
	forSeeds(t, func(t *testing.T, seed uint64) {
		r := newRand(seed)
		c := &faultInjector{network: newNetwork(t), r: r, config: randomEnsemble(t, r), failingSince: map[proto.ServerID]proto.Millis{}, leads: map[proto.ServerID]proto.Epoch{}}
		c.rule = c.config.Verifier()
		c.latency = func() proto.Millis { return proto.Millis(r.IntN(20)) }
		for _, m := range c.config.Members {
			c.startHost(c.host(m.ID), Options{Committed: c.config})
		}
		for range 60 {
			c.fault()
			c.pass(proto.Millis(100 * r.IntN(20)))
		}
		c.repair()
		healed := c.now
		for !c.hasCommonLeader() {
			c.pass(tickInterval)
			if c.now-healed > DefaultMaxNotification+10*timeLimit {
				for _, h := range c.hosts {
					if h.e != nil {
						t.Logf("%d is %v in round %d: %v, knows %v", h.id, h.e.State(), h.e.Round(), h.e.Vote(), h.e.received)
					}
				}
				t.Fatalf("no leader %d ms after the last fault\n%v", c.now-healed, c.config)
			}
		}
		took := c.now - healed
		before := c.sent
		for range 100 {
			c.pass(tickInterval)
			if !c.hasCommonLeader() {
				t.Fatalf("not stable, %d ms after the last fault", c.now-healed)
			}
		}
		if c.sent > before+2*len(c.hosts)*len(c.hosts) {
			t.Errorf("%d messages after the election", c.sent-before)
		}
		if limit := 400 * len(c.hosts) * len(c.hosts); before > limit {
			t.Errorf("%d messages in all, expected no more than %d", before, limit)
		}
		t.Logf("%d servers: one leader after %d ms, %d messages in %d ms", len(c.hosts), took, c.sent, c.now)
	})
}
