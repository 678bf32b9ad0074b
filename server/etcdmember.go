package server

import (
	"sync/atomic"

	"zebu/proto"
	"zebu/replica"
)

// How long a member may go without hearing from a leader, in milliseconds. A follower that is cut
// off alone keeps its role for much longer, but its etcd clients must not wait for that.
const (
	// leaderSilence is etcd's election timeout. After it, the member tells etcd clients that it has
	// no leader, and holds their new calls back, so that these can still go to another server.
	leaderSilence proto.Millis = 1000
	// leaderAbsence is the time after which the member ends the calls that wait. etcd ends the
	// streams of clients that require a leader after the same time.
	leaderAbsence = 3 * leaderSilence
)

// leaderContact is the time when a member has last heard from a leader with which it served, or
// [replica.NeverSilent]. It is 0 if the time is not kept.
type leaderContact struct{ at atomic.Int64 }

// silence returns for how long the member has not heard from a leader.
func (c *leaderContact) silence(now proto.Millis) proto.Millis {
	at := proto.Millis(c.at.Load())
	if at == 0 {
		return 0
	}
	return max(0, now-at)
}

// update sets the time. While the member does not serve, the time stays as it is.
func (c *leaderContact) update(m *replica.Member, now proto.Millis) {
	before := proto.Millis(c.at.Load())
	at := before
	switch {
	case m.Serving():
		at = m.LeaderHeard()
	case before == 0 || before == replica.NeverSilent:
		at = now
	}
	if at != before {
		c.at.Store(int64(at))
	}
}

// publishEtcd exchanges with the etcd API what it and the member must know of each other.
func (e *ensemble) publishEtcd() {
	if e.keys == nil || !e.env.Config.Quorum.FastFailover {
		return
	}
	e.contact.update(e.member, e.now)
	e.member.SetLowOnSpace(e.keys.LowOnSpace())
	e.keys.SetEnsembleSpace(e.member.Space())
}
