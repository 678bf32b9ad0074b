// Package recovery decides how an ensemble gets out of a quorum loss, and whose history wins.
//
// Each member that responds gives one [Report]. [Next] turns the reports into advice for 'zebu
// status' and the console. [Check] applies the same rules for 'zebu recover' and 'zebu rejoin'.
// Members that do not respond are unknown to both, so the operator must keep those stopped.
//
// The reports are grouped by history, and zxids are compared only within a group. A corrupt member
// is ranked by its log up to the corruption, and under 'zebu etcd' also by its intact keys. Usable
// etcd keys outrank later writes. For each group's most up-to-date member, the first matching rule
// applies:
//
//  1. A quorum is intact: there is nothing to do.
//  2. Only this member's abandoned recovery prevents an intact quorum: restart it.
//  3. It can lead, and a quorum would resync from it: 'zebu recover --accept-loss'.
//  4. Otherwise 'zebu recover'; on a corrupt member, after --accept-loss.
//
// If edited server lines leave no leader, the advice is to remove a line if the running servers
// with intact histories are a quorum of the last voters and of the remaining lines. It is to go
// back to the old lines if they are a quorum only of the last voters. If a write may have been
// committed without any of them, it names the servers that may have the only copy. No edit is
// offered while a corrupt server has later writes than the intact ones.
package recovery

import (
	"zebu/proto"
	"zebu/quorum"
)

// Standing says what a member's data is worth in an election. The values are sent between servers.
type Standing string

// The standings of a member.
const (
	Unknown    Standing = ""           // it is running, but does not report its data
	Intact     Standing = "intact"     // it votes with its history
	New        Standing = "new"        // it has no data, and votes
	Empty      Standing = "empty"      // it may have lost its data, and elects no other history
	Damaged    Standing = "damaged"    // it abstains, because its history is incomplete
	BadKeys    Standing = "badKeys"    // its log is intact, but its etcd keys are unusable or differ
	Recovered  Standing = "recovered"  // a loss was accepted on it, and it has not led since
	Superseded Standing = "superseded" // a recovery or an import has replaced its ensemble
	Outside    Standing = "outside"    // a quorum has served without its current epoch
)

// OthersAreAhead is [Report].MissingConsent if the missing members are running, and no command is
// needed.
const OthersAreAhead = "another server has later writes, but is not elected with these server " +
	"lines. Restore the old lines on all servers"

// HasRemedy reports whether a reason for missing consent names a way out that needs no recovery.
func HasRemedy(missingConsent string) bool {
	return missingConsent == OthersAreAhead || missingConsent == quorum.StandaloneIsAhead
}

// Report describes one member.
type Report struct {
	ID       proto.ServerID
	Standing Standing
	Serves   bool
	Joins    bool // it is giving up its data for a recovered history
	Legacy   bool // it sends no report, as ZooKeeper, and does not follow an accepted loss
	HasAuth  bool // see [proto.SenderRecovery]
	Has      proto.Position
	Accepted proto.Epoch
	Quorum   quorum.Verifier // of its configuration; nil if that is unknown
	Ensemble string          // the id of its ensemble, or ""
	// Earlier is its lineage, if that is known. MissingConsent says why it cannot lead although it
	// has been elected.
	Earlier        quorum.Lineage
	MissingConsent string

	// These only describe the member to the operator.
	Address   string       // a machine and its replacement have the same ID
	LastWrite proto.Millis // 0 if it is unknown
	MayBeNew  bool         // it is Empty, and a peer has last served without it
	Census    Census       // what it knows about its peers
	NoLeader  bool         // its peers have confirmed that the ensemble has no leader
}

// Margin is by how much a recovery raises the epoch. The old ensemble may have gone on after the
// last state that is known, and the margin covers its further elections.
const Margin = 1000

// Precedes reports whether the epoch e is from before the recovery that has begun a history in the
// epoch origin. The epochs of an ensemble's members differ by far less than half of the margin. So
// the answer is the same if the recovery was run on several members.
func Precedes(e, origin proto.Epoch) bool { return e+Margin/2 < origin }

// Branch replaces the origin in the position of a member that stays outside with the data of an
// epoch. The others reuse its zxids, so it has a history of its own. No real origin is negative.
func Branch(e proto.Epoch) proto.Zxid { return -proto.Zxid(e) }

func (r Report) hasData() bool { return r.Has.Zxid > 0 }

func (r Report) hidesOrigin() bool {
	return r.Has.Origin == 0 && (r.Standing == Damaged || r.Legacy)
}

// sharesHistory reports whether the zxids of two members can be compared.
func (r Report) sharesHistory(o Report) bool {
	if r.Ensemble != "" && o.Ensemble != "" && r.Ensemble != o.Ensemble {
		return false
	}
	isBranch := r.Has.Origin < 0 || o.Has.Origin < 0
	if isBranch || (!r.hidesOrigin() && !o.hidesOrigin()) {
		return r.Has.Origin == o.Has.Origin
	}
	a, b := r.Has.Zxid.Epoch(), o.Has.Zxid.Epoch()
	return !Precedes(a, b) && !Precedes(b, a)
}

// MayHaveDiverged reports whether r has a lower zxid than o, but a later write. That suggests a
// restore of files that o has missed. It is no proof: a deposed leader or clock skew can cause it.
func (r Report) MayHaveDiverged(o Report) bool {
	return r.Has.Zxid.Epoch() < o.Has.Zxid.Epoch() && r.LastWrite > o.LastWrite && o.LastWrite > 0
}

// exceeds reports whether r has all of o's data, and more.
func (r Report) exceeds(o Report) bool {
	return r.Has.Exceeds(o.Has) && (!o.hasData() || r.sharesHistory(o))
}

// follows reports whether r would give up its data after a loss is accepted on s. It predicts what
// package eligibility does.
func (r Report) follows(s Report) bool {
	switch {
	case r.Legacy || r.Standing == Unknown:
		return false
	case !r.hasData() || r.Standing == Damaged:
		return true
	}
	return r.sharesHistory(s) && !r.Has.Exceeds(s.Has)
}

func (r Report) canLead() bool {
	return r.Quorum != nil && r.Quorum.Voters().Has(r.ID) && r.Quorum.Weight(r.ID) > 0
}

// hasConsent reports whether the members that match are a quorum of each of r's earlier rules.
func (r Report) hasConsent(reports []Report, match func(Report) bool) bool {
	var ids quorum.Set
	for _, o := range reports {
		if match(o) {
			ids.Add(o.ID)
		}
	}
	return r.Earlier.HasQuorums(ids)
}

// hasQuorum reports whether the members that match are a quorum of r's configuration. A member
// whose own configuration lacks r takes part in another election.
func (r Report) hasQuorum(reports []Report, match func(Report) bool) bool {
	var ids quorum.Set
	for _, o := range reports {
		if match(o) && (o.Quorum == nil || !r.canLead() || o.Quorum.Voters().Has(r.ID)) {
			ids.Add(o.ID)
		}
	}
	return r.Quorum != nil && r.Quorum.HasQuorum(ids)
}
