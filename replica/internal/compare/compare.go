// Package compare finds members whose state differs from that of the others. Equal zxids do not
// prove equal states: zxids are used again after a restore by hand, and a bug can change a state.
//
// Members compare the digests of each [Subject] when a learner begins to serve, and then once a
// tick:
//
//  1. The leader sends its zxid and digest to each learner. The packet follows the commit of that
//     zxid on the link, so the learner is at the same zxid when it reads it.
//  2. The learner reports its own digest.
//  3. The leader decides from the reports, and tells each learner whose [State] has changed.
//
// The leader may be the one that is wrong. So only a digest that a quorum of voters shares is taken
// as right, and only such a state replaces that of a member that differs. Servers without
// [Subject.Extensions] take no part, and do not count for that quorum.
//
// Each member computes its digests from its own state. The digests in transactions play no part,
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

// State is what a member knows about one subject from comparing it with the others.
type State uint8

// States of a subject. The numbers are sent between servers.
const (
	// Unchecked means that a comparison is in progress. Calls that depend on the keys wait.
	Unchecked State = iota
	// Equal means that a quorum shares the digest, or that no voter is known to have another.
	Equal
	// Disputed means that members differ, and no digest is known to be that of a quorum.
	Disputed
	// Wrong means that a quorum shares another digest. A leader transfers its leadership, and a
	// learner asks for a snapshot.
	Wrong
)

// Differs reports whether a member in this state must keep its files when they are replaced.
func (s State) Differs() bool { return s == Disputed || s == Wrong }

// Version is a digest at a zxid.
type Version struct {
	Zxid   proto.Zxid
	Digest uint64
}

// contradicts reports whether two versions have different digests at the same zxid.
func (v Version) contradicts(o Version) bool { return v.Zxid == o.Zxid && v != o }

// Check is what a member knows about one subject of its own state. It outlives roles.
type Check struct {
	Subject Subject
	State   State
	// Refused says that [Check.AdmitSnapshot] has refused a snapshot, and that the member has not
	// joined a leader since.
	Refused bool

	compared bool // in this role, the learner has compared a digest of the leader
	mismatch bool // the last of these was not its own
	// replaced says that a snapshot has replaced a wrong state, and no comparison has confirmed it.
	replaced bool

	held []*etcdcalls.Call // wait for the end of Unchecked
}

// Begin starts the comparison in a role that begins to serve. compares is false under a leader that
// takes no part in it.
func (k *Check) Begin(compares bool) {
	k.Refused, k.compared, k.mismatch = false, false, false
	switch {
	case k.State.Differs():
		return // only a quorum ends that
	case compares:
		k.State = Unchecked
	default:
		k.State = Equal
	}
}

// Admit decides about a call whose answer may depend on the keys. It refuses the call with an error
// if they differ. It holds the call if a comparison is in progress, which needs a member that
// serves its keys.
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

func usesKeys(c *etcdcalls.Call) bool {
	switch c.Kind {
	case etcdcalls.Propose, etcdcalls.Renew, etcdcalls.Remaining:
		return true
	case etcdcalls.ReadIndex:
		return etcdcalls.Asker(c) == nil // a learner reads its own keys
	}
	return false
}

// TakeHeld returns the calls that Admit has held. They have had no effect.
func (k *Check) TakeHeld() []*etcdcalls.Call {
	held := k.held
	k.held = nil
	return held
}

// Report returns a learner's report on the leader's digest. ok is false if the learner is at
// another zxid.
func Report(leader proto.Ask, own Version) (report proto.Ask, ok bool) {
	report = proto.Ask{Kind: extension.AskSameDigest, ID: leader.ID, Value: int64(own.Digest)}
	if report.Value != leader.Value {
		report.Kind = extension.AskOtherDigest
	}
	return report, proto.Zxid(leader.ID) == own.Zxid
}

// Reported records a learner's own report. leader is what its leader has announced. It returns true
// if the learner must connect again, to ask for a snapshot.
//
// Reads of the tree do not wait for a verdict, as calls of the etcd API do. So a learner that has
// just joined does not wait for one either, if it knows that a quorum shares the leader's tree.
func (k *Check) Reported(report proto.Ask, leader proto.Extensions) (mustLeave bool) {
	isFirst := !k.compared
	k.compared, k.mismatch = true, report.Kind == extension.AskOtherDigest
	if k.Subject == Tree && isFirst && k.mismatch && leader&subjects[Tree].shared != 0 {
		return k.HandleVerdict(proto.Ask{Value: int64(Wrong)})
	}
	return false
}

// HandleVerdict handles the state that the leader has sent. It returns true if the learner must
// connect again, to ask for a snapshot.
func (k *Check) HandleVerdict(a proto.Ask) (mustLeave bool) {
	verdict := State(a.Value)
	if verdict == Wrong && k.replaced {
		verdict = Disputed // another snapshot would not help either, and they would fill the disk
	}
	k.replaced = k.replaced && verdict != Equal
	if verdict != Unchecked || !k.State.Differs() {
		k.State = verdict
	}
	return verdict == Wrong
}

// BeforeSnapshot is called when a learner leaves to ask for a snapshot, which replaces all
// subjects. If the verdict on a difference is still on its way, the old files are kept as well.
func (k *Check) BeforeSnapshot() {
	if k.mismatch && !k.State.Differs() {
		k.State = Disputed
	}
}

// WantsSnapshot reports whether the member is wrong, and a leader with these extensions is right.
func (k *Check) WantsSnapshot(leader proto.Extensions) bool {
	return k.State == Wrong && leader&subjects[k.Subject].shared != 0
}

// AdmitSnapshot returns an error if a leader's snapshot may have the wrong keys. It could replace
// the right ones, and the copy would then count for a quorum. A doubtful tree is taken, because
// clients use it already, and the old files are kept. same says that the digests are equal.
func (k *Check) AdmitSnapshot(leader proto.Extensions, same bool) error {
	s := &subjects[k.Subject]
	k.Refused = false
	inDoubt := k.State.Differs() || leader&s.differs != 0
	if !inDoubt || leader&s.shared != 0 {
		return nil
	}
	if same {
		k.State = Unchecked // the files need not be kept
		return nil
	}
	if k.Subject == Tree {
		k.State = Disputed
		return nil
	}
	k.Refused = true
	return ErrUncheckedKeys
}

// Installed reports that a leader's snapshot has replaced the state.
func (k *Check) Installed() {
	k.replaced = k.replaced || k.State == Wrong
	k.State = Unchecked
}

// Extensions returns what a leader tells new learners about its state. shared says that a quorum
// has it.
func (k *Check) Extensions(shared bool) proto.Extensions {
	switch {
	case k.State.Differs():
		return subjects[k.Subject].differs
	case shared:
		return subjects[k.Subject].shared
	}
	return 0
}
