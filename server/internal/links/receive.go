package links

import (
	"errors"
	"fmt"

	"go.uber.org/zap"

	"zebu/proto"
	"zebu/transport"
)

// Receive passes what has happened on a link to the member.
func (s *Set) Receive(ev *transport.LinkEvent) {
	id, known := s.peers[ev.Link]
	switch {
	case ev.Err != nil:
		if known {
			delete(s.links, id)
			delete(s.peers, ev.Link)
			s.stats.etcdLink(id).Fail()
			s.stats.removeLink(id)
			s.checkMaxBuffers()
			s.recordLinkLost(id, ev.Err)
			s.member.LinkDown(id, ev.Err)
		}
		s.close(ev.Link, ev.Err)
		return
	case !known && ev.Link.Err() != nil:
		return // it has ended, and must not replace a newer link of the same learner
	case !known && s.listener != nil && isFirstPacket(ev.Packets):
		id, known = s.identify(ev.Link, &ev.Packets[0])
		if !known {
			return
		}
	case !known && s.listener != nil:
		s.close(ev.Link, errors.New("it did not send FOLLOWERINFO or OBSERVERINFO first"))
		return
	case !known:
		return // from an earlier role
	}
	s.recordPacket(id)
	s.recordProgress(id, ev)
	s.stats.received(id, ev.Packets, id != s.member.Leader())
	for i := range ev.Packets {
		s.logSync(id, &ev.Packets[i])
		s.member.Recv(id, ev.Packets[i])
		if ev.Packets[i].Type.HasServerInfo() {
			s.checkMaxBuffers()
		}
		if ev.Packets[i].Type == proto.PacketAckEpoch {
			s.chooseCommitMode(id, ev.Link)
		}
	}
	if ev.Snapshot != nil {
		s.receiveSnapshot(ev.Link, ev.Snapshot, &ev.Packets[len(ev.Packets)-1])
	}
}

// isFirstPacket reports whether packets are the first ones of a new link. Other packets can come
// from a link of an earlier role: if a reconfiguration makes a follower the leader, it may still
// receive packets from the old leader.
func isFirstPacket(packets []proto.QuorumPacket) bool {
	if len(packets) == 0 {
		return false
	}
	first := packets[0].Type
	return first == proto.PacketFollowerInfo || first == proto.PacketObserverInfo
}

// identify registers a new link. Its first packet contains the id of the learner.
func (s *Set) identify(link *transport.Link, first *proto.QuorumPacket) (proto.ServerID, bool) {
	info, err := proto.DecodeLearnerInfo(first.Data)
	if err == nil && info.ServerID == s.member.Leader() && s.role != proto.Leading {
		err = errors.New("it has the id of this server's leader")
	}
	if err == nil && info.ServerID == s.env.Config.Quorum.ServerID {
		err = fmt.Errorf("it has the id of this server, %d: correct the myid file on one of them",
			info.ServerID)
	}
	if err != nil {
		s.env.Log.Warn("learner refused", zap.Stringer("address", link.Peer()), zap.Error(err))
		s.close(link, err)
		return 0, false
	}
	id := info.ServerID
	if old := s.links[id]; old != nil {
		delete(s.peers, old)
		s.close(old, errors.New("the server reconnected"))
	}
	s.links[id], s.peers[link] = link, id
	s.stats.recordLink(id, first.Type == proto.PacketObserverInfo)
	s.stats.links[id].extensions = proto.PacketExtensions(first)
	s.measure(id, link)
	s.member.LinkUp(id)
	return id, true
}
