package replica

import (
	"errors"
	"math"

	"zebu/proto"
	"zebu/quorum"
	"zebu/replica/internal/eligibility"
	"zebu/replica/internal/extension"
	"zebu/replica/internal/learners"
	"zebu/zab"
)

// A member enters an epoch only after a quorum has accepted it, and that quorum then follows no
// earlier leader. Suppose that a quorum still confirms an earlier leader afterwards. Then servers
// have forgotten their promises, because an operator has restored them from a backup.
//
// Both histories may have acknowledged writes, so only the operator can choose. The leader goes on,
// and refuses the member. The member stays outside: it neither votes nor follows, because it would
// win the next election, or be overwritten once the ensemble has reached its epoch.
//
// A member that has only accepted a later epoch proves nothing. The leader resigns for it, so that
// the next epoch can include all members; see package zab.

// epochExtensions tells a leader whether the current epoch of this learner has data behind it.
func (m *Member) epochExtensions() proto.Extensions {
	if m.hasData() {
		return extension.HasData
	}
	return 0
}

func (m *Member) hasData() bool {
	return m.r.LastLogged() > 0 && !m.r.isEmptySnapshot() && !m.Lost()
}

// noticeLaterEpoch records what a server's vote for itself says about its epoch. ZooKeeper and
// earlier releases have no other way to tell a leader.
func (m *Member) noticeLaterEpoch(from proto.ServerID, n *proto.Notification) {
	if m.leader == nil || !m.Serving() || n.State != proto.Looking || n.Leader != from {
		return
	}
	hasData := n.Zxid > 0 && (n.Zxid.Counter() > 0 || n.History.Exists)
	if hasData && n.PeerEpoch > m.leader.Epoch() {
		m.leader.votedLater.Add(from)
	} else {
		m.leader.votedLater.Remove(from)
	}
}

// noticeAcceptedEpoch lets this leader's next epoch exceed that of a member for which it resigns. A
// member that abstains connects too late to have a say, so each election would add only one.
func (m *Member) noticeAcceptedEpoch(from proto.ServerID, p *proto.QuorumPacket) {
	if !p.Type.HasServerInfo() || !m.Serving() || m.Config().Member(from) == nil {
		return
	}
	if e := p.Zxid.Epoch(); e > m.leader.Epoch() && e < math.MaxInt32 {
		m.laterEpoch = max(m.laterEpoch, e)
	}
}

var errUnused = errors.New("this leader has no data, and another member has some")

// isUnused reports whether this server has neither data nor a proposal.
func (m *Member) isUnused() bool { return !m.hasData() && m.writes.lastLogged.Counter() == 0 }

// noticeCommits makes a leader that has never logged anything resign for a member with commits.
// Its quorum must have been wiped, or consist of new servers.
func (m *Member) noticeCommits(from proto.ServerID, n *proto.Notification) {
	leadsEmpty := m.leader != nil && m.Serving() && m.isUnused()
	// Releases up to 0.4.0 report neither a standing nor their content.
	mayHaveContent := n.Recovery.HasContent || (n.Recovery.Standing == "" && m.writes.lastLogged == 0)
	erases := eligibility.UnusedLeaderErases(n.History, mayHaveContent)
	if leadsEmpty && m.Config().Member(from) != nil && erases {
		m.yieldToData()
	}
}

func (m *Member) yieldToData() {
	m.voter.YieldToData()
	m.leader.Leave(errUnused)
}

// comesFromLaterEpoch reports whether a packet begins the link of a learner that has entered a
// later epoch than this leader's.
func (m *Member) comesFromLaterEpoch(from proto.ServerID, p *proto.QuorumPacket) bool {
	if m.leader == nil || !m.Serving() || !p.Type.HasServerInfo() {
		return false
	}
	hasEntered := m.peers.Of(from).Entered > m.leader.Epoch() || m.leader.votedLater.Has(from)
	return hasEntered && p.Zxid.Epoch() > m.leader.Epoch()
}

// appendRefusals answers such learners once a quorum has confirmed this leader. Every learner
// leaves when it reads an epoch that is older than its own.
func (m *Member) appendRefusals(messages []zab.Message) []zab.Message {
	l := m.leader
	l.refusals.Pop(l.confirmed, func(link *learners.Link, _ struct{}) {
		ext := m.leaderExtensions() | extension.Confirmed
		version := proto.AppendInt32(nil, proto.QuorumProtocolVersion)
		info := proto.QuorumPacket{
			Type: proto.PacketLeaderInfo,
			Zxid: proto.MakeZxid(l.Epoch(), 0),
			Data: ext.AppendMaxBuffer(ext.Append(version), m.o.MaxBuffer),
		}
		messages = append(messages, zab.Message{To: link.ID, Packet: info})
		// Another program would not stay outside, but connect again at once.
		if !m.peers.Has(link.ID, extension.HasData) {
			m.voter.Refuse(link.ID, m.now())
		}
	})
	return messages
}

// resignIfUnconfirmed ends the role if such a learner waits, and the followers are no quorum. The
// later epoch has then replaced this one in the ordinary way.
func (m *Member) resignIfUnconfirmed() {
	l := m.leader
	if l == nil || !m.Serving() || l.refusals.Len() == 0 {
		return
	}
	committed, newest := l.Configs()
	if !quorum.NewJoint(committed.Verifier(), newest.Verifier()).HasQuorum(l.InSync()) {
		l.Leave(zab.ErrLaterEpoch)
	}
}

// noticeEarlierEpoch makes a learner stay outside if a packet is such an answer.
func (m *Member) noticeEarlierEpoch(p *proto.QuorumPacket) {
	isRefusal := proto.PacketExtensions(p)&extension.Confirmed != 0
	if isRefusal && m.hasData() && m.current > p.Zxid.Epoch() {
		m.voter.StayOutside(m.current)
	}
}
