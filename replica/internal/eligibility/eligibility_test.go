package eligibility

import (
	"testing"

	"zebu/proto"
	"zebu/replica/internal/parttest"
)

func neverSilent(proto.ServerID) bool { return false }

func TestEmptyMemberAbstainsIfItMayHaveWrittenTheHistory(t *testing.T) {
	for writers, abstains := range map[string]bool{"1 2 3": true, "1": false} {
		v := New(Options{ID: 3})
		f := Facts{Looking: true, Committed: parttest.Config(t, 1, 1, 2, 3)}
		n := proto.Notification{Leader: 1, Zxid: proto.MakeZxid(2, 5), PeerEpoch: 2}
		n.History = proto.SenderHistory{Exists: true, Voters: writers}
		limit, _ := v.BeforeCount(1, &n, f, neverSilent)
		parttest.Equal(t, writers, limit, Limit{Epoch: 2, Zxid: n.Zxid, Abstain: abstains})
		parttest.Equal(t, writers+": saved", v.Saved(), Voting{AwaitsHistory: true})
		v.BeforeElection()
		parttest.Equal(t, writers+": abstains without reports", v.Abstains(), true)
		v.EnterEpoch(3, n.Zxid)
		parttest.Equal(t, writers+": abstains with a leader's state", v.Abstains(), false)
	}
}

func TestForeignServerIsIgnoredUntilItIsForgotten(t *testing.T) {
	origin := proto.MakeZxid(9, 1)
	v := New(Options{ID: 3})
	f := Facts{Applied: origin, Origin: origin, Committed: parttest.Config(t, 5, 1, 2, 3)}
	foreign := proto.Notification{History: proto.SenderHistory{Exists: true}}
	parttest.Equal(t, "vote with another origin", v.AdmitVote(1, &foreign, f), false)
	parttest.Equal(t, "its next vote", v.AdmitVote(1, &proto.Notification{}, f), false)
	answers, _ := v.AddAnswers(nil)
	v.Describe(answers, f)
	parttest.Equal(t, "answers", len(answers), 1)
	parttest.Equal(t, "answer", answers[0].Notification.Config,
		parttest.Config(t, 0, 1, 2, 3).String())
	v.Tick(foreignTimeout)
	parttest.Equal(t, "a vote much later", v.AdmitVote(1, &proto.Notification{}, f), true)
}

func TestMajorityIsAbsent(t *testing.T) {
	v, config := New(Options{ID: 3}), parttest.Config(t, 1, 1, 2, 3)
	v.SetAbsent(1, true)
	v.BeforeCount(2, &proto.Notification{Zxid: -1}, Facts{Committed: config}, neverSilent)
	parttest.Equal(t, "one is down and one abstains", v.MajorityIsAbsent(config), true)
	v.PeerUp(1)
	parttest.Equal(t, "one is back", v.MajorityIsAbsent(config), false)
}

// Server 1 has logged the first transactions of the ensemble, and the others have begun epoch 2
// without them.
func TestMemberThatNeverHadTransactionsVotes(t *testing.T) {
	abstains := func(saved Voting) bool {
		f := Facts{Looking: true, Accepted: 2, Current: 2}
		f.Committed = parttest.Config(t, 1, 1, 2, 3)
		n := proto.Notification{Leader: 1, Zxid: proto.MakeZxid(1, 3), PeerEpoch: 1}
		n.History = proto.SenderHistory{Exists: true, Voters: "1 2 3"}
		limit, _ := New(Options{ID: 3, Saved: saved}).BeforeCount(1, &n, f, neverSilent)
		return limit.Abstain
	}
	v := New(Options{ID: 3})
	v.EnterEpoch(2, 0)
	parttest.Equal(t, "abstains after a restart", abstains(v.Saved()), false)
	v.Logging()
	parttest.Equal(t, "abstains after the loss of its logs", abstains(v.Saved()), true)
}
