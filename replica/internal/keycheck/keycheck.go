// Package keycheck finds members whose etcd keys differ from those of the others.
//
// Members compare the digests of their etcd key spaces when a learner begins to serve, and then
// once a tick:
//
//  1. The leader sends its zxid and digest to each learner. The packet follows the commit of that
//     zxid on the link, so the learner is at the same zxid when it reads it.
//  2. The learner reports its own digest.
//  3. The leader decides from the reports, and tells each learner whose [KeyState] has changed.
//
// The leader may be the one that is wrong. So only a digest that a quorum of voters shares is taken
// as right, and only such keys replace those of a member that differs. Servers without
// [proto.ExtCompare] take no part, and do not count for that quorum.
package keycheck

import (
	"errors"

	"zebu/mvcc"
	"zebu/proto"
	"zebu/replica/internal/etcdcalls"
	"zebu/replica/internal/extension"
)

// KeyState is what a member knows about its etcd key space from comparing it with the others.
type KeyState uint8

// States of a key space. The numbers are sent between servers.
const (
	// KeysUnchecked means that a comparison is in progress. Calls that depend on the keys wait.
	KeysUnchecked KeyState = iota
	// KeysEqual means that a quorum shares the keys, or that no voter is known to have others.
	KeysEqual
	// KeysDisputed means that members differ, and no keys are known to be those of a quorum.
	KeysDisputed
	// KeysWrong means that a quorum shares other keys. A leader transfers its leadership, and a
	// learner asks for a snapshot.
	KeysWrong
)

// Differs reports whether a member in this state must not serve its keys, and must keep their files
// when they are replaced.
func (s KeyState) Differs() bool { return s == KeysDisputed || s == KeysWrong }

// ErrWrongKeys ends the role of a learner that needs a snapshot.
var ErrWrongKeys = errors.New("the etcd keys of this server differ from those of a quorum")

// ErrUncheckedKeys is the reason why a learner refuses a snapshot.
var ErrUncheckedKeys = errors.New("the members' etcd keys differ, and no quorum is known to " +
	"share the leader's: this server does not take them")

// Version is the digest of a key space at a zxid.
type Version struct {
	Zxid   proto.Zxid
	Digest uint64
}

// contradicts reports whether two versions have different keys at the same zxid.
func (v Version) contradicts(o Version) bool { return v.Zxid == o.Zxid && v != o }

// Check is what a member knows about its own keys. It outlives roles.
type Check struct {
	State KeyState
	// Refused says that a snapshot was refused with [ErrUncheckedKeys], and that the member has not
	// joined a leader since.
	Refused bool

	held []*etcdcalls.Call // wait for the end of KeysUnchecked
}

// Begin starts the comparison in a role that begins to serve. compares is false under a leader that
// takes no part in it.
func (k *Check) Begin(compares bool) {
	k.Refused = false
	switch {
	case k.State.Differs():
		return // only a quorum ends that
	case compares:
		k.State = KeysUnchecked
	default:
		k.State = KeysEqual
	}
}

// Admit decides about a call whose answer may depend on the keys. It refuses the call with an error
// if they differ. It holds the call if a comparison is in progress, which needs a member that
// serves its keys.
func (k *Check) Admit(c *etcdcalls.Call, serving bool) (held bool, err error) {
	switch {
	case !usesKeys(c) || k.State == KeysEqual:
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

// Compare returns a learner's report on the leader's digest. ok is false if the learner is at
// another zxid.
func Compare(leader proto.Ask, own Version) (report proto.Ask, ok bool) {
	report = proto.Ask{Kind: extension.AskSameDigest, ID: leader.ID, Value: int64(own.Digest)}
	if report.Value != leader.Value {
		report.Kind = extension.AskOtherDigest
	}
	return report, proto.Zxid(leader.ID) == own.Zxid
}

// HandleVerdict handles the state that the leader has sent. It returns true if the learner must
// connect again, to ask for a snapshot.
func (k *Check) HandleVerdict(a proto.Ask) (mustLeave bool) {
	verdict := KeyState(a.Value)
	if verdict != KeysUnchecked || !k.State.Differs() {
		k.State = verdict
	}
	return verdict == KeysWrong
}

// WantsSnapshot reports whether the keys are wrong, and those of a leader with these extensions are
// right.
func (k *Check) WantsSnapshot(leader proto.Extensions) bool {
	return k.State == KeysWrong && leader&proto.ExtKeysShared != 0
}

// AdmitSnapshot returns [ErrUncheckedKeys] if the keys of a leader's snapshot may be the wrong
// ones. They could replace right keys. Even an empty member refuses them, because its copy would
// then count for a quorum. Both stores may be nil.
func (k *Check) AdmitSnapshot(leader proto.Extensions, own, received *mvcc.Store) error {
	k.Refused = false
	inDoubt := k.State.Differs() || leader&proto.ExtKeysDiffer != 0
	if !inDoubt || leader&proto.ExtKeysShared != 0 {
		return nil
	}
	if own != nil && received != nil && own.Digest() == received.Digest() {
		k.State = KeysUnchecked // the files need not be kept
		return nil
	}
	k.Refused = true
	return ErrUncheckedKeys
}

// Extensions returns what a leader tells new learners about its keys. shared says that a quorum
// has them.
func (k *Check) Extensions(shared bool) proto.Extensions {
	switch {
	case k.State.Differs():
		return proto.ExtKeysDiffer
	case shared:
		return proto.ExtKeysShared
	}
	return 0
}
