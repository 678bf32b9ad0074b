package backup

import (
	"zebu/storage/newensemble"
	"zebu/znode"
)

// Restore returns the state with a zxid and a revision that no client has seen. With endSessions,
// it has no sessions, ephemeral nodes and leases. A member that was restored with other arguments
// gets another origin, and so is refused like an old one. Only Close may be called on s afterwards.
// The result is the first state of a new ensemble, and is valid until then.
func (s *State) Restore(seen Seen, endSessions, standalone bool) (*newensemble.State, error) {
	if endSessions {
		s.removeEphemerals()
	}
	keys := newensemble.Keys{
		Store:  s.keys.store,
		Commit: s.keys.commit,
		View:   s.keys.backend.View,
	}
	return newensemble.New(s.rep, keys, newensemble.Options{
		Epoch:       seen.Epoch,
		Revision:    seen.Revision,
		EndSessions: endSessions,
		EndLeases:   endSessions,
		Seed:        s.Backup.Series,
		Standalone:  standalone,
	})
}

// removeEphemerals does not leave its work to the first leader. If that runs Apache ZooKeeper, it
// deletes ephemeral nodes without a session only from its own tree.
func (s *State) removeEphemerals() {
	tree := s.rep.Tree()
	for owner := range tree.EphemeralOwners() {
		if !znode.EncodesTTL(owner) {
			tree.KillSession(owner, s.Zxid())
		}
	}
}
