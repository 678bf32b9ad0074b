package membership

import (
	"errors"
	"fmt"

	"zebu/proto"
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

// Admission decides which servers may replicate from a leader.
type Admission struct {
	Members   *Membership
	EtcdFlags bool // the servers were started with etcd's flags
}

// MayReplicate reports whether a server may get data from a leader.
func (a *Admission) MayReplicate(id proto.ServerID) bool {
	return !a.EtcdFlags || a.Members.HasMember(id)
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
	// The learner must already receive proposals, which it does not on an observer's link.
	if a.ObserversFollow() && !leader.InSync().Has(id) {
		return ""
	}
	voter := *learner
	voter.Observer = false
	return fmt.Sprintf("server.%d=%s", id, voter.String())
}
