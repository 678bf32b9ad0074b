package links

import (
	"fmt"
	"time"

	"go.uber.org/zap"

	"zebu/proto"
	"zebu/quorum"
	"zebu/transport"
)

// earlyCommitRoundTrip is the round trip above which zebu.earlyCommit=auto uses early commit. On a
// shorter link it saves little, and only makes reads at the leader stale more often.
const earlyCommitRoundTrip = 300 * time.Microsecond

// chooseCommitMode decides once for a learner's link whether a leader may use early commit, and
// logs the outcome for a follower. By the time of ACKEPOCH, the kernel has timed the TCP handshake
// and LEADERINFO.
func (s *Set) chooseCommitMode(id proto.ServerID, link *transport.Link) {
	if s.role != proto.Leading {
		return
	}
	learner := s.stats.links[id]
	learner.roundTrip = link.MinRoundTrip()
	if s.isTooNear(learner.roundTrip) {
		s.member.DisableEarlyCommit(id)
	}
	s.logCommitMode(id)
}

func (s *Set) isTooNear(roundTrip time.Duration) bool {
	return s.env.Config.Quorum.EarlyCommit != "true" && roundTrip <= earlyCommitRoundTrip
}

// commitConditions are what can turn early commit off or on while a link lasts.
type commitConditions struct {
	config  *quorum.Config
	blocker proto.ServerID
}

// LogEarlyCommitChanges logs the followers whose early commit has changed, because of another
// server or a reconfiguration.
func (s *Set) LogEarlyCommitChanges() {
	now := commitConditions{s.member.Config(), s.member.EarlyCommitBlocker()}
	if now != s.commitConditions {
		s.commitConditions = now
		for id, learner := range s.stats.links {
			if learner.commitReason != "" {
				s.logCommitMode(id)
			}
		}
	}
}

// logCommitMode logs whether a follower commits early and why, unless that is unchanged.
func (s *Set) logCommitMode(id proto.ServerID) {
	learner, pair := s.stats.links[id], quorum.NewSet(s.self.ID, id)
	setting, roundTrip := s.env.Config.Quorum.EarlyCommit, learner.roundTrip
	isTooNear, blocker := s.isTooNear(roundTrip), s.member.EarlyCommitBlocker()
	mode, reason := "off", ""
	switch {
	case learner.observer:
		return
	case setting == "false":
		reason = "zebu.earlyCommit is false"
	case !s.member.Config().Verifier().HasQuorum(pair):
		reason = "the follower and the leader alone are not a quorum"
	case learner.extensions&proto.ExtEarlyCommit == 0:
		reason = "the follower has observerMasterPort or zebu.earlyCommit=false, or runs " +
			"ZooKeeper"
	case isTooNear && roundTrip == 0:
		reason = "the round trip is unknown; if the members are far apart, set zebu.earlyCommit=true"
	case isTooNear:
		reason = "the round trip is at most 0.3 ms; if a proxy hides a longer one, set " +
			"zebu.earlyCommit=true"
	case blocker != proto.NoServer:
		reason = fmt.Sprintf("server %d does not vote or cannot commit early, and would be left "+
			"behind", blocker)
	case setting == "true":
		mode, reason = "on", "zebu.earlyCommit is true"
	default:
		mode, reason = "on", "the round trip exceeds 0.3 ms"
	}
	if reason == learner.commitReason {
		return
	}
	learner.commitReason = reason
	s.env.Log.Info("early commit is "+mode, zap.Int64("server", int64(id)),
		zap.String("reason", reason), zap.Stringer("roundTrip", roundTrip))
}
