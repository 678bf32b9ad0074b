package replica

import (
	"zebu/proto"
	"zebu/replica/internal/etcdcalls"
	"zebu/replica/internal/extension"
	"zebu/replica/internal/keycheck"
)

func (r *Replica) keyVersion() keycheck.Version {
	return keycheck.Version{Zxid: r.Reached(), Digest: r.Etcd().Digest()}
}

// lacksKeys reports whether this server has the etcd API, but has started without usable keys and
// has not received a leader's since. zab/withoutkeys.go says what such a member does.
func (r *Replica) lacksKeys() bool { return r.opt.Etcd && r.Etcd() == nil }

func (r *Replica) keyExtensions() proto.Extensions {
	if !r.lacksKeys() {
		return 0
	}
	hasNoData := r.state.HasNoData() && r.EtcdWaiting() == 0 && len(r.tail) == 0
	if hasNoData && r.Applied().Counter() > 0 {
		return proto.ExtLacksKeys | proto.ExtOnlySessions
	}
	return proto.ExtLacksKeys
}

// mustAskForKeys reports whether a learner needs its leader's keys, and gets them only if it claims
// to have no history.
func (m *Member) mustAskForKeys() bool {
	if m.r.lacksKeys() {
		return m.SharesEtcd(m.leaderID) && !m.peers.Has(m.leaderID, proto.ExtRepairsKeys)
	}
	return m.keys.WantsSnapshot(m.peers.Of(m.leaderID).Extensions)
}

// comparesKeys reports whether this server and another one compare their key spaces.
func (m *Member) comparesKeys(with proto.ServerID) bool {
	return m.peers.Shares(with, proto.ExtEtcd|proto.ExtCompare)
}

// startKeyCheck starts the first comparison of a role that begins to serve.
func (m *Member) startKeyCheck() {
	switch {
	case m.r.Etcd() == nil:
		return
	case m.leader != nil:
		m.leader.keys = keycheck.NewRounds()
		m.keys.Begin(true)
	case m.comparesKeys(m.leaderID):
		m.r.uplink.send(extension.AskPacket(proto.Ask{Kind: extension.AskForDigest}))
		m.keys.Begin(true)
	default:
		m.keys.Begin(false)
	}
}

// continueKeyCheck does the work that must wait until everything committed has been applied.
func (m *Member) continueKeyCheck() {
	if l := m.leader; l != nil && l.keys != nil && m.Serving() {
		if l.keys.DigestDue() {
			l.sendAll(l.keys.SendDigest(m.r.keyVersion()))
		}
		if l.keys.TallyDue() {
			m.decideKeys()
		}
	}
	if m.learner != nil && m.learner.keysWrong {
		m.learner.keysWrong = false
		m.learner.Leave(keycheck.ErrWrongKeys)
	}
	if m.keys.State != keycheck.KeysUnchecked {
		for _, c := range m.keys.TakeHeld() {
			m.call(c)
		}
	}
}

// decideKeys sets the states of the leader and its learners from the reports.
func (m *Member) decideKeys() {
	l := m.leader
	facts := keycheck.Facts{Self: m.o.ID, Own: m.r.keyVersion()}
	facts.Committed, facts.Newest = l.Configs()
	for _, id := range l.InSync().IDs() {
		if m.comparesKeys(id) {
			facts.Expected.Add(id)
		}
	}
	tally := l.keys.Tally(facts)
	m.setLeaderKeys(tally.LeaderState(m.keys.State))
	l.SetExtensions(m.peers.Own() | m.keys.Extensions(tally.Shared))
	l.sendAll(l.keys.SendVerdicts(&tally, m.keys.State))
	if m.keys.State != keycheck.KeysWrong {
		return
	}
	// The first server with the right keys that can take the leadership gets it. If none can, or
	// the transfer is aborted, the next tick tries again.
	for _, id := range tally.Others.IDs() {
		if !l.Transferring() {
			m.transferLeadership(&etcdcalls.Call{Kind: TransferLeadership, To: id})
		}
	}
}

// setLeaderKeys sets the leader's own state. Leases do not expire while keepalives are not
// answered. If they were refused, all leases start again as under a new leader. That must wait for
// the revocations that are already proposed, or such a lease could be renewed.
func (m *Member) setLeaderKeys(state keycheck.KeyState) {
	kv := m.r.kv
	if state != keycheck.KeysEqual && !kv.LeasesPaused() {
		m.leader.lastLeaseTxn = m.r.proposed
	}
	if state == keycheck.KeysEqual && m.keys.State.Differs() {
		if m.r.Reached() < m.leader.lastLeaseTxn {
			return
		}
		kv.RestartLeases()
	}
	m.keys.State = state
	kv.PauseLeases(state != keycheck.KeysEqual)
}
