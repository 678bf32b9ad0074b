package compare

import (
	"errors"

	"zebu/proto"
	"zebu/replica/internal/extension"
)

// Subject is a part of the state that has its own digest, and its own comparison.
type Subject uint8

// The subjects, in the order in which their packets are sent.
const (
	Keys Subject = iota // the etcd keys, leases, users and roles
	Tree                // the znodes, their ACLs and the sessions

	Subjects Subject = iota // their number
)

// ErrUncheckedKeys is a reason why a learner refuses a snapshot.
var ErrUncheckedKeys = errors.New("the members' etcd keys differ, and no quorum is known to " +
	"share the leader's: this server does not resync from it")

// subjects has what is particular to each subject.
var subjects = [Subjects]struct {
	compares, shared, differs proto.Extensions
	askOffset                 int32 // is added to the kinds of ASK packets
	errWrong                  error
}{
	Keys: {
		compares: proto.ExtEtcd | proto.ExtCompare,
		shared:   proto.ExtKeysShared,
		differs:  proto.ExtKeysDiffer,
		errWrong: errors.New("the etcd keys of this server differ from those of a quorum"),
	},
	Tree: {
		compares:  proto.ExtCompareTree,
		shared:    extension.TreeShared,
		differs:   extension.TreeDiffers,
		askOffset: extension.AskTreeOffset,
		errWrong:  errors.New("the tree of this server differs from that of a quorum"),
	},
}

// Extensions returns what a server announces if it takes part in the comparison.
func (s Subject) Extensions() proto.Extensions { return subjects[s].compares }

// ErrWrong returns the error that ends the role of a learner which needs a snapshot.
func (s Subject) ErrWrong() error { return subjects[s].errWrong }

// Packet returns the packet for a message of this comparison.
func (s Subject) Packet(a proto.Ask) proto.QuorumPacket {
	a.Kind += subjects[s].askOffset
	return extension.AskPacket(a)
}

// Decode reverses [Subject.Packet]. ok is false if the message belongs to no comparison.
func Decode(a proto.Ask) (s Subject, message proto.Ask, ok bool) {
	for s := range Subjects {
		message = a
		message.Kind -= subjects[s].askOffset
		if extension.AskForDigest <= message.Kind && message.Kind <= extension.AskVerdict {
			return s, message, true
		}
	}
	return 0, a, false
}
