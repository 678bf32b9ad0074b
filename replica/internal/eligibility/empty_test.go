package eligibility

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/quorum"
	"zebu/replica/internal/parttest"
)

func intactReport(id proto.ServerID, c *quorum.Config) proto.Notification {
	n := proto.Notification{Leader: id, Zxid: basisZxid, PeerEpoch: basisZxid.Epoch()}
	n.History = proto.SenderHistory{Exists: true, Voters: FormatIDs(c.Voters().IDs()...)}
	n.Recovery.Standing = "intact"
	return n
}

// votesAfter reports whether the last voter, which is empty, votes after it has heard the senders.
// They all name it as a writer, unless change says otherwise for the first of them.
func votesAfter(c *quorum.Config, senders []proto.ServerID, change func(*proto.Notification)) bool {
	v, f := New(Options{ID: proto.ServerID(len(c.Members))}), Facts{Looking: true, Committed: c}
	for i, id := range senders {
		n := intactReport(id, c)
		if i == 0 && change != nil {
			change(&n)
		}
		v.BeforeCount(id, &n, f, neverSilent)
		v.AfterCount(f)
	}
	return !v.Abstains()
}

func setOf(mask int) (ids quorum.Set) {
	for id := proto.ServerID(1); mask != 0; id, mask = id+1, mask>>1 {
		if mask&1 != 0 {
			ids.Add(id)
		}
	}
	return ids
}

// An election can succeed exactly if no quorum can have committed without the members that report.
func TestWipedMemberVotesOnlyIfNoCommitIsMissed(t *testing.T) {
	ids := []proto.ServerID{1, 2, 3, 4, 5, 6}
	weighted, grouped := parttest.Config(t, 1, ids[:5]...), parttest.Config(t, 1, ids...)
	weighted.Groups = []quorum.Group{{ID: 1, Servers: ids[:5]}}
	weighted.Weights = []quorum.Weight{{ID: 1, Value: 3}, {ID: 2}}
	grouped.Groups = []quorum.Group{{ID: 1, Servers: ids[:3]}, {ID: 2, Servers: ids[3:]}}
	configs := []*quorum.Config{weighted, grouped}
	for size := 2; size <= len(ids); size++ {
		configs = append(configs, parttest.Config(t, 1, ids[:size]...))
	}
	for _, c := range configs {
		rule, all := c.Verifier(), 1<<len(c.Members)
		for heard := 1; heard < all/2; heard++ {
			mayMiss := false
			for acks := range all {
				mayMiss = mayMiss || (acks&heard == 0 && rule.HasQuorum(setOf(acks)))
			}
			require.Equal(t, !mayMiss && !rule.HasQuorum(setOf(heard)),
				votesAfter(c, setOf(heard).IDs(), nil), "votes after %v in %v", setOf(heard), c)
		}
	}
}

func TestWhoIsAWitness(t *testing.T) {
	c, half := parttest.Config(t, 1, 1, 2, 3, 4, 5, 6), []proto.ServerID{1, 2, 3}
	grown := func(n *proto.Notification) { n.History.Voters = "1 2 3" }
	assert.True(t, votesAfter(c, half, grown), "grown from three")
	badKeys := func(n *proto.Notification) { n.Recovery.Standing = "badKeys" }
	assert.True(t, votesAfter(c, half, badKeys), "its log is whole, but not its keys")
	for name, change := range map[string]func(*proto.Notification){
		"serves":              func(n *proto.Notification) { n.History.Serving = true },
		"abstains":            func(n *proto.Notification) { n.Zxid = -1 },
		"follows with damage": func(n *proto.Notification) { n.State = proto.Following },
		"reconfigures":        func(n *proto.Notification) { n.Recovery.Reconfiguring = true },
		"has never served":    func(n *proto.Notification) { n.History.Voters = "" },
		"had other voters":    func(n *proto.Notification) { n.History.Voters = "1 5 6" },
		"runs 0.4.0":          func(n *proto.Notification) { n.Recovery.Standing = "" },
		"has writes after its vote": func(n *proto.Notification) {
			n.State, n.Recovery.Own.Zxid = proto.Leading, n.Zxid+1
		},
		"was designated without an epoch": func(n *proto.Notification) {
			n.State, n.PeerEpoch, n.Recovery.Own.Zxid = proto.Leading, -1, n.Zxid
		},
	} {
		assert.False(t, votesAfter(c, half, change), "votes beside a member that "+name)
	}
}

func TestMemberWithCommitsIgnoresAnUnusedLeader(t *testing.T) {
	f := intactAt(basisZxid)
	f.Looking = true
	n := proto.Notification{State: proto.Leading, Leader: 1, Recovery: proto.SenderRecovery{Exists: true}}
	for record, follows := range map[string]bool{"1 2 3": false, noCommitIn(5): true} {
		v := New(Options{ID: 3, Saved: Voting{LastVoters: record}})
		assert.Equal(t, follows, v.AdmitVote(1, &n, f), record)
	}
}

func TestExcludedMemberStartsNoRoundForReports(t *testing.T) {
	v := New(Options{ID: 2, Damaged: true, Saved: Voting{OutsideIn: 1}})
	f := Facts{Looking: true, Committed: parttest.Config(t, 1, 1, 2)}
	n := intactReport(1, f.Committed)
	v.BeforeCount(1, &n, f, neverSilent)
	assert.False(t, v.AfterCount(f))
}

func TestWipedMemberOfAPairVotesForAnEarlierRelease(t *testing.T) {
	old := func(n *proto.Notification) { n.Recovery.Standing = "" }
	assert.True(t, votesAfter(parttest.Config(t, 1, 1, 2), []proto.ServerID{1}, old))
}
