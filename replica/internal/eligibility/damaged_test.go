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
		damaged.Describe(messages, f)

		v := New(Options{ID: 2})
		v.BeforeCount(1, &messages[0].Notification, f, nobodyIsSilent)
		v.BeforeCount(3, &proto.Notification{Leader: 3}, f, nobodyIsSilent)
		v.AfterCount(f)
		assert.Equal(t, waits, v.Abstains(), "abstains beside a history that ends at %v", left)
	}
}

func TestDamagedMemberReportsThatItHasDiverged(t *testing.T) {
	v := New(Options{ID: 1, Damaged: true, Remains: whole, Saved: Voting{OutsideIn: 5}})
	assert.Equal(t, proto.Position{Origin: -5, Zxid: basisZxid}, v.Recovery(Facts{}).Own)
}

func TestDamagedMemberVotesOnlyIfNothingIsLost(t *testing.T) {
	one, two := []string{"intact"}, []string{"intact", "intact"}
	for name, c := range map[string]struct {
		size      int
		standings []string // of the servers that report
		remains   proto.Zxid
		facts     Facts
		votes     bool
	}{
		"one of two":            {size: 2, standings: one, remains: basisZxid, votes: true},
		"two of four":           {size: 4, standings: two, votes: true},
		"one of three":          {size: 3, standings: one},
		"one of four":           {size: 4, standings: one},
		"an intact quorum":      {size: 3, standings: two},
		"it has later writes":   {size: 2, standings: one, remains: basisZxid + 1},
		"it has a later epoch":  {size: 2, standings: one, facts: Facts{Current: 99}},
		"its keys do not fit":   {size: 2, standings: one, facts: Facts{Applied: basisZxid}},
		"it may have led alone": {size: 2, standings: one, facts: Facts{HasOracle: true}},
		"the other lacks keys":  {size: 2, standings: []string{"badKeys"}},
		"a loss was accepted":   {size: 2, standings: []string{"recovered"}},
	} {
		ids, f := []proto.ServerID{1, 2, 3, 4}[:c.size], c.facts
		f.Looking, f.Committed = true, parttest.Config(t, 1, ids...)
		v := New(Options{ID: ids[c.size-1], Damaged: true, Remains: proto.Position{Zxid: c.remains}})
		for i, standing := range c.standings {
			n := proto.Notification{Leader: ids[i], Zxid: basisZxid, PeerEpoch: basisZxid.Epoch()}
			n.History = proto.SenderHistory{Exists: true, Voters: FormatIDs(ids...)}
			n.Recovery.Standing = standing
			v.BeforeCount(ids[i], &n, f, neverSilent)
			v.AfterCount(f)
		}
		assert.Equal(t, c.votes, !v.Abstains(), name+": votes")
		assert.Equal(t, c.votes, v.CountsForEpoch(false, f), name+": counts for the epoch")
		assert.True(t, v.NeedsState(), name+": needs a snapshot")
		v.BeforeElection()
		assert.True(t, v.Abstains(), name+": abstains in the next election")
	}
}
