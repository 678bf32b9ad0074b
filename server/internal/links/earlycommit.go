package links

import (
	"time"

	"go.uber.org/zap"

	"zebu/proto"
	"zebu/transport"
)

// earlyCommitRoundTrip is the round trip above which zebu.earlyCommit=auto uses early commit. On a
// shorter link it saves little, and only makes reads at the leader stale more often.
const earlyCommitRoundTrip = 300 * time.Microsecond

// chooseCommitMode decides once for a learner's link whether a leader uses early commit. By the
// time of ACKEPOCH, the kernel has timed the TCP handshake and LEADERINFO.
func (s *Set) chooseCommitMode(id proto.ServerID, link *transport.Link) {
	if s.role != proto.Leading || s.env.Config.Quorum.EarlyCommit == "true" {
		return
	}
	roundTrip := link.MinRoundTrip()
	s.env.Log.Debug("round trip to a learner", zap.Int64("server", int64(id)),
		zap.Duration("minimum", roundTrip))
	if roundTrip <= earlyCommitRoundTrip {
		s.member.DisableEarlyCommit(id)
	}
}
