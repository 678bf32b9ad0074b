// Package compare detects diverged members: those whose tree or etcd keys differ from the others'.
// Equal zxids do not prove equal states, because zxids are reused after a manual restore, and a bug
// can change a state.
//
// Members compare the digests of each [Subject] when a learner begins to serve, and then once a
// tick:
//
//  1. The leader sends its zxid and digest to each learner. The packet follows the commit of that
//     zxid on the link, so the learner is at the same zxid when it reads it.
//  2. The learner reports its own digest.
//  3. The leader decides from the reports, and tells each learner whose [State] has changed.
//
// The leader itself may be the diverged member. So a digest counts as correct only if a quorum of
// voters shares it, and only a state with that digest may replace a diverged one. Servers that do
// not announce [Subject.Extensions] take no part, and do not count for that quorum.
//
// Each member computes its digests from its own state. The digests in transactions are not used,
// because ZooKeeper can write wrong ones.
//
// A member does not serve etcd keys that differ. It does serve a tree that differs, until it knows
// that a quorum shares another one. ZooKeeper's bugs can leave small differences on all members,
// and those must not stop an ensemble that ZooKeeper has served.
package compare

import (
	"zebu/mvcc"
	"zebu/proto"
	"zebu/replica/internal/etcdcalls"
	"zebu/replica/internal/extension"
)

// State is the result of comparing a member's tree, or its etcd keys, with those of the other
// members.
type State uint8

// The results of a comparison. Their numbers are sent between servers.
const (
	// Unchecked means that a comparison is in progress. Calls that depend on the keys wait.
	Unchecked State = iota
	// Equal means that a quorum shares the member's digest, or no voter is known to have another.
	Equal
	// Disputed means that members differ, and no digest is known to be that of a quorum.
	Disputed
	// Wrong means that a quorum shares a digest other than the member's. A leader then transfers
	// its leadership, and a learner asks for a snapshot.
	Wrong
)

// Differs reports whether the member's tree or keys have diverged, or may have. The member must
// then keep a copy of its files when a snapshot replaces them, and must not serve such keys.
func (s State) Differs() bool { return s == Disputed || s == Wrong }

// Version identifies the content of a tree or key space by its digest at a zxid.
type Version struct {
	Zxid   proto.Zxid
	Digest uint64
}

// contradicts reports whether two versions have different digests at the same zxid.
func (v Version) contradicts(o Version) bool { return v.Zxid == o.Zxid && v != o }

// Check tracks whether this member's tree, or its etcd keys, match those of the other members. A
// member has one per [Subject], and keeps it from one role to the next.
type Check struct {
	Subject Subject
	State   State
	// RefusedSnapshot says that [Check.AdmitSnapshot] has refused a snapshot, and that the member
	// has not joined a leader since.
	RefusedSnapshot bool

	compared bool // this learner has compared its digest with the leader's in this role
	mismatch bool // the digests differed in the last such comparison
	// replacedBySnapshot says that a snapshot has replaced Wrong data, and that no comparison has
	// found the new data Equal yet. Until one does, the learner asks for no further snapshot.
	replacedBySnapshot bool

	held []*etcdcalls.Call // the calls that wait while State is Unchecked
}

// Begin starts the comparison when the member begins to serve in a role. compares is false if the
// member or its leader does not support the comparison. State then becomes Equal instead of
// Unchecked. In both cases, a Disputed or Wrong result stays.
func (k *Check) Begin(compares bool) {
	k.RefusedSnapshot, k.compared, k.mismatch = false, false, false
	switch {
	case k.State.Differs():
		return // only a quorum's agreement clears a divergence
	case compares:
		k.State = Unchecked
	default:
		k.State = Equal
	}
}

// Admit decides whether a call that depends on the etcd keys may run now. It returns an error if
// the keys have diverged. If they are still being compared and the member is serving, it holds the
// call for [Check.TakeHeldCalls].
func (k *Check) Admit(c *etcdcalls.Call, serving bool) (held bool, err error) {
	switch {
	case !usesKeys(c) || k.State == Equal:
		return false, nil
	case k.State.Differs():
		return false, mvcc.ErrKeysDiffer
	case serving:
		k.held = append(k.held, c)
	}
	return serving, nil
}

// usesKeys reports whether the result of a call depends on this member's etcd keys.
func usesKeys(c *etcdcalls.Call) bool {
	switch c.Kind {
	case etcdcalls.Propose, etcdcalls.Renew, etcdcalls.Remaining:
		return true
	case etcdcalls.ReadIndex:
		return !c.ForTree && etcdcalls.RemoteLink(c) == nil // a learner's read uses its own keys
	}
	return false
}

// TakeHeldCalls removes and returns the calls that Admit has held. They have not run yet, so the
// caller can route them again.
func (k *Check) TakeHeldCalls() []*etcdcalls.Call {
	held := k.held
	k.held = nil
	return held
}

// Report returns a learner's response to the leader's digest message: its own digest, and whether
// the two are equal. ok is false if the learner is at another zxid, and so cannot compare them.
func Report(leader proto.Ask, own Version) (report proto.Ask, ok bool) {
	report = proto.Ask{Kind: extension.AskSameDigest, ID: leader.ID, Value: int64(own.Digest)}
	if report.Value != leader.Value {
		report.Kind = extension.AskOtherDigest
	}
	return report, proto.Zxid(leader.ID) == own.Zxid
}

// RecordOwnReport records the [Report] that this learner has sent to the leader, whose extension
// bits are in leader. It returns true if the learner must reconnect to get a snapshot.
//
// It can do so only if the first report of a role shows a different tree, and a quorum shares the
// leader's. The learner cannot wait for the leader's result, because it already serves tree reads.
func (k *Check) RecordOwnReport(report proto.Ask, leader proto.Extensions) (mustLeave bool) {
	isFirst := !k.compared
	k.compared, k.mismatch = true, report.Kind == extension.AskOtherDigest
	if k.Subject == Tree && isFirst && k.mismatch && leader&subjects[Tree].shared != 0 {
		return k.HandleResult(proto.Ask{Value: int64(Wrong)})
	}
	return false
}

// HandleResult records the comparison result that the leader has sent. It returns true if the
// learner must reconnect to get a snapshot.
func (k *Check) HandleResult(a proto.Ask) (mustLeave bool) {
	verdict := State(a.Value)
	if verdict == Wrong && k.replacedBySnapshot {
		verdict = Disputed // more snapshots would not help, and would fill the disk
	}
	k.replacedBySnapshot = k.replacedBySnapshot && verdict != Equal
	if verdict != Unchecked || !k.State.Differs() {
		k.State = verdict
	}
	return verdict == Wrong
}

// DisputeIfMismatched sets the state to Disputed if the last digests differed and the leader's
// result has not arrived. A learner calls it for both subjects before it disconnects to get a
// snapshot. The snapshot replaces both, and old files are kept only for a subject that differs.
func (k *Check) DisputeIfMismatched() {
	if k.mismatch && !k.State.Differs() {
		k.State = Disputed
	}
}

// WantsSnapshot reports whether this member should replace its data with the leader's: its own is
// Wrong, and the leader's extension bits say that a quorum shares the leader's.
func (k *Check) WantsSnapshot(leader proto.Extensions) bool {
	return k.State == Wrong && leader&subjects[k.Subject].shared != 0
}

// AdmitSnapshot decides whether a leader's snapshot may replace this member's data. leader holds
// the leader's extension bits, and same says that the snapshot has this member's digest.
//
// It refuses etcd keys that may have diverged: they could overwrite correct keys, and help the
// wrong ones to reach a quorum. It accepts a tree that may have diverged, because clients already
// use that tree, and the member keeps its old files.
func (k *Check) AdmitSnapshot(leader proto.Extensions, same bool) error {
	s := &subjects[k.Subject]
	k.RefusedSnapshot = false
	inDoubt := k.State.Differs() || leader&s.differs != 0
	if !inDoubt || leader&s.shared != 0 {
		return nil
	}
	if same {
		k.State = Unchecked // the snapshot changes nothing, so the old files need not be kept
		return nil
	}
	if k.Subject == Tree {
		k.State = Disputed
		return nil
	}
	k.RefusedSnapshot = true
	return ErrUncheckedKeys
}

// SnapshotInstalled resets the result to Unchecked, because a leader's snapshot has replaced the
// member's data.
func (k *Check) SnapshotInstalled() {
	k.replacedBySnapshot = k.replacedBySnapshot || k.State == Wrong
	k.State = Unchecked
}

// Extensions returns the bits with which a leader tells new learners that its tree or keys have
// diverged, or that a quorum shares them. shared is the result of [Rounds.QuorumAgrees].
func (k *Check) Extensions(shared bool) proto.Extensions {
	switch {
	case k.State.Differs():
		return subjects[k.Subject].differs
	case shared:
		return subjects[k.Subject].shared
	}
	return 0
}
