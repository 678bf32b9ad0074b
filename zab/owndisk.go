package zab

import "errors"

// ErrDiskHangs ends the role of a server that has given up because of its own disk.
var ErrDiskHangs = errors.New(
	"zab: this server's disk is hung, so the other members continue without it")

// NeedsOwnDisk reports whether proposals can be committed only after this server has logged them,
// because its followers alone are no quorum.
func (l *Leader) NeedsOwnDisk() bool {
	followers := l.InSync()
	followers.Remove(l.o.ID)
	return l.phase != broadcasting || !l.verifier.HasQuorum(followers)
}

// OthersStoredEpoch reports whether a new leader is the last to store its epoch, as accepted or as
// current: the learners that have done so are a quorum without it.
func (l *Leader) OthersStoredEpoch() bool {
	stored := l.epochAcks
	if l.phase == syncing {
		stored = l.synced
	}
	isNew := l.phase == waitingForAckEpoch || l.phase == syncing
	return isNew && !stored.Has(l.o.ID) && l.verifier.HasQuorum(stored)
}
