package server

import (
	"fmt"

	"go.uber.org/zap"

	"zebu/internal/voting"
	"zebu/replica"
)

// Keys in [problems].
const (
	notVoting    = "not voting"
	otherHistory = "other history"
)

// Why a member does not vote.
const (
	emptyReason = "it is empty, and does not vote until it has received a leader's state, because " +
		"it may have lost acknowledged writes. Start the servers that have data. If they are no " +
		"quorum, stop all servers and run 'zebu recover' on the one with the highest zxid; see " +
		"docs/recovery.md"
	noKeysReason = "its etcd keys are incomplete, and it does not vote until it has received a " +
		"leader's state. If no leader is elected, see docs/recovery.md"
	supersededReason = "it does not vote: it has data from before the recovery or import of " +
		"server %d. To join that server, stop this one and empty it; see docs/recovery.md"
)

// votingState is what the loop last knew about who may vote.
type votingState struct {
	saved    replica.Voting
	reported replica.Exclusions
	// lostReason is why the server has started without a vote, unless another problem says that.
	lostReason string
}

// load completes disk with the member's [replica.Voting].
func (v *votingState) load(s *Server, disk *replica.Disk) (err error) {
	disk.Voting, err = voting.Load(s.store, s.cfg.Quorum.ServerID, s.rep.Applied())
	if err != nil {
		return err
	}
	v.saved = disk.Voting
	if disk.Lost && len(s.problems.list()) == 0 {
		v.lostReason = noKeysReason
		if s.rep.Applied() == 0 {
			v.lostReason = emptyReason
		}
		v.report(s)
	}
	if v.saved.LastVoters == "" {
		return nil
	}
	return voting.Save(s.store, v.saved) // it may have been derived from files that will change
}

// update saves what the member must remember, and tells the operator who is excluded.
func (v *votingState) update(e *ensemble) {
	if now := e.m.Voting(); now != v.saved {
		v.saved = now
		save := func() error { return voting.Save(e.s.store, now) }
		e.l.log.enqueueFunc(save, func() error { return nil })
	}
	if v.lostReason != "" && !e.m.Lost() {
		v.lostReason = ""
		v.report(e.s)
	}
	if now := e.m.Exclusions(); now != v.reported {
		v.reported = now
		v.report(e.s)
	}
}

func (v *votingState) report(s *Server) {
	set := func(subject, text string) {
		changed := s.problems.set(subject, text)
		if changed && text != "" {
			s.log.Warn(subject, zap.String("problem", text))
		}
	}
	set(notVoting, v.whyNotVoting())
	set(otherHistory, whyRefused(v.reported))
}

func (v *votingState) whyNotVoting() string {
	switch {
	case v.reported.Superseded:
		return fmt.Sprintf(supersededReason, v.reported.SupersededBy)
	case v.reported.Empty:
		return emptyReason
	}
	return v.lostReason
}

func whyRefused(x replica.Exclusions) string {
	if x.Strangers == "" || x.Superseded {
		return ""
	}
	return "it refuses servers that have data of another history, because one side was recovered, " +
		"restored or imported without the other: " + x.Strangers + ". Stop and empty the servers " +
		"whose data you do not want; see docs/recovery.md"
}
