package server

import (
	"fmt"

	"go.uber.org/zap"

	"zebu/internal/data/voting"
	"zebu/replica"
	"zebu/server/internal/env"
)

// Keys in [env.Problems].
const (
	notVoting    = "not voting"
	otherHistory = "other history"
)

// Why a member does not vote.
const (
	emptyReason = "it is empty, and does not vote until it has received a leader's state, " +
		"because it may have lost acknowledged writes. Start the servers that have data; all " +
		"voters if the ensemble is growing, or if that is not enough. If they have a leader, " +
		"give this server their configuration. If they are no quorum, stop all servers and run " +
		"'zebu recover' on the one with the highest zxid that is not empty; see docs/recovery.md"
	autocreateHint = ". If it is a new member that a quorum needs, restart it without " +
		"db.autocreate=false"
	supersededReason = "it does not vote: it has data from before the recovery or import of " +
		"server %d. To join that server, stop this one and empty it; see docs/recovery.md"
	outsideReason = "it stays outside with its data of epoch %d, because others have served in an " +
		"earlier epoch since: they were restored without it. Both sides may have acknowledged writes " +
		"that the other lacks. To keep their data, stop this server and empty it. To keep its " +
		"data, stop all servers and run 'zebu recover' on this one; see " +
		"docs/recovery.md#a-member-stays-outside"
)

// votingState is what the loop last knew about who may vote.
type votingState struct {
	saved    replica.Voting
	reported replica.Exclusions
	noData   bool // the server has started empty, with db.autocreate=false
}

// newVotingState takes over the state of the start. Damaged files have been reported by then.
func newVotingState(e *env.Env, disk *replica.Disk) votingState {
	return votingState{saved: disk.Voting, noData: disk.Lost && len(e.Problems.List()) == 0}
}

// save stores what the member must remember, if that has changed.
func (v *votingState) save(e *ensemble) {
	if now := e.member.Voting(); now != v.saved {
		v.saved = now
		e.save(func() error { return voting.Save(e.history.Store, now) })
	}
}

// update saves the member's record, and tells the operator who is excluded.
func (v *votingState) update(e *ensemble) {
	v.save(e)
	now := e.member.Exclusions()
	v.noData = v.noData && e.member.Lost()
	now.Empty = now.Empty || v.noData
	if now != v.reported {
		v.reported = now
		v.report(e.env)
	}
}

func (v *votingState) report(e *env.Env) {
	set := func(subject, text string) {
		changed := e.Problems.Set(subject, text)
		if changed && text != "" {
			e.Log.Warn(subject, zap.String("problem", text))
		}
	}
	set(notVoting, v.whyNotVoting(e.Config.Etcd.Member))
	set(otherHistory, whyRefused(v.reported))
}

func (v *votingState) whyNotVoting(etcdFlags bool) string {
	switch {
	case v.reported.Superseded:
		return fmt.Sprintf(supersededReason, v.reported.SupersededBy)
	case v.reported.OutsideIn != 0:
		return fmt.Sprintf(outsideReason, v.reported.OutsideIn)
	case v.noData && !etcdFlags:
		return emptyReason + autocreateHint
	case v.reported.Empty:
		return emptyReason
	}
	return ""
}

func whyRefused(x replica.Exclusions) string {
	if x.Strangers == "" || x.Superseded {
		return ""
	}
	return "it refuses servers that have data of another history, because one side was " +
		"recovered, restored or imported without the other: " + x.Strangers + ". Stop and empty " +
		"the servers whose data you do not want, and give them the configuration of the others; " +
		"see docs/recovery.md"
}
