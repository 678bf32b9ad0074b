package replica_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/zab"
)

// staticLines gives each server static lines, and an id of its own for the ensemble.
func staticLines(o *nodeOptions) {
	o.Reconfig, o.replica.Znode.Reconfig = false, false
	o.replica.NewEnsembleID = fmt.Sprint("from", o.ID)
}

func TestFirstStartWaitsForEveryVoter(t *testing.T) {
	e := stoppedCluster(t, "vvv", staticLines)
	follower, leader := e.add(1), e.add(2)
	e.pass(30 * tickTime)
	assert.False(t, leader.Serving())
	assert.Regexp(t, "has no data.*: 3$", leader.MissingConsent())
	e.add(3)
	e.await(20*tickTime, func() bool { return follower.Serving() })
	e.pass(tickTime)
	for _, n := range e.nodes {
		assert.Empty(t, n.MissingConsent())
		assert.Equal(t, `[{"voters":[1,2,3]}]`, n.VotingRecord().Lineage)
		assert.Contains(t, n.r.EnsembleID(), "from")
		assert.Equal(t, follower.r.EnsembleID(), n.r.EnsembleID())
	}
}

func TestDynamicMembersKeepNoLineage(t *testing.T) {
	e := servingCluster(t, "vvv", restarted, func(o *nodeOptions) {
		o.disk.VotingRecord.Lineage = `[{"voters":[1,2]}]`
	})
	for _, n := range e.nodes {
		assert.Empty(t, n.VotingRecord().Lineage)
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
		e.filter = func(_, to proto.ServerID, p *proto.QuorumPacket) bool {
			if p.Type == proto.PacketLeaderInfo && to == 1 {
				ext := proto.PacketExtensions(p)
				p.Data = ext.AppendEnsemble(ext.Append(p.Data[:4:4]), 0, "other", "")
			}
			return true
		}
		snapshots := leader.count(proto.PacketSnap, 1)
		n.breakLink(3)
		e.pass(3 * tickTime)
		require.Equal(t, !hasData, n.Serving(), "serves, with data: %t", hasData)
		assert.Equal(t, !hasData, leader.count(proto.PacketSnap, 1) > snapshots, "gets a snapshot")
	}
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
