package recovery

import (
	"errors"
	"fmt"
	"slices"

	"zebu/proto"
	"zebu/quorum"
)

// The results of [Check] that callers tell apart.
var (
	ErrNoData   = errors.New("this server has no data: recover the one that 'zebu status' names")
	ErrAccepted = errors.New("the loss has been accepted on this server already")
	ErrServing  = errors.New("a quorum is running")
	ErrNoLoss   = errors.New("a quorum of members is intact, so no loss needs to be accepted")
)

// Check returns why [AcceptLoss] or [Alone] on the stopped member s would do harm or is not needed,
// or nil. A member of another history is no obstacle: by running the command, the operator chooses.
func Check(a Action, s Report, others []Report) error {
	all := append([]Report{s}, others...)
	if at := slices.IndexFunc(others, serves); at >= 0 {
		return fmt.Errorf("server %d has a leader, so %w", others[at].ID, ErrServing)
	}
	votes := func(r Report) bool { return r.votesWith(s) }
	switch {
	case a == AcceptLoss && s.Standing == Empty && !s.hasData() && !s.allAreEmpty(all) &&
		!s.quorumIsNew(all):
		return ErrNoData
	case a == AcceptLoss && s.hasAccepted(others):
		return ErrAccepted
	case a == AcceptLoss && s.Quorum != nil && !s.canLead() && !s.isCorrupt():
		return errors.New("this server is an observer or has weight 0, so it cannot lead. Run " +
			"the command on a voter, or without --accept-loss, which makes this server the only " +
			"member")
	case slices.ContainsFunc(others, votes) && s.hasQuorum(all, votes) &&
		s.hasConsent(all, votes):
		return ErrNoLoss
	}
	for _, r := range others {
		if r.Standing == Unknown {
			return fmt.Errorf("server %d is running, but does not report its data, and may have "+
				"later writes. Stop all servers, and compare their zxids with --dry-run", r.ID)
		}
		if r.exceeds(s) {
			return fmt.Errorf("server %d has more data: %s, and this server %s. Start this "+
				"server, and run 'zebu status'. To discard that data, stop server %[1]d and run "+
				"the command here again", r.ID, describe(r.Has), describe(s.Has))
		}
	}
	return nil
}

func describe(p proto.Position) string {
	if p.LostKeys {
		return fmt.Sprintf("zxid %v, without all etcd keys", p.Zxid)
	}
	return fmt.Sprintf("zxid %v", p.Zxid)
}

// Ensemble describes the servers that have a leader.
type Ensemble struct {
	Config  *quorum.Config // nil if no server has a leader
	Serving quorum.Set     // the leader and its learners
}

// CheckRejoin is [Check] for [Rejoin]. It returns an error unless a quorum serves without a member.
func (e Ensemble) CheckRejoin(id proto.ServerID) error {
	switch {
	case e.Config == nil:
		return errors.New("no other server has a leader")
	case e.Serving.Has(id):
		return fmt.Errorf("another process serves as server %d, so this is a copy of it", id)
	case !e.Config.Verifier().HasQuorum(e.Serving):
		return fmt.Errorf("the serving members do not form a quorum: %v of the voters %v",
			e.Serving.IDs(), e.Config.Voters().IDs())
	}
	return nil
}
