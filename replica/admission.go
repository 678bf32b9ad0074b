package replica

import (
	"errors"

	"zebu/proto"
	"zebu/quorum"
)

// As in ZooKeeper, a server with a zoo.cfg may follow the leader without being a member. As in
// etcd, a server with etcd's flags gets data only while it is one.

var errNoMember = errors.New("the learner is not a member of the cluster")

// readmissionTime is how long an observer of an earlier version may follow after its removal. These
// versions promote the second voter by removing it and adding it again.
const readmissionTime proto.Millis = 14_000

// readmission names such an observer.
type readmission struct {
	id    proto.ServerID
	until proto.Millis
}

// mayLearn reports whether a server may get data from a leader.
func (m *Member) mayLearn(id proto.ServerID) bool {
	if !m.r.opt.AllEtcd || m.committed.Member(id) != nil || m.newestConfig().Member(id) != nil {
		return true
	}
	return id == m.reconfig.readmission.id && m.now() < m.reconfig.readmission.until
}

// joinsNonMember reports whether a packet begins a link whose learner is no member. The learner
// checks that too, because leaders of earlier versions do not.
func (m *Member) joinsNonMember(from proto.ServerID, p *proto.QuorumPacket) bool {
	if p.Type == proto.PacketLeaderInfo {
		return !m.mayLearn(m.o.ID)
	}
	return p.Type.HasServerInfo() && !m.mayLearn(from)
}

// dismissRemoved makes the leader send nothing more to learners that are no longer members. before
// is the previous configuration. The links stay open, so that the commit of the removal arrives.
func (m *Member) dismissRemoved(before *quorum.Config) {
	for i := range before.Members {
		id := before.Members[i].ID
		if _, linked := m.owners[id]; !linked || m.mayLearn(id) {
			continue
		}
		if before.Voters().Len() == 1 && m.peers.observers[id] {
			m.reconfig.readmission = readmission{id, m.now() + readmissionTime}
			continue
		}
		delete(m.owners, id)
		m.leader.LinkDown(id)
	}
}

// checkMembership handles a learner's answer to a ping, which shows that it is in sync.
func (m *Member) checkMembership(id proto.ServerID) {
	if !m.mayLearn(id) {
		m.closeLink(id, errNoMember)
		return
	}
	m.promoteIfWaiting(id)
}
