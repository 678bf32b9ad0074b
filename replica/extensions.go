package replica

import (
	"errors"
	"slices"

	"zebu/proto"
	"zebu/zab"
)

// peerInfo is what other zebu servers have reported about themselves. Apache ZooKeeper reports
// none of it.
type peerInfo struct {
	extensions map[proto.ServerID]proto.Extensions
	maxBuffers map[proto.ServerID]int32  // jute.maxbuffer
	urls       map[proto.ServerID]string // where each server offers the etcd API
	observers  map[proto.ServerID]bool   // whether the last link was that of an observer
	keeper     keeperServers
}

func newPeerInfo() peerInfo {
	return peerInfo{
		extensions: map[proto.ServerID]proto.Extensions{},
		maxBuffers: map[proto.ServerID]int32{},
		urls:       map[proto.ServerID]string{},
		observers:  map[proto.ServerID]bool{},
	}
}

// record stores what a server reports in the first packet of a link.
func (i *peerInfo) record(from proto.ServerID, p *proto.QuorumPacket) {
	if p.Type.HasServerInfo() {
		i.extensions[from] = proto.PacketExtensions(p)
		i.maxBuffers[from] = proto.PacketMaxBuffer(p)
		i.observers[from] = p.Type == proto.PacketObserverInfo
		i.keeper.record(from, i.extensions[from]&proto.ExtKeeper != 0)
	}
}

func (i *peerInfo) servesEtcd(id proto.ServerID) bool { return i.extensions[id]&proto.ExtEtcd != 0 }

// localExtensions returns the capabilities of this server.
func (m *Member) localExtensions() proto.Extensions {
	ext := proto.ExtDurable | proto.ExtTransfer | proto.ExtAwaitsCommit | m.progressExtension()
	if m.o.FastFailover {
		ext |= proto.ExtHeartbeats | proto.ExtSpace | proto.ExtRenew
	}
	if m.r.opt.Etcd {
		ext |= proto.ExtEtcd | proto.ExtCompare
	}
	if m.o.FastFailover {
		ext |= proto.ExtAvoidLeading
	}
	return ext | m.keeperExtension()
}

// SharesEtcd reports whether this server and another one both have an etcd key space.
func (m *Member) SharesEtcd(with proto.ServerID) bool {
	return m.r.opt.Etcd && m.peers.servesEtcd(with)
}

// allServeEtcd reports whether all servers can apply etcd transactions. Before the first such
// transaction, this includes every server of the ensemble. Later it includes only the connected
// ones, because others are refused; see [Member.mayJoin].
func (m *Member) allServeEtcd() bool {
	for id := range m.owners {
		if !m.peers.servesEtcd(id) {
			return false
		}
	}
	if m.r.kv.used || m.r.opt.AllEtcd {
		return true
	}
	committed, lastSeen := m.leader.Configs()
	for _, s := range append(slices.Clip(committed.Members), lastSeen.Members...) {
		if _, linked := m.owners[s.ID]; s.ID != m.o.ID && !linked {
			return false
		}
	}
	return true
}

// mayJoin reports whether a learner may receive the history. A learner that cannot apply etcd
// transactions must not get any: it would stop, or lose them.
func (m *Member) mayJoin(from proto.ServerID, p *proto.QuorumPacket) bool {
	switch p.Type {
	case proto.PacketFollowerInfo, proto.PacketObserverInfo:
		servesEtcd := m.peers.servesEtcd(from)
		// This server is a follower, and the learner is an observer. Observers with an etcd key
		// space must connect to the leader.
		if m.leader == nil {
			return !servesEtcd && !m.r.kv.used
		}
		return servesEtcd || !m.r.kv.used
	}
	return true
}

var errNoEtcdSupport = errors.New("it cannot apply transactions of the etcd API: it must be a " +
	"zebu server with etcd.clientPort")

// errWithoutEtcd means that the leader's snapshot has no key space. It would put the tree ahead of
// this server's key space, which would then lack the transactions in between.
var errWithoutEtcd = errors.New("the leader's snapshot has no etcd key space: the leader must be " +
	"a zebu server with etcd.clientPort")

// rejectLearner closes the link of a learner that may not join.
func (m *Member) rejectLearner(id proto.ServerID) { m.closeLink(id, errNoEtcdSupport) }

func (m *Member) closeLink(id proto.ServerID, reason error) {
	m.nextReady.drops = append(m.nextReady.drops, zab.Drop{ID: id, Err: reason})
	m.LinkDown(id, reason)
}

// rejectObservers closes the links of a follower's observers once an etcd transaction has been
// applied. Observers that can apply such transactions connect to the leader.
func (m *Member) rejectObservers() {
	if !m.r.kv.used {
		return
	}
	for _, id := range m.master.Observers() {
		m.rejectLearner(id)
	}
}
