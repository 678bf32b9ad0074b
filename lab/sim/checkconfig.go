package sim

import (
	"zebu/proto"
	"zebu/quorum"
)

// checkProposedConfig checks the configuration that a server takes for proposed. It must be the one
// that a restart would read. While the server serves, it must be of the current epoch, because
// proposals of earlier epochs have been committed or have failed.
func (c *checker) checkProposedConfig(h *Host) {
	if !h.up || h.writing || len(h.writes) > 0 || c.w.failure != "" {
		return
	}
	inMemory := proposedVersion(h.m.Config(), h.m.LastSeen())
	onDisk := proposedVersion(h.config, h.lastSeenConfig)
	switch {
	case inMemory != onDisk:
		c.w.recordFailure("server %d has the proposed configuration %s in memory and %s on disk",
			h.id, lazyZxid(inMemory), lazyZxid(onDisk))
	case inMemory != 0 && h.m.Serving() && inMemory.Epoch() != h.entered:
		c.w.recordFailure("server %d serves in epoch %d, but configuration %s is still proposed",
			h.id, h.entered, lazyZxid(inMemory))
	case c.w.o.mayReconfigure() && h.m.State() == proto.Leading && !h.m.Serving():
		c.checkProposalOfLeader(h, inMemory)
	}
}

// checkProposalOfLeader checks the proposal that a new leader commits with its history. That must
// be the last reconfiguration in the history, because learners get the two separately.
func (c *checker) checkProposalOfLeader(h *Host, proposed proto.Zxid) {
	if proposed != 0 && proposed.Counter() == 0 {
		return // the first configuration has no transaction
	}
	known := max(h.m.Config().Version, h.rep.Tree().Origin())
	if logged := c.lastReconfig(h.rep.LastLogged(), known); logged != proposed {
		c.w.recordFailure("server %d leads with the proposed configuration %s, but its history has %s",
			h.id, lazyZxid(proposed), lazyZxid(logged))
	}
}

// lastReconfig returns the last reconfiguration in the history up to end, or 0 if there is none
// that is newer than after.
func (c *checker) lastReconfig(end, after proto.Zxid) proto.Zxid {
	for z := c.lastTxnBefore(end); z > after; z = c.previous(z) {
		if c.txns[z].config != nil {
			return z
		}
	}
	return 0
}

// previous returns the transaction before z, even if no server has applied z.
func (c *checker) previous(z proto.Zxid) proto.Zxid {
	if s := c.states[z]; s != nil {
		return s.parent
	}
	return c.lastTxnBefore(z - 1)
}

// proposedVersion returns the version of lastSeen if that is newer than committed, and otherwise 0.
func proposedVersion(committed, lastSeen *quorum.Config) proto.Zxid {
	if lastSeen == nil || lastSeen.Version <= committed.Version {
		return 0
	}
	return lastSeen.Version
}
