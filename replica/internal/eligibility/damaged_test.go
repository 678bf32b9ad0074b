package eligibility

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/election"
	"zebu/proto"
	"zebu/quorum"
	"zebu/replica/internal/parttest"
)

// Two empty members would otherwise elect a leader, and replace the only data that is left.
func TestEmptyMemberWaitsBesideDamagedData(t *testing.T) {
	config, err := quorum.ParseConfig("server.1=a:1:2\nserver.2=b:1:2\nserver.3=c:1:2")
	require.NoError(t, err)
	f := Facts{Looking: true, Committed: config}
	for left, waits := range map[proto.Zxid]bool{basisZxid: true, proto.MakeZxid(1, 0): false} {
		damaged := New(Options{ID: 1, Damaged: true, Remains: proto.Position{Zxid: left}})
		messages := []election.Message{{To: 2}}
		damaged.AddHistory(messages, f)

		v := New(Options{ID: 2})
		v.HandleNotification(1, &messages[0].Notification, f, nobodyIsSilent)
		v.HandleNotification(3, &proto.Notification{Leader: 3}, f, nobodyIsSilent)
		v.ResumeVotingIfAllowed(f)
		assert.Equal(t, waits, v.Abstains(), "abstains beside a history that ends at %v", left)
	}
}

func TestDamagedMemberReportsThatItHasDiverged(t *testing.T) {
	v := New(Options{ID: 1, Damaged: true, Remains: whole, Saved: VotingRecord{OutsideIn: 5}})
	assert.Equal(t, proto.Position{Origin: -5, Zxid: basisZxid}, v.Recovery(Facts{}).Own)
}

// With db.autocreate=false, an empty member counts as damaged. It has heard of a history, too.
func TestDamagedMemberNeverVotes(t *testing.T) {
	for _, ids := range [][]proto.ServerID{{1, 2}, {1, 2, 3, 4}} {
		half := ids[:len(ids)/2]
		for _, holders := range []string{"", quorum.FormatIDs(half...)} {
			f := Facts{Looking: true, Committed: parttest.Config(t, 1, ids...)}
			v := New(Options{ID: ids[len(ids)-1], Damaged: true})
			for _, id := range half {
				n := intactReport(id, f.Committed)
				n.Recovery.Holders = holders
				v.HandleNotification(id, &n, f, neverSilent)
				assert.False(t, v.ResumeVotingIfAllowed(f), "starts a round beside %v", half)
			}
			assert.True(t, v.Abstains(), "abstains beside %v", half)
			assert.True(t, v.AbstainsUntilSynced(), "announces that")
			assert.False(t, v.CountsForEpoch(false, f), "counts for the epoch")
		}
	}
}

func TestVoteOfADamagedMemberOfTheLastReleaseIsIgnored(t *testing.T) {
	f := intactAt(basisZxid)
	f.Looking = true
	n := proto.Notification{Leader: 1, Zxid: basisZxid}
	for standing, counts := range map[string]bool{"new": true, "damaged": false} {
		n.Recovery = proto.SenderRecovery{Exists: true, Standing: standing}
		assert.Equal(t, counts, New(Options{ID: 1}).AdmitVote(2, &n, f), standing)
	}
}
