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
	}
}

// proposedVersion returns the version of lastSeen if that is newer than committed, and otherwise 0.
func proposedVersion(committed, lastSeen *quorum.Config) proto.Zxid {
	if lastSeen == nil || lastSeen.Version <= committed.Version {
		return 0
	}
	return lastSeen.Version
}
