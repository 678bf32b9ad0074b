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
func (fi *faultInjector) follows(f, l *host) bool {
	return f.e != nil && l.e != nil && f.e.State() != proto.Looking && l.e.State() == proto.Leading && f.e.Vote().Leader == l.id &&
		!fi.cut[[2]proto.ServerID{f.id, l.id}] && !fi.cut[[2]proto.ServerID{l.id, f.id}]
}

// tickAll does what the roles of all servers do in 100 ms.
func (fi *faultInjector) tickAll() {
	for _, h := range fi.hosts {
		if h.e == nil || h.e.State() == proto.Looking {
			delete(fi.failingSince, h.id)
			delete(fi.leads, h.id)
			continue
		}
		works := false
		if h.e.State() == proto.Leading {
			works = fi.lead(h)
		} else {
			works = fi.follows(h, fi.host(h.e.Vote().Leader))
		}
		if works {
			delete(fi.failingSince, h.id)
		} else if since, ok := fi.failingSince[h.id]; !ok {
			fi.failingSince[h.id] = fi.now
		} else if fi.now-since >= timeLimit {
			delete(fi.failingSince, h.id)
			delete(fi.leads, h.id)
			fi.startElection(h)
		}
	}
}

// lead lets a leader work. It reports whether a quorum follows the leader.
func (fi *faultInjector) lead(l *host) bool {
	var acks quorum.Set
	for _, f := range fi.hosts {
		if f == l || fi.follows(f, l) {
			acks.Add(f.id)
		}
	}
	if !fi.rule.HasQuorum(acks) {
		delete(fi.leads, l.id)
		return false
	}
	if fi.leads[l.id] == 0 {
		fi.last++
		fi.leads[l.id] = fi.last
		l.epoch, l.zxid = fi.last, proto.MakeZxid(fi.last, 0)
	}
	l.zxid += proto.Zxid(fi.r.IntN(2))
	for _, id := range acks.IDs() {
		f := fi.host(id)
		f.zxid, f.epoch = l.zxid, fi.leads[l.id]
		f.e.Synced(f.epoch)
	}
	return true
}

// fault causes or ends a random fault.
func (fi *faultInjector) fault() {
	h := fi.hosts[fi.r.IntN(len(fi.hosts))]
	o := fi.hosts[fi.r.IntN(len(fi.hosts))]
	switch fi.r.IntN(11) {
	case 0, 1:
		fi.kill(h, fi.r.IntN(2) == 0)
	case 2, 3:
		if h.e == nil {
			fi.startHost(h, Options{Committed: fi.config})
		}
	case 4:
		fi.cut[[2]proto.ServerID{h.id, o.id}] = h != o
	case 5:
		var groups [2][]proto.ServerID
		for _, x := range fi.hosts {
			i := fi.r.IntN(2)
			groups[i] = append(groups[i], x.id)
		}
		fi.partition(groups[:]...)
	case 6, 7:
		fi.restoreLinks()
	case 8:
		if h.e != nil && h.e.State() != proto.Looking {
			fi.startElection(h)
		}
	case 9:
		rate := fi.r.IntN(3) * 15
		fi.lost = func(*host, *host) bool { return fi.r.IntN(100) < rate }
	case 10:
		fi.transferLeadership(h, o)
	}
}

// transferLeadership transfers leadership from l to successor. Some servers do not learn of it.
func (fi *faultInjector) transferLeadership(l, successor *host) {
	for _, h := range fi.hosts {
		if l.e == nil || l.e.State() != proto.Leading || (h != l && !fi.follows(h, l)) {
			continue
		}
		if fi.r.IntN(4) != 0 {
			h.e.SetSuccessor(Vote{Leader: successor.id, Zxid: successor.zxid, Epoch: successor.epoch}, fi.now+proto.Millis(fi.r.IntN(1000)))
		}
		if h != l {
			fi.startElection(h)
		}
	}
	if l.e != nil && l.e.State() == proto.Leading {
		fi.startElection(l)
	}
}

func (fi *faultInjector) pass(d proto.Millis) {
	for end := fi.now + d; fi.now < end; {
		for stop := fi.now + tickInterval; fi.step(stop); {
		}
		fi.tickAll()
	}
}

// hasCommonLeader reports whether all servers follow the same leader.
func (fi *faultInjector) hasCommonLeader() bool {
	var leader *host
	for _, h := range fi.hosts {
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
	for _, h := range fi.hosts {
		if h.e != nil && h != leader && !fi.follows(h, leader) {
			return false
		}
	}
	return true
}

// repair ends all faults. Some servers may stay down permanently, as long as the others are a
// quorum.
func (fi *faultInjector) repair() {
	fi.lost = func(*host, *host) bool { return false }
	fi.restoreLinks()
	var up quorum.Set
	for _, h := range fi.hosts {
		up.Add(h.id)
	}
	for _, i := range fi.r.Perm(len(fi.hosts)) {
		h := fi.hosts[i]
		up.Remove(h.id)
		if fi.r.IntN(3) == 0 && fi.rule.HasQuorum(up) && fi.hasWeight(up) {
			fi.kill(h, fi.r.IntN(2) == 0)
			continue
		}
		up.Add(h.id)
		if h.e == nil {
			fi.startHost(h, Options{Committed: fi.config})
		}
	}
}

// hasWeight reports whether any of the servers has a weight.
func (fi *faultInjector) hasWeight(up quorum.Set) bool {
	for _, id := range up.IDs() {
		if fi.rule.Voters().Has(id) && fi.rule.Weight(id) > 0 {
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
