package zab

import "zebu/proto"

// Stage is the phase of ZAB that a role is in.
type Stage uint8

// Stages, with ZooKeeper's names.
const (
	Discovery       Stage = iota // the epoch is being chosen
	Synchronization              // learners receive the leader's history
	Broadcast                    // transactions are proposed and committed
)

// Stage returns the leader's phase.
func (l *Leader) Stage() Stage {
	switch l.phase {
	case waitingForEpochs, waitingForAckEpoch:
		return Discovery
	case syncing:
		return Synchronization
	}
	return Broadcast
}

// Stage returns the learner's phase.
func (l *Learner) Stage() Stage {
	switch {
	case l.phase == waitingForLeaderInfo || l.phase == writingAcceptedEpoch:
		return Discovery
	case l.serving:
		return Broadcast
	}
	return Synchronization
}

// LearnerCounts counts the learners of a leader or observer master, and their pending syncs.
type LearnerCounts struct {
	Learners           int // connected
	SyncedFollowers    int // followers that have the history of the epoch
	NonVotingFollowers int // those that are not participants of the committed configuration
	SyncedObservers    int
	PendingSyncs       int // sync requests that wait for a quorum or a commit
}

// LearnerCounts counts the leader's learners.
func (l *Leader) LearnerCounts() LearnerCounts {
	c := LearnerCounts{Learners: len(l.peers), PendingSyncs: len(l.syncs)}
	for i := range l.responses {
		if l.responses[i].packet.Type == proto.PacketSync {
			c.PendingSyncs++
		}
	}
	for _, p := range l.peers {
		switch {
		case !p.inSync():
		case p.observer:
			c.SyncedObservers++
		default:
			c.SyncedFollowers++
			if m := l.committed.Member(p.id); m == nil || m.Observer {
				c.NonVotingFollowers++
			}
		}
	}
	return c
}
