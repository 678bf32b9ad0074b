package etcdcalls

import "zebu/proto"

// A new leader extends all etcd leases by a margin. That gives clients time to reach it, and covers
// the time that a response takes to reach its client.
//
// A leader that responds to keepalives without asking a quorum may continue for syncLimit plus a
// tick after losing its quorum. So unless the previous leader is known to have asked one, the
// margin lasts until that leader has certainly stopped. That is not known with
// zebu.fastFailover=false, or after a skipped epoch.

const (
	// minMargin is the shortest extension of leases by a new leader. It lets clients find that
	// leader: gRPC reconnects after about a second.
	minMargin proto.Millis = 2000
	// minStaleLeaderTicks is the minimum number of ticks for which a replaced leader is assumed to
	// keep responding.
	minStaleLeaderTicks = 5
)

// leaseMargin computes the time by which a new leader extends etcd leases, from what this server
// knows about recent leaders.
type leaseMargin struct {
	// staleLeaderTime is how long a leader that does not ask a quorum may keep responding after it
	// was replaced.
	staleLeaderTime proto.Millis

	epoch             proto.Epoch  // the last epoch in which this process served, or 0
	leaderSkipsQuorum bool         // that epoch's leader may renew leases without a quorum
	staleLeaderUntil  proto.Millis // no earlier leader responds after this time
}

func newLeaseMargin(o Options) leaseMargin {
	ticks := max(minStaleLeaderTicks, o.SyncLimit+2)
	return leaseMargin{staleLeaderTime: proto.Millis(ticks) * o.Tick}
}

// enter records that this server starts to serve in an epoch. If the epoch is new, and the previous
// leader is unknown (an epoch was skipped) or renewed leases without a quorum, that leader may
// still be responding. The margin then lasts until staleLeaderTime from now.
func (m *leaseMargin) enter(now proto.Millis, epoch proto.Epoch, leaderAsksQuorum bool) {
	knowsPrevious := epoch == m.epoch+1
	if isNew := epoch != m.epoch; isNew && (!knowsPrevious || m.leaderSkipsQuorum) {
		m.staleLeaderUntil = now + m.staleLeaderTime
	}
	m.epoch, m.leaderSkipsQuorum = epoch, !leaderAsksQuorum
}

// at returns the margin for leases that restart now. A standalone server, which has no epoch, uses
// the whole staleLeaderTime, because its clients may have backed off while it was down.
func (m *leaseMargin) at(now proto.Millis) proto.Millis {
	if m.epoch == 0 {
		return m.staleLeaderTime
	}
	return max(minMargin, m.staleLeaderUntil-now)
}

// EnterEpoch records a new epoch, so that this server can compute the lease margin if it leads in
// this epoch or a later one. Call it before the member begins to serve. leaderAsksQuorum says that
// the epoch's leader is known to confirm keepalives with a quorum.
func (d *Dispatcher) EnterEpoch(epoch proto.Epoch, leaderAsksQuorum bool) {
	d.margin.enter(d.now, epoch, leaderAsksQuorum)
}
