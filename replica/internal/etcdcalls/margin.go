package etcdcalls

import "zebu/proto"

// A new leader extends all leases by a margin. That gives clients time to reach it, and covers the
// time that an answer takes to its client.
//
// Leaders of release 0.1.0 answer keepalives without asking a quorum. They end their role within
// syncLimit and a tick after they have lost it. So after such a leader, or after one that this
// server does not know, the margin lasts until that has certainly happened.

const (
	// minMargin lets a client find the new leader: gRPC connects again after about a second.
	minMargin proto.Millis = 2000
	// minUnconfirmedTicks is how long a leader without a quorum is assumed to answer, at least.
	minUnconfirmedTicks = 5
)

// leaseMargin is what a server knows about the recent leaders.
type leaseMargin struct {
	// unconfirmedTime is how long a leader that asks no quorum may answer after it was replaced.
	unconfirmedTime proto.Millis

	epoch            proto.Epoch  // the last one in which this process has served, or 0
	asksNoQuorum     bool         // its leader may answer keepalives on its own
	unconfirmedUntil proto.Millis // no earlier leader answers after this time
}

func newLeaseMargin(o Options) leaseMargin {
	ticks := max(minUnconfirmedTicks, o.SyncLimit+2)
	return leaseMargin{unconfirmedTime: proto.Millis(ticks) * o.Tick}
}

// enter records that this server begins to serve in an epoch. If that follows the last one
// directly, there was no leader in between.
func (m *leaseMargin) enter(now proto.Millis, epoch proto.Epoch, leaderAsksQuorum bool) {
	knowsPrevious := epoch == m.epoch+1
	if isNew := epoch != m.epoch; isNew && (!knowsPrevious || m.asksNoQuorum) {
		m.unconfirmedUntil = now + m.unconfirmedTime
	}
	m.epoch, m.asksNoQuorum = epoch, !leaderAsksQuorum
}

// at returns the margin for leases that begin again now. A standalone server enters no epoch. Its
// clients need the long margin, because they may have backed off while it was down.
func (m *leaseMargin) at(now proto.Millis) proto.Millis {
	if m.epoch == 0 {
		return m.unconfirmedTime
	}
	return max(minMargin, m.unconfirmedUntil-now)
}

// EnterEpoch is called before a member begins to serve under a leader, which may be itself.
// leaderAsksQuorum says that this leader is known to confirm keepalives with a quorum.
func (d *Dispatcher) EnterEpoch(epoch proto.Epoch, leaderAsksQuorum bool) {
	d.margin.enter(d.now, epoch, leaderAsksQuorum)
}
