package eligibility

import (
	"testing"

	"github.com/stretchr/testify/assert"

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
		limit, _ := v.HandleNotification(1, &n, f, neverSilent)
		assert.Equal(t, VoteLimit{Epoch: 2, Zxid: n.Zxid, Abstain: abstains}, limit, writers)
		assert.Equal(t, VotingRecord{AwaitsHistory: true}, v.Saved(), writers+": saved")
		v.DiscardReports()
		assert.True(t, v.Abstains(), writers+": abstains without reports")
		v.EnterEpoch()
		assert.False(t, v.Abstains(), writers+": abstains with a leader's state")
	}
}

func TestForeignServerIsIgnoredUntilItIsForgotten(t *testing.T) {
	origin := proto.MakeZxid(9, 1)
	v := New(Options{ID: 3})
	f := Facts{LastLogged: origin, Origin: origin, Committed: parttest.Config(t, 5, 1, 2, 3)}
	foreign := proto.Notification{History: proto.SenderHistory{Exists: true}}
	assert.False(t, v.AdmitVote(1, &foreign, f), "vote with another origin")
	assert.False(t, v.AdmitVote(1, &proto.Notification{}, f), "its next vote")
	answers, _ := v.AddForeignResponses(nil)
	v.AddHistory(answers, f)
	assert.Len(t, answers, 1, "answers")
	assert.Equal(t, parttest.Config(t, 0, 1, 2, 3).String(), answers[0].Notification.Config,
		"answer")
	v.Tick(foreignTimeout)
	assert.True(t, v.AdmitVote(1, &proto.Notification{}, f), "a vote much later")
}

func TestMajorityIsAbsent(t *testing.T) {
	v, config := New(Options{ID: 3}), parttest.Config(t, 1, 1, 2, 3)
	v.SetAbsent(1, true)
	v.HandleNotification(2, &proto.Notification{Zxid: -1}, Facts{Committed: config}, neverSilent)
	assert.True(t, v.MajorityIsAbsent(config), "one is down and one abstains")
	v.PeerUp(1)
	assert.False(t, v.MajorityIsAbsent(config), "one is back")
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
		v := New(Options{ID: 1, Saved: VotingRecord{LastVoters: tt.saved}})
		f := Facts{LastLogged: proto.MakeZxid(2, 1), Committed: committed, Proposed: tt.proposed}
		assert.Equal(t, tt.want, v.describeHistory(f).Voters, name)
	}
}

func TestMemberThatHasSeenACommitDoesNotTakeOverEmpty(t *testing.T) {
	for record, want := range map[string]string{noCommitIn(2): takeOverMarker, "1 2 3": "1 2 3"} {
		v := New(Options{ID: 3, Saved: VotingRecord{LastVoters: record}})
		v.RecordTakeOver()
		assert.Equal(t, want, v.Saved().LastVoters, record)
	}
}
