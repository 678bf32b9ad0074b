package membership

import (
	"errors"
	"fmt"

	"zebu/proto"
	"zebu/quorum"
	"zebu/replica/internal/extension"
	"zebu/zab"
)

// A server with a zoo.cfg may follow the leader without being a member, as in ZooKeeper. A server
// with etcd's flags gets data only while it is a member, as in etcd.
//
// A quorum of the new voters must acknowledge a reconfiguration. So when a single voter adds a
// second one, that server must already receive proposals, which observers do not. With etcd's
// flags, the observers of a single voter therefore connect as followers. They count for no quorum
// until a configuration makes them voters.

// ErrNoMember is the reason to close the link of a learner that may not get data.
var ErrNoMember = errors.New("the learner is not a member of the cluster")

// readmissionTime is how long an observer of an older release may keep replicating after its
// removal. Those releases promote the second voter by removing it and adding it again.
const readmissionTime proto.Millis = 14_000

// Admission decides which servers may replicate from a leader.
type Admission struct {
	Members   *Membership
	EtcdFlags bool // the servers were started with etcd's flags

	readmitted      proto.ServerID // a removed observer that may replicate for readmissionTime
	readmittedUntil proto.Millis   // when that observer must stop replicating
}

// MayReplicate reports whether a server may get data from a leader.
func (a *Admission) MayReplicate(id proto.ServerID, now proto.Millis) bool {
	if !a.EtcdFlags || a.Members.HasMember(id) {
		return true
	}
	return id == a.readmitted && now < a.readmittedUntil
}

// MustDismiss reports whether the leader must stop replicating to a connected learner, after a
// reconfiguration has been committed. before is the previous configuration. An older release's
// observer of a single voter may stay for readmissionTime.
func (a *Admission) MustDismiss(
	id proto.ServerID, learner extension.Peer, before *quorum.Config, now proto.Millis,
) bool {
	if a.MayReplicate(id, now) {
		return false
	}
	// Readmit only observers of older releases, which lack ExtAwaitsCommit. learner.Observer does
	// not identify them: a newer server also has an observer's link if it connected while there
	// were two voters.
	isOldObserver := learner.Observer && learner.Extensions&proto.ExtAwaitsCommit == 0
	if before.Voters().Len() == 1 && isOldObserver {
		a.readmitted, a.readmittedUntil = id, now+readmissionTime
		return false
	}
	return true
}

// ObserversFollow reports whether observers connect as followers, which they do with etcd's flags
// and a single voter.
func (a *Admission) ObserversFollow() bool {
	return a.EtcdFlags && a.Members.committed.Voters().Len() == 1
}

// PromotionLine returns the server line that promotes a learner to a voter, if the learner was
// added as a future voter and the leader can propose the change now. Otherwise it returns "".
func (a *Admission) PromotionLine(id proto.ServerID, leader *zab.Leader) string {
	if !a.EtcdFlags {
		return ""
	}
	committed, lastSeen := leader.Configs()
	learner := committed.Member(id)
	if learner == nil || !learner.AwaitsPromotion() || lastSeen.Version > committed.Version {
		return ""
	}
	// The learner must already receive proposals, which an observer of an older release does not.
	if a.ObserversFollow() && !leader.InSync().Has(id) {
		return ""
	}
	voter := *learner
	voter.Observer = false
	return fmt.Sprintf("server.%d=%s", id, voter.String())
}
