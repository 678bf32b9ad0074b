package eligibility

import (
	"testing"

	"zebu/proto"
	"zebu/quorum"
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
		v.EnterEpoch()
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

func TestWhatAServerReportsAboutItsWriters(t *testing.T) {
	committed := parttest.Config(t, 1, 1, 2, 3)
	for name, tt := range map[string]struct {
		saved    string
		proposed *quorum.Config
		want     string
	}{
		"known":                     {"1 2 3", nil, "1 2 3"},
		"a change may be committed": {"1 2 3", parttest.Config(t, 2, 1, 4), "1 2 3 4"},
		"unknown":                   {"", parttest.Config(t, 2, 1, 4), ""},
		"no commit":                 {"no commit in epoch 2", nil, "no commit in epoch 2"},
		"later transactions":        {"no commit in epoch 1", nil, ""},
	} {
		v := New(Options{ID: 1, Saved: Voting{LastVoters: tt.saved}})
		f := Facts{Applied: proto.MakeZxid(2, 1), Committed: committed, Proposed: tt.proposed}
		parttest.Equal(t, name, v.senderHistory(f).Voters, tt.want)
	}
}

func TestMemberThatHasSeenACommitDoesNotTakeOverEmpty(t *testing.T) {
	for record, want := range map[string]string{noCommitIn(2): takesOver, "1 2 3": "1 2 3"} {
		v := New(Options{ID: 3, Saved: Voting{LastVoters: record}})
		v.RecordTakeOver()
		parttest.Equal(t, record, v.Saved().LastVoters, want)
	}
}
