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
	n.History = proto.SenderHistory{Exists: true, Voters: quorum.FormatIDs(c.Voters().IDs()...)}
	n.Recovery.Standing = "intact"
	return n
}

// votesAfter reports whether the last voter, which is empty, votes after it has heard the senders.
// They all name it as a writer, and have served under a leader whose members were the holders.
// change applies to the first of them.
func votesAfter(
	c *quorum.Config, senders []proto.ServerID, holders string, change func(*proto.Notification),
) bool {
	v, f := New(Options{ID: proto.ServerID(len(c.Members))}), Facts{Looking: true, Committed: c}
	for i, id := range senders {
		n := intactReport(id, c)
		n.Recovery.Holders = holders
		if i == 0 && change != nil {
			change(&n)
		}
		v.HandleNotification(id, &n, f, neverSilent)
		v.ResumeVotingIfAllowed(f)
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

// A former voter votes only in a pair. A server that was new to the last leader votes exactly if
// all that leader's members report, and no quorum can have committed without the reporting ones.
func TestOnlyANewServerVotesForAnIntactHalf(t *testing.T) {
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
			senders, isNeeded := setOf(heard).IDs(), !mayMiss && !rule.HasQuorum(setOf(heard))
			require.Equal(t, len(c.Members) == 2, votesAfter(c, senders, "", nil),
				"a former voter votes after %v in %v", senders, c)
			for holders := 1; holders < all && len(c.Members) > 2; holders++ {
				require.Equal(t, isNeeded && holders&^heard == 0,
					votesAfter(c, senders, quorum.FormatIDs(setOf(holders).IDs()...), nil),
					"votes after %v with the holders %v in %v", senders, setOf(holders), c)
			}
		}
	}
}

func TestWhoIsAWitness(t *testing.T) {
	c, half := parttest.Config(t, 1, 1, 2, 3, 4, 5, 6), []proto.ServerID{1, 2, 3}
	grown := func(n *proto.Notification) { n.History.Voters = "1 2 3" }
	assert.True(t, votesAfter(c, half, "1 2 3", grown), "grown from three")
	badKeys := func(n *proto.Notification) { n.Recovery.Standing = "badKeys" }
	assert.True(t, votesAfter(c, half, "1 2 3", badKeys), "its log is whole, but not its keys")
	for name, change := range map[string]func(*proto.Notification){
		"serves":              func(n *proto.Notification) { n.History.Serving = true },
		"abstains":            func(n *proto.Notification) { n.Zxid = -1 },
		"follows with damage": func(n *proto.Notification) { n.State = proto.Following },
		"reconfigures":        func(n *proto.Notification) { n.Recovery.Reconfiguring = true },
		"has never served":    func(n *proto.Notification) { n.History.Voters = "" },
		"had other voters":    func(n *proto.Notification) { n.History.Voters = "1 5 6" },
		"runs 0.5.0":          func(n *proto.Notification) { n.Recovery.Holders = "" },
		"has synced it":       func(n *proto.Notification) { n.Recovery.Holders = "1 2 3 6" },
		"has synced another":  func(n *proto.Notification) { n.Recovery.Holders = "1 2 3 5" },
		"runs 0.4.0":          func(n *proto.Notification) { n.Recovery.Standing = "" },
		"has writes after its vote": func(n *proto.Notification) {
			n.State, n.Recovery.Own.Zxid = proto.Leading, n.Zxid+1
		},
		"was designated without an epoch": func(n *proto.Notification) {
			n.State, n.PeerEpoch, n.Recovery.Own.Zxid = proto.Leading, -1, n.Zxid
		},
	} {
		assert.False(t, votesAfter(c, half, "1 2 3", change), "votes beside a member that "+name)
	}
}

func TestMemberWithCommitsIgnoresAnUnusedLeader(t *testing.T) {
	f := intactAt(basisZxid)
	f.Looking, f.HasContent = true, true
	n := proto.Notification{State: proto.Leading, Leader: 1, Recovery: proto.SenderRecovery{Exists: true}}
	for record, follows := range map[string]bool{"1 2 3": false, noCommitIn(5): true} {
		v := New(Options{ID: 3, Saved: VotingRecord{LastVoters: record}})
		assert.Equal(t, follows, v.AdmitVote(1, &n, f), record)
	}
	f.HasContent = false
	tried := New(Options{ID: 3, Saved: VotingRecord{LastVoters: "3"}})
	assert.True(t, tried.AdmitVote(1, &n, f), "a standalone server that had only sessions")
}

func TestExcludedMemberStartsNoRoundForReports(t *testing.T) {
	v := New(Options{ID: 2, Damaged: true, Saved: VotingRecord{OutsideIn: 1}})
	f := Facts{Looking: true, Committed: parttest.Config(t, 1, 1, 2)}
	n := intactReport(1, f.Committed)
	v.HandleNotification(1, &n, f, neverSilent)
	assert.False(t, v.ResumeVotingIfAllowed(f))
}

func TestWipedMemberOfAPairVotesForAnEarlierRelease(t *testing.T) {
	old := func(n *proto.Notification) { n.Recovery.Standing = "" }
	assert.True(t, votesAfter(parttest.Config(t, 1, 1, 2), []proto.ServerID{1}, "", old))
}
