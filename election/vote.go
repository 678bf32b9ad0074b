package election

import (
	"slices"

	"zebu/proto"
)

// Vote is a vote for a candidate, or for the leader that was elected.
type Vote struct {
	Leader proto.ServerID
	Zxid   proto.Zxid  // the last zxid in the candidate's log
	Round  proto.Round // the election in which the vote was cast
	// Epoch is the candidate's currentEpoch. Once the voter has synchronised with the leader, it is
	// the leader's epoch.
	Epoch proto.Epoch
}

// less reports whether v is for a worse candidate than o.
func (v Vote) less(o Vote) bool {
	switch {
	case v.Epoch != o.Epoch:
		return v.Epoch < o.Epoch
	case v.Zxid != o.Zxid:
		return v.Zxid < o.Zxid
	default:
		return v.Leader < o.Leader
	}
}

// isOlder reports whether the history in v is older than that in o.
func (v Vote) isOlder(o Vote) bool {
	v.Leader = o.Leader
	return v.less(o)
}

// receivedVote is a vote as received.
type receivedVote struct {
	Vote
	from    proto.ServerID
	state   proto.PeerState // the sender's state
	version int32           // the notification's version; see matches
}

// matches reports whether v and o count as votes for the same leader (ZOOKEEPER-1732,
// ZOOKEEPER-1805). If one of them comes from a server in an election, they must be equal.
//
// Servers that follow or lead may have voted in different rounds and with the zxids of different
// times. So only the leader and its epoch must be equal. If exactly one of the notifications has
// version 0, only the leader must be equal, because releases that send no version do not update the
// epoch.
func (v *receivedVote) matches(o *receivedVote) bool {
	if v.state == proto.Looking || o.state == proto.Looking {
		return v.Vote == o.Vote
	}
	if (v.version > 0) != (o.version > 0) {
		return v.Leader == o.Leader
	}
	return v.Leader == o.Leader && v.Epoch == o.Epoch
}

// receivedVotes contains the latest receivedVote of each server, ordered by server id.
type receivedVotes []receivedVote

func (vs *receivedVotes) find(from proto.ServerID) (int, bool) {
	return slices.BinarySearchFunc(*vs, from, func(v receivedVote, id proto.ServerID) int {
		switch {
		case v.from < id:
			return -1
		case v.from > id:
			return 1
		}
		return 0
	})
}

// put stores a server's vote. It reports whether anything has changed.
func (vs *receivedVotes) put(v receivedVote) bool {
	at, found := vs.find(v.from)
	if !found {
		*vs = slices.Insert(*vs, at, v)
		return true
	}
	changed := (*vs)[at] != v
	(*vs)[at] = v
	return changed
}

// get returns the vote of a server, or nil if there is none.
func (vs *receivedVotes) get(from proto.ServerID) *receivedVote {
	if at, found := vs.find(from); found {
		return &(*vs)[at]
	}
	return nil
}

func (vs *receivedVotes) remove(from proto.ServerID) {
	*vs = slices.DeleteFunc(*vs, func(v receivedVote) bool { return v.from == from })
}

func (vs *receivedVotes) clear() { *vs = (*vs)[:0] }
