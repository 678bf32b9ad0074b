package replica

import (
	"errors"
	"maps"
	"slices"

	"zebu/mvcc"
	"zebu/proto"
	"zebu/quorum"
	"zebu/session"
)

// Members compare the digests of their etcd key spaces when a learner begins to serve, and then
// once a tick:
//
//  1. The leader sends its zxid and digest to each learner. The packet follows the commit of that
//     zxid on the link, so the learner is at the same zxid when it reads it.
//  2. The learner reports its own digest.
//  3. The leader decides from the reports, and tells each learner whose [KeyState] has changed.
//
// The leader may be the one that is wrong. So only a digest that a quorum of voters shares is taken
// as right, and only such keys replace those of a member that differs. Servers without
// [proto.ExtCompare] take no part, and do not count for that quorum.

// KeyState is what a member knows about its etcd key space from comparing it with the others.
type KeyState uint8

// States of a key space. The numbers are sent between servers.
const (
	// KeysUnchecked means that a comparison is in progress. Calls that depend on the keys wait.
	KeysUnchecked KeyState = iota
	// KeysEqual means that a quorum shares the keys, or that no voter is known to have others.
	KeysEqual
	// KeysDisputed means that members differ, and no keys are known to be those of a quorum.
	KeysDisputed
	// KeysWrong means that a quorum shares other keys. A leader transfers its leadership, and a
	// learner asks for a snapshot.
	KeysWrong
)

// Differs reports whether a member in this state must not serve its keys, and must keep their files
// when they are replaced.
func (s KeyState) Differs() bool { return s == KeysDisputed || s == KeysWrong }

// Kinds of [proto.Ask] for the comparison. They are not a [CallKind], and have no answers. ID is a
// zxid.
const (
	askForDigest    int32 = 64 + iota // from a learner that has begun to serve
	askLeaderDigest                   // from the leader; Value is the digest
	askSameDigest                     // from a learner; Value is the digest
	askOtherDigest                    // from a learner; Value is the digest
	askKeyState                       // from the leader; Value is the learner's KeyState
)

// keyCheck is a member's part in the comparison.
type keyCheck struct {
	state    KeyState
	calls    []*Call // wait for the end of KeysUnchecked
	leaveDue bool    // the learner must connect again, to ask for a snapshot
	refused  bool    // see [Member.RefusesKeys]
	leading  keyRounds
}

// keyRounds is the leader's part in the comparison. It lives as long as the role.
type keyRounds struct {
	reports   map[proto.ServerID]*keyReport // has the learners that have asked for the digest
	digestDue bool
	decideDue bool
	nextRound proto.Millis
	// doubt is the last zxid at which a learner began to differ. Reports from before it say nothing
	// about the leader's keys, because the leader may have gone wrong since.
	doubt proto.Zxid
	// sent is the last digest that the leader has sent. changed is the last one that has replaced
	// another for the same zxid.
	sent, changed keyVersion
	// lastLeaseTxn is the last zxid that was proposed before the leases were paused.
	lastLeaseTxn proto.Zxid
}

// keyReport is a learner's last report.
type keyReport struct {
	link    session.Owner
	zxid    proto.Zxid // 0 before the first report
	digest  uint64
	differs bool     // the learner's digest at zxid is not the leader's
	told    KeyState // the state that the learner has from this leader
}

func newKeyCheck(differs bool) keyCheck {
	if differs {
		return keyCheck{state: KeysDisputed}
	}
	return keyCheck{}
}

// KeyState returns the result of comparing the etcd key space with those of the other members.
func (m *Member) KeyState() KeyState { return m.keys.state }

// comparesKeys reports whether this server and another one compare their key spaces.
func (m *Member) comparesKeys(with proto.ServerID) bool {
	return m.SharesEtcd(with) && m.peers.extensions[with]&proto.ExtCompare != 0
}

// startKeyCheck starts the first comparison of a role that has begun to serve.
func (m *Member) startKeyCheck() {
	if m.r.kv.store == nil {
		return
	}
	m.keys.refused = false
	state := KeysUnchecked
	switch {
	case m.leader != nil:
		m.keys.leading = keyRounds{reports: map[proto.ServerID]*keyReport{}, decideDue: true}
	case m.comparesKeys(m.leaderID):
		m.sendToLeader(proto.Ask{Kind: askForDigest})
	default:
		state = KeysEqual
	}
	if !m.keys.state.Differs() {
		m.keys.state = state
	}
	m.r.kv.leasesPaused = true
}

// stopKeyCheck ends the comparison with the role. The waiting calls have not been proposed.
func (m *Member) stopKeyCheck() {
	for _, c := range m.keys.calls {
		m.r.kv.finish(c, mvcc.ErrNoLeader)
	}
	m.keys.calls, m.keys.leading = nil, keyRounds{}
}

// tickKeyCheck schedules the next round. Half a tick must have passed: if it were a whole one, a
// timer that is a little early would skip a round.
func (m *Member) tickKeyCheck() {
	if rounds := &m.keys.leading; m.now() >= rounds.nextRound {
		rounds.nextRound = m.now() + m.o.Timing.Tick/2
		rounds.digestDue, rounds.decideDue = true, true
	}
}

// holdCall delays or refuses a call if its answer would depend on keys that may be wrong. It
// reports whether it has.
func (m *Member) holdCall(c *Call) bool {
	_, remote := c.Handle.(remoteCaller)
	usesKeys := c.Kind == Propose || c.Kind == Renew || c.Kind == Remaining
	if c.Kind == ReadPoint {
		usesKeys = !remote
	}
	switch {
	case !usesKeys || m.keys.state == KeysEqual:
		return false
	case m.keys.state.Differs():
		m.r.kv.finish(c, mvcc.ErrKeysDiffer)
	case m.serving && m.r.kv.store != nil:
		m.keys.calls = append(m.keys.calls, c)
	default:
		return false
	}
	return true
}

// continueKeyCheck does the work that must wait until everything committed has been applied.
func (m *Member) continueKeyCheck() {
	if rounds := &m.keys.leading; rounds.reports != nil && m.phase == inRole {
		if rounds.digestDue {
			m.sendDigest()
		}
		if rounds.decideDue {
			m.decideKeys()
		}
	}
	if m.keys.leaveDue {
		m.keys.leaveDue = false
		m.learner.Leave(errWrongKeys)
	}
	if len(m.keys.calls) == 0 || m.keys.state == KeysUnchecked {
		return
	}
	calls := m.keys.calls
	m.keys.calls = nil
	for _, c := range calls {
		m.Call(c)
	}
}

func (m *Member) sendToLeader(a proto.Ask) {
	m.r.leaderRequests.packets = append(m.r.leaderRequests.packets, askPacket(a))
}

func askPacket(a proto.Ask) proto.QuorumPacket {
	return proto.QuorumPacket{Type: proto.PacketAsk, Zxid: -1, Data: a.Append(nil)}
}

// handleLeaderAsk handles an ASK packet on a learner.
func (m *Member) handleLeaderAsk(a proto.Ask) {
	switch a.Kind {
	case askLeaderDigest:
		store := m.r.kv.store
		if store == nil || proto.Zxid(a.ID) != m.r.Reached() {
			return
		}
		report := proto.Ask{Kind: askSameDigest, ID: a.ID, Value: int64(store.Digest())}
		if report.Value != a.Value {
			report.Kind = askOtherDigest
		}
		m.sendToLeader(report)
	case askKeyState:
		state := KeyState(a.Value)
		if state != KeysUnchecked || !m.keys.state.Differs() {
			m.keys.state = state
		}
		m.keys.leaveDue = state == KeysWrong
	case askEnsembleSpace:
		m.space.role.exhausted = a.Value == int64(SpaceExhausted)
	default:
		m.r.handleAnswer(a)
	}
}

// errWrongKeys ends the role of a learner that needs a snapshot.
var errWrongKeys = errors.New("the etcd keys of this server differ from those of a quorum")

// ErrUncheckedKeys is the reason why a learner refuses a snapshot.
var ErrUncheckedKeys = errors.New("the members' etcd keys differ, and no quorum is known to " +
	"share the leader's: this server does not take them")

// requestRightKeys asks for a snapshot if the keys are wrong and those of the leader, which has
// just sent LEADERINFO, are right.
func (m *Member) requestRightKeys() {
	if m.keys.state == KeysWrong && m.peers.extensions[m.leaderID]&proto.ExtKeysShared != 0 {
		m.learner.RequestSnapshot()
	}
}

// checkReceivedKeys returns an error if the keys of a leader's snapshot may be the wrong ones. They
// could replace right keys. Even an empty member refuses them, because its copy would then count
// for a quorum.
func (m *Member) checkReceivedKeys(received *mvcc.Store) error {
	leader, own := m.peers.extensions[m.leaderID], m.r.kv.store
	inDoubt := m.keys.state.Differs() || leader&proto.ExtKeysDiffer != 0
	switch {
	case !inDoubt || leader&proto.ExtKeysShared != 0:
	case own != nil && received != nil && own.Digest() == received.Digest():
		m.keys.state = KeysUnchecked // the files need not be kept
	default:
		m.keys.refused = true
		m.DelayElection(m.o.Timing.Tick * proto.Millis(m.o.Timing.SyncLimit))
		return ErrUncheckedKeys
	}
	m.keys.refused = false
	return nil
}

// RefusesKeys reports whether this server has refused a snapshot with [ErrUncheckedKeys], and has
// not joined a leader since.
func (m *Member) RefusesKeys() bool { return m.keys.refused }

// keyExtensions returns what a leader tells new learners about its keys.
func (m *Member) keyExtensions(shared bool) proto.Extensions {
	switch {
	case m.keys.state.Differs():
		return proto.ExtKeysDiffer
	case shared:
		return proto.ExtKeysShared
	}
	return 0
}

// handleKeyReport handles a learner's ASK packet of the comparison on the leader.
func (m *Member) handleKeyReport(from proto.ServerID, a proto.Ask) {
	rounds := &m.keys.leading
	if rounds.reports == nil {
		return
	}
	if a.Kind == askForDigest {
		rounds.reports[from] = &keyReport{link: m.owners[from]}
		rounds.digestDue = true
		return
	}
	r := rounds.reports[from]
	if r == nil {
		return
	}
	differs := a.Kind == askOtherDigest
	if differs && !r.differs {
		rounds.doubt = max(rounds.doubt, proto.Zxid(a.ID))
	}
	r.zxid, r.digest, r.differs = proto.Zxid(a.ID), uint64(a.Value), differs
	rounds.decideDue = true
}

// reporters returns the learners that take part, in order. It forgets those that have left.
func (m *Member) reporters() []proto.ServerID {
	reports := m.keys.leading.reports
	maps.DeleteFunc(reports,
		func(id proto.ServerID, r *keyReport) bool { return r.link != m.owners[id] })
	return slices.Sorted(maps.Keys(reports))
}

func (m *Member) sendDigest() {
	rounds, now := &m.keys.leading, keyVersion{m.r.Reached(), m.r.kv.store.Digest()}
	if now.contradicts(rounds.sent) {
		rounds.changed = now
	}
	rounds.sent, rounds.digestDue = now, false
	p := askPacket(proto.Ask{
		Kind:  askLeaderDigest,
		ID:    int64(now.zxid),
		Value: int64(now.digest),
	})
	for _, id := range m.reporters() {
		m.leader.Send(id, p)
	}
}

// decideKeys sets the states of the leader and its learners from the reports.
func (m *Member) decideKeys() {
	rounds := &m.keys.leading
	rounds.decideDue = false
	learners := m.reporters()
	t := m.tallyKeys(learners)
	m.setLeaderKeys(t.leaderState(m.keys.state))
	m.leader.SetExtensions(m.localExtensions() | m.keyExtensions(t.shared))
	for _, id := range learners {
		r := rounds.reports[id]
		if state := t.learnerState(id, r, m.keys.state); state != r.told {
			r.told = state
			m.leader.Send(id, askPacket(proto.Ask{Kind: askKeyState, Value: int64(state)}))
		}
	}
	if m.keys.state == KeysWrong {
		m.leaveToOneOf(t.others)
	}
}

// setLeaderKeys sets the leader's own state. Leases do not expire while keepalives are not
// answered. If they were refused, all leases start again as under a new leader. That must wait for
// the revocations that are already proposed, or such a lease could be renewed.
func (m *Member) setLeaderKeys(state KeyState) {
	k, rounds := &m.r.kv, &m.keys.leading
	if state != KeysEqual && !k.leasesPaused {
		rounds.lastLeaseTxn = m.r.proposed
	}
	if state == KeysEqual && m.keys.state.Differs() {
		if m.r.Reached() < rounds.lastLeaseTxn {
			return
		}
		k.failKeepAlives()
		m.r.startLessor()
	}
	m.keys.state, k.leasesPaused = state, state != KeysEqual
}

// leaveToOneOf transfers the leadership to the first of the servers that can take it. If none can,
// or the transfer is aborted, the next tick tries again.
func (m *Member) leaveToOneOf(successors quorum.Set) {
	for _, id := range successors.IDs() {
		if !m.leader.Transferring() {
			m.transferLeadership(&Call{Kind: TransferLeadership, To: id})
		}
	}
}
