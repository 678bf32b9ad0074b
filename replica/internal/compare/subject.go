package compare

import (
	"errors"

	"zebu/proto"
	"zebu/replica/internal/extension"
)

// Subject selects what is compared: the etcd keys or the tree. Each has its own digest.
type Subject uint8

// The subjects, in the order in which their packets are sent.
const (
	Keys Subject = iota // the etcd keys, leases, users and roles
	Tree                // the znodes, their ACLs and the sessions

	Subjects Subject = iota // the number of subjects
)

// ErrUncheckedKeys means that a learner has rejected a snapshot whose etcd keys may have diverged.
var ErrUncheckedKeys = errors.New("the members' etcd keys differ, and no quorum is known to " +
	"share the leader's: this server does not resync from it")

// subjects holds the protocol details that differ between the two subjects.
var subjects = [Subjects]struct {
	compares  proto.Extensions // announced by a server that takes part in the comparison
	shared    proto.Extensions // announced by a leader whose digest a quorum shares
	differs   proto.Extensions // announced by a leader that has diverged, or may have
	askOffset int32            // added to the kind of each ASK packet
	errWrong  error            // why a learner leaves when its result is Wrong
}{
	Keys: {
		compares: proto.ExtEtcd | proto.ExtCompare,
		shared:   proto.ExtKeysShared,
		differs:  proto.ExtKeysDiffer,
		errWrong: errors.New("the etcd keys of this server differ from those of a quorum"),
	},
	Tree: {
		compares:  proto.ExtCompareTree,
		shared:    proto.ExtTreeShared,
		differs:   proto.ExtTreeDiffers,
		askOffset: extension.AskTreeOffset,
		errWrong:  errors.New("the tree of this server differs from that of a quorum"),
	},
}

// Extensions returns the extension bits that a server announces if it compares s.
func (s Subject) Extensions() proto.Extensions { return subjects[s].compares }

// ErrWrong returns the error with which a learner leaves its leader when its result for s is
// [Wrong].
func (s Subject) ErrWrong() error { return subjects[s].errWrong }

// Packet wraps a comparison message in an ASK packet. It adds the subject's offset to a.Kind, which
// tells the receiver whether the message is about the tree or the keys.
func (s Subject) Packet(a proto.Ask) proto.QuorumPacket {
	a.Kind += subjects[s].askOffset
	return extension.AskPacket(a)
}

// Decode reverses [Subject.Packet]: it returns the subject that a.Kind encodes, and a copy of a
// with that subject's offset subtracted from Kind. ok is false if a is not a comparison message.
func Decode(a proto.Ask) (s Subject, message proto.Ask, ok bool) {
	for s := range Subjects {
		message = a
		message.Kind -= subjects[s].askOffset
		if extension.AskForDigest <= message.Kind && message.Kind <= extension.AskCompareResult {
			return s, message, true
		}
	}
	return 0, a, false
}
