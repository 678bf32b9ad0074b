package replica_test

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/quorum/recovery"
	"zebu/replica"
	"zebu/storage"
	"zebu/zab"
)

// staticLines gives each server static lines, and an id of its own for the ensemble.
func staticLines(o *nodeOptions) {
	o.Reconfig, o.replica.Znode.Reconfig = false, false
	o.replica.NewEnsembleID = fmt.Sprint("from", o.ID)
}

// changeLeaderInfo makes the leader send a learner this id and no lineage, and hide some
// extensions.
func (e *cluster) changeLeaderInfo(learner proto.ServerID, hidden proto.Extensions, id string) {
	e.filter = func(_, to proto.ServerID, p *proto.QuorumPacket) bool {
		if p.Type == proto.PacketLeaderInfo && to == learner {
			ext := proto.PacketExtensions(p) &^ hidden
			p.Data = ext.AppendEnsemble(ext.Append(p.Data[:4:4]), 0, id, "")
		}
		return true
	}
}

// withLineage makes the servers restart with the rule of these voters, such as "1,2".
func withLineage(voters string) func(*nodeOptions) {
	return func(o *nodeOptions) {
		restarted(o)
		o.disk.VotingRecord.Lineage = `[{"voters":[` + voters + `]}]`
	}
}

func TestFirstStartWaitsForEveryVoter(t *testing.T) {
	e := stoppedCluster(t, "vvv", staticLines)
	follower, leader := e.add(1), e.add(2)
	e.await(tickTime, func() bool { return leader.accepts })
	e.pass(tickTime / 4)
	assert.Empty(t, leader.MissingConsent(), "while the others may still connect")
	e.pass(30 * tickTime)
	assert.False(t, leader.Serving())
	assert.Regexp(t, "has no data.*: 3$", leader.MissingConsent())
	assert.Equal(t, leader.MissingConsent(), leader.Report().MissingConsent)
	e.add(3)
	e.await(20*tickTime, func() bool { return follower.Serving() })
	e.pass(tickTime)
	for _, n := range e.nodes {
		assert.Empty(t, n.MissingConsent())
		assert.Equal(t, `[{"voters":[1,2,3]}]`, n.VotingRecord().Lineage)
		assert.Contains(t, n.r.EnsembleID(), "from")
		assert.Equal(t, follower.r.EnsembleID(), n.Report().Ensemble)
	}
}

func TestDynamicMembersStoreOnlyTheCommittedRuleAndReportNone(t *testing.T) {
	for hasEtcdFlags, want := range map[bool]string{false: `[{"voters":[1,2,3],"version":8589934592}]`, true: ""} {
		e := servingCluster(t, "vvv", withLineage("1,2"), func(o *nodeOptions) { o.replica.AllEtcd = hasEtcdFlags })
		for _, n := range e.nodes {
			assert.Equal(t, want, n.VotingRecord().Lineage)
			assert.Empty(t, n.Recovery().Lineage)
		}
	}
}

func TestStoredRuleBindsUntilTheHistoryReachesALaterConfiguration(t *testing.T) {
	const first, second = 1 << 32, 2 << 32
	for name, c := range map[string]struct {
		isDynamic     bool
		stored, files proto.Zxid // the versions
		serves        bool
	}{
		"the first dynamic start":  {true, 0, 0, false},
		"a later configuration":    {true, 0, first, true},
		"static lines":             {false, 0, first, false},
		"a regenerated zoo.cfg":    {true, first, 0, false},
		"an edited dynamic file":   {true, first, first, false},
		"an older dynamic file":    {true, second, first, false},
		"a missed reconfiguration": {true, first, second, false},
	} {
		e := stoppedCluster(t, "vvv", restarted, func(o *nodeOptions) {
			o.Reconfig = c.isDynamic
			o.disk.VotingRecord.Lineage = fmt.Sprintf(`[{"voters":[1,4,5],"version":%d}]`, int64(c.stored))
		})
		e.config.Version = c.files
		n := e.add(1)
		assert.Equal(t, c.serves, n.Report().Earlier == nil, name)
		e.add(2)
		e.pass(2 * tickTime)
		assert.Equal(t, c.serves, n.Serving(), name)
	}
}

// With an oracle, the ensemble continues when that lets the intact server lead.
func TestWipedServerVotesForItsOnlyPeerUnlessItHasAnOracle(t *testing.T) {
	for _, hasOracle := range []bool{false, true} {
		e := servingCluster(t, "vv", staticLines, func(o *nodeOptions) { o.Oracle = hasOracle })
		intact := e.nodes[2]
		intact.put()
		e.nodes[1].frozen = true
		intact.breakLink(1)
		e.await(20*tickTime, intact.hasEnded)
		wiped := e.add(1)
		e.pass(5 * tickTime)
		require.Equal(t, !hasOracle, wiped.Serving())
		e.await(20*tickTime, func() bool {
			for _, n := range []*node{intact, wiped} {
				if n.AsksOracle() {
					n.do(func() { n.SetOracleAnswer(n == intact) })
				}
			}
			return wiped.Serving()
		})
		e.wantLeader(2, 1, 2)
	}
}

// An epoch that fails may still have a history, which needs the consent of both rules.
func TestMembersKeepAllRulesUntilTheEpochIsEstablished(t *testing.T) {
	const both = `[{"voters":[2,3]},{"voters":[1,2,3]}]`
	e := stoppedCluster(t, "vvv", staticLines, withLineage("2,3"))
	e.changeLeaderInfo(1, 0, "") // server 1 must rely on its own rules
	change := e.filter
	var acks []func()
	e.filter = func(from, to proto.ServerID, p *proto.QuorumPacket) bool {
		if n, ack := e.nodes[to], *p; ack.Type == proto.PacketAck {
			acks = append(acks, func() { n.do(func() { n.Recv(from, ack) }) })
			return false
		}
		return change(from, to, p)
	}
	nodes := []*node{e.add(1), e.add(2), e.add(3)}
	e.pass(tickTime)
	leader := nodes[2]
	leader.diskHangs = true
	for _, ack := range acks {
		ack()
	}
	for _, n := range nodes {
		assert.Equal(t, both, n.VotingRecord().Lineage, "server %d", n.id)
	}
	assert.Len(t, leader.Report().Earlier, 2)
	leader.repairDisk()
	for _, n := range nodes {
		assert.Equal(t, `[{"voters":[1,2,3]}]`, n.VotingRecord().Lineage, "server %d", n.id)
	}
}

// leaderWithoutConsent returns server 2, which server 1 has elected. It needs server 3 too.
func leaderWithoutConsent(t *testing.T, adjust func(*nodeOptions)) *node {
	e := stoppedCluster(t, "vvvo", staticLines, adjust)
	e.add(1)
	n := e.add(2)
	e.await(5*tickTime, func() bool { return n.MissingConsent() != "" })
	require.True(t, n.accepts, "leads")
	require.Empty(t, n.ends)
	return n
}

func TestLeaderWithoutConsentResignsOnlyForABetterCandidate(t *testing.T) {
	type vote = proto.Notification
	for name, c := range map[string]struct {
		rule    string
		from    proto.ServerID
		vote    vote
		resigns bool
	}{
		"a later epoch":         {"2,3", 3, vote{Leader: 3, Round: 1, PeerEpoch: 2}, true},
		"the same history":      {"2,3", 3, vote{Leader: 3, Round: 1, PeerEpoch: 1}, false},
		"a voter of the rule":   {"1,3", 3, vote{Leader: 3, Round: 9, PeerEpoch: 1}, true},
		"one that is behind":    {"1,3", 3, vote{Leader: 3, Round: 9}, false},
		"an earlier round":      {"2,3", 3, vote{Leader: 3, PeerEpoch: 2}, false},
		"a vote for another":    {"2,3", 3, vote{Leader: 1, Round: 1, PeerEpoch: 2}, false},
		"a server that leads":   {"2,3", 3, vote{State: proto.Leading, Leader: 3, Round: 1, PeerEpoch: 2}, false},
		"a server without vote": {"2,3", 4, vote{Leader: 4, Round: 1, PeerEpoch: 2}, false},
	} {
		t.Run(name, func(t *testing.T) {
			n := leaderWithoutConsent(t, withLineage(c.rule))
			n.do(func() { _ = n.HandleNotification(c.from, &c.vote) })
			require.Equal(t, c.resigns, n.hasEnded())
			if c.resigns {
				assert.ErrorIs(t, n.ends[0], zab.ErrAhead)
				n.cluster.await(5*tickTime, func() bool { return n.accepts })
				n.cluster.pass(tickTime)
				assert.Equal(t, recovery.OthersAreAhead, n.MissingConsent(), "if it is elected again")
				n.cluster.await(30*tickTime, func() bool { return len(n.ends) > 1 })
				assert.NotEqual(t, recovery.OthersAreAhead, n.MissingConsent(), "if that server is gone")
			}
		})
	}
}

func TestEmptyLeaderWithoutConsentResignsWhenItHearsOfAHistory(t *testing.T) {
	n := leaderWithoutConsent(t, func(*nodeOptions) {})
	abstention := proto.Notification{Leader: 3, Zxid: -1}
	abstention.Recovery = proto.SenderRecovery{Exists: true, Own: proto.Position{Zxid: proto.MakeZxid(1, 5)}}
	n.do(func() { _ = n.HandleNotification(3, &abstention) })
	assert.True(t, n.hasEnded())
}

// Members that still have the old lines could not follow the added voter.
func TestAddedVoterLetsOthersWinForOneTick(t *testing.T) {
	last := proto.MakeZxid(1, 2)
	for rule, want := range map[string]proto.Millis{"1,2": tickTime, "1,2,3": 0, "7,8": 0} {
		e := stoppedCluster(t, "vvv", staticLines, withLineage(rule), func(o *nodeOptions) {
			o.load = func(r *replica.Replica) { loadEmptyTree(t, r, last) }
		})
		n := e.add(3)
		e.wantAfter("votes with its zxid, after "+rule, want, want, func() bool { return n.Vote().Zxid == last })
		round := n.notifications[len(n.notifications)-1].Notification.Round
		e.pass(tickTime)
		assert.Equal(t, round, n.notifications[len(n.notifications)-1].Notification.Round, "round")
	}
}

// lineageAtWrite records the lineage that a member has at its first write after LEADERINFO.
type lineageAtWrite struct {
	nodeIO
	seen *string
}

func (o lineageAtWrite) Write(writes []zab.Write) error {
	for _, w := range writes {
		if w.Kind != zab.AcceptEpoch && *o.seen == "" {
			*o.seen = fmt.Sprint(w.Kind == zab.EnterEpoch, " ", o.n.VotingRecord().Lineage)
		}
	}
	return o.nodeIO.Write(writes)
}

// A restart derives the epoch from the history, so the history must not be there first.
func TestLineagePrecedesTheLeadersHistory(t *testing.T) {
	e := servingCluster(t, "vvv", staticLines)
	e.nodes[3].put()
	var seen string
	n := e.add(1)
	n.io = lineageAtWrite{nodeIO{n}, &seen}
	e.await(20*tickTime, n.Serving)
	assert.Equal(t, `false [{"voters":[1,2,3]}]`, seen)
}

func TestIDWaitsForAllVotersButNoObserver(t *testing.T) {
	e := stoppedCluster(t, "vvvo", staticLines, restarted)
	n := e.add(1)
	e.add(2)
	e.await(20*tickTime, n.Serving)
	assert.Empty(t, n.r.EnsembleID(), "without a voter")
	late := e.add(3)
	late.diskHangs = true
	e.pass(tickTime / 4)
	assert.Empty(t, n.r.EnsembleID(), "before that voter is in sync")
	late.repairDisk()
	e.pass(tickTime)
	assert.NotEmpty(t, n.r.EnsembleID())
}

func TestMemberWithDataIgnoresAnotherEnsemble(t *testing.T) {
	e := servingCluster(t, "vvv", staticLines)
	n := e.nodes[1]
	vote := proto.Notification{State: proto.Looking, Leader: 7, Zxid: proto.MakeZxid(9, 1)}
	vote.History = proto.SenderHistory{Exists: true}
	vote.Recovery = proto.SenderRecovery{Exists: true, HasContent: true, Ensemble: "other"}
	n.do(func() { _ = n.HandleNotification(7, &vote) })
	assert.Empty(t, n.Exclusions().Foreign, "without data")
	n.put()
	n.do(func() { _ = n.HandleNotification(7, &vote) })
	assert.Equal(t, "7", n.Exclusions().Foreign)
}

func TestMemberFollowsAnotherEnsembleOnlyWithoutData(t *testing.T) {
	for _, hasData := range []bool{false, true} {
		e := servingCluster(t, "vvv", staticLines)
		n, leader := e.nodes[1], e.nodes[3]
		if hasData {
			n.put()
		}
		e.changeLeaderInfo(1, 0, "other")
		snapshots := leader.count(proto.PacketSnap, 1)
		n.breakLink(3)
		e.pass(3 * tickTime)
		require.Equal(t, !hasData, n.Serving(), "serves, with data: %t", hasData)
		assert.Equal(t, !hasData, leader.count(proto.PacketSnap, 1) > snapshots, "gets a snapshot")
		if hasData {
			n.wantDrop(3, "another ensemble")
			assert.LessOrEqual(t, len(n.drops), 4, "attempts to follow in three ticks")
		}
	}
}

// It may have acknowledged writes that the leader lacks, whatever id is left in its files.
func TestCorruptMemberOfAnotherEnsembleCountsForNoEpoch(t *testing.T) {
	var tree bytes.Buffer
	require.NoError(t, storage.EncodeSnapshot(&tree, servingCluster(t, "v", staticLines).nodes[1].r.Image()))
	e := servingCluster(t, "vvv", staticLines, func(o *nodeOptions) { o.replica.NewEnsembleID = "other" })
	e.adjust = append(e.adjust, func(o *nodeOptions) {
		o.disk.Lost = true
		o.load = func(r *replica.Replica) {
			loader := r.Loader()
			require.NoError(t, errors.Join(storage.DecodeSnapshot(&tree, loader), loader.Finish(1<<32|1)))
		}
	})
	e.nodes[1].frozen = true
	e.nodes[3].breakLink(1)
	n := e.add(1)
	require.Equal(t, "from1", n.r.EnsembleID())
	e.await(5*tickTime, n.Serving)
	isAck := func(m zab.Message) bool { return m.Packet.Type == proto.PacketAckEpoch }
	assert.EqualValues(t, -1, n.sent[slices.IndexFunc(n.sent, isAck)].Packet.Zxid)
}

func TestLeaderThatWaitsForConsentIsNotAvoided(t *testing.T) {
	e := stoppedCluster(t, "vvv", staticLines, func(o *nodeOptions) { o.FastFailover = true })
	n := e.add(1)
	e.add(3)
	e.pass(tickTime)
	limit := n.ConnectLimit(3)
	n.do(func() { n.Unreachable(3, assert.AnError) })
	e.pass(tickTime / 4)
	assert.Equal(t, limit, n.ConnectLimit(3), "it doubles for a leader that is avoided")
}
