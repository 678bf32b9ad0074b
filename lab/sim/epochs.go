package sim

import (
	"zebu/proto"
	"zebu/quorum"
)

// epochRecord holds the last epochs that a server has announced, promised or started, over all its
// processes. It is reset when the server loses its disk.
type epochRecord struct {
	leaderEpoch   proto.Epoch // announced by the leader that the server is joining
	promised      proto.Epoch // the last epoch for which the server has promised its vote
	proposedEpoch proto.Epoch // the last epoch that the server has announced as a leader
	roleChanges   int         // the value of Host.roleChanges when it announced that epoch
	stored        proto.Epoch // the last accepted epoch whose write it has finished
	started       proto.Epoch // the last epoch for which the server has sent NEWLEADER as a leader
}

// checkProposedEpoch checks an epoch that a leader announces. It must be higher than all epochs
// that the server has promised or announced before, because each leader needs an epoch of its own.
// Observer masters are not checked: they only forward the epoch of their leader.
func (c *checker) checkProposedEpoch(h *Host, e proto.Epoch) {
	r := &h.epochs
	if h.role != proto.Leading || (r.proposedEpoch == e && r.roleChanges == h.roleChanges) {
		return
	}
	if e <= r.proposedEpoch || e <= r.promised {
		c.w.recordFailure("server %d announces epoch %d as a new leader; it has announced %d "+
			"and promised %d", h.id, e, r.proposedEpoch, r.promised)
	}
	r.proposedEpoch, r.roleChanges = e, h.roleChanges
	c.count("epochs announced")
}

// checkPromise checks the reply to an announced epoch. A server promises its vote only once for
// each epoch, and never for an epoch below one that it has promised. It may reply again with -1,
// which is not a promise.
func (c *checker) checkPromise(h *Host, p *proto.QuorumPacket) {
	current, err := proto.DecodeInt32(p.Data)
	if err != nil {
		c.w.recordFailure("server %d: ACKEPOCH: %v", h.id, err)
		return
	}
	r := &h.epochs
	if current == -1 {
		return
	}
	if r.leaderEpoch <= r.promised || r.leaderEpoch <= r.proposedEpoch {
		c.w.recordFailure("server %d promises epoch %d; it has promised %d and announced %d",
			h.id, r.leaderEpoch, r.promised, r.proposedEpoch)
	}
	r.promised = r.leaderEpoch
}

// checkNewLeaderPacket checks the first NEWLEADER of an epoch. A quorum must have promised its
// votes before it is sent. The leader's own promise is that it has stored the epoch.
func (c *checker) checkNewLeaderPacket(h *Host, e proto.Epoch) {
	r := &h.epochs
	if h.role != proto.Leading || r.started == e {
		return
	}
	r.started, c.lastBegun = e, max(c.lastBegun, e)
	if r.stored != e {
		c.w.recordFailure("server %d begins epoch %d, but has stored epoch %d", h.id, e, r.stored)
	}
	if c.w.oracleGrantedTo == h.id {
		return
	}
	promised := quorum.NewSet(h.id)
	for _, o := range c.w.hosts {
		if o.epochs.promised >= e || o.lost {
			promised.Add(o.id)
		}
	}
	if !hasQuorum(c.config, promised) && !hasQuorum(h.m.Config(), promised) {
		c.w.recordFailure("server %d begins epoch %d, but only %v have promised their votes",
			h.id, e, promised)
	}
}

// checkAcceptedEpoch checks the accepted epoch that a server reads when it starts. It must not be
// below an epoch that the server has promised or stored. An epoch that it has only announced may be
// lost, because it has not counted itself for it.
func (c *checker) checkAcceptedEpoch(h *Host, accepted proto.Epoch) {
	r := &h.epochs
	if e := max(r.promised, r.stored); accepted < e {
		c.w.recordFailure("server %d starts with accepted epoch %d, but has promised or "+
			"stored epoch %d", h.id, accepted, e)
	}
	r.proposedEpoch = min(r.proposedEpoch, accepted)
}

// checkSentPacket checks a packet that a server sends to another server.
func (c *checker) checkSentPacket(h *Host, p *proto.QuorumPacket) {
	switch p.Type {
	case proto.PacketFollowerInfo:
		h.hasFollowed = true
	case proto.PacketLeaderInfo:
		c.checkProposedEpoch(h, p.Zxid.Epoch())
	case proto.PacketNewLeader:
		c.checkNewLeaderPacket(h, p.Zxid.Epoch())
	case proto.PacketAckEpoch:
		c.checkPromise(h, p)
	}
}
