package membership

import (
	"errors"
	"fmt"

	"zebu/proto"
	"zebu/quorum"
	"zebu/replica/internal/extension"
	"zebu/zab"
)

// As in ZooKeeper, a server with a zoo.cfg may follow the leader without being a member. As in
// etcd, a server with etcd's flags gets data only while it is one.
//
// A quorum of the new voters must acknowledge a reconfiguration. So with etcd's flags the second
// voter must already get proposals when it is added, and observers get none. Therefore the
// observers of a single voter connect to it as followers. They count for no quorum until a
// configuration makes them voters.

// ErrNoMember is the reason to close the link of a learner that may not get data.
var ErrNoMember = errors.New("the learner is not a member of the cluster")

// readmissionTime is how long an observer of an earlier version may follow after its removal. These
// versions promote the second voter by removing it and adding it again.
const readmissionTime proto.Millis = 14_000

// Admission decides which servers may learn from a leader.
type Admission struct {
	Members   *Membership
	EtcdFlags bool // the servers were started with etcd's flags

	readmitted      proto.ServerID // an observer of an earlier version that is being promoted
	readmittedUntil proto.Millis
}

// MayLearn reports whether a server may get data from a leader.
func (a *Admission) MayLearn(id proto.ServerID, now proto.Millis) bool {
	if !a.EtcdFlags || a.Members.Lists(id) {
		return true
	}
	return id == a.readmitted && now < a.readmittedUntil
}

// MustDismiss is called on the leader for each connected learner of the configuration before, when
// the next one has been committed. It reports whether the learner must get nothing more.
func (a *Admission) MustDismiss(
	id proto.ServerID, learner extension.Peer, before *quorum.Config, now proto.Millis,
) bool {
	if a.MayLearn(id, now) {
		return false
	}
	// A learner of a later version can also have an observer's link, from when there were two
	// voters. ExtAwaitsCommit came with the same version as ObserversFollow.
	isOldObserver := learner.Observer && learner.Extensions&proto.ExtAwaitsCommit == 0
	if before.Voters().Len() == 1 && isOldObserver {
		a.readmitted, a.readmittedUntil = id, now+readmissionTime
		return false
	}
	return true
}

// ObserversFollow reports whether observers connect as followers.
func (a *Admission) ObserversFollow() bool {
	return a.EtcdFlags && a.Members.committed.Voters().Len() == 1
}

// Promotion returns the line that makes a learner a voter, if it was added as one and the leader
// can propose that now. Otherwise it returns "".
func (a *Admission) Promotion(id proto.ServerID, leader *zab.Leader) string {
	if !a.EtcdFlags {
		return ""
	}
	committed, lastSeen := leader.Configs()
	learner := committed.Member(id)
	if learner == nil || !learner.AwaitsPromotion() || lastSeen.Version > committed.Version {
		return ""
	}
	// An observer of an earlier version does not follow a single voter.
	if a.ObserversFollow() && !leader.InSync().Has(id) {
		return ""
	}
	voter := *learner
	voter.Observer = false
	return fmt.Sprintf("server.%d=%s", id, voter.String())
}
