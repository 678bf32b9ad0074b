package zab

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/proto"
)

func TestSyncWaitsForAQuorumButNotForOtherProposals(t *testing.T) {
	p := servingLeader(t, LeaderOptions{}, 2, 3)
	p.join(6)
	p.propose()
	p.Ready()
	p.leader.SyncConfirmed(2, 0)
	p.expect("for a follower that completes a quorum", ">2 SYNC")
	p.leader.SyncConfirmed(6, 0)
	p.expect("for an observer", ">2 PING 2:1, >3 PING 2:1")
	p.leader.SyncConfirmed(6, 0)
	assert.Equal(t, 2, p.LearnerCounts().PendingSyncs, "pending")
	p.answerPing(2)
	p.expect("after the first round", ">6 SYNC, >2 PING 2:1, >3 PING 2:1")
	p.answerPing(2)
	p.expect("after the second round", ">6 SYNC")
}

func TestOnlyALaterProposalConfirmsASync(t *testing.T) {
	p := servingLeader(t, LeaderOptions{}, 2, 3)
	p.join(6)
	p.propose()
	p.leader.SyncConfirmed(6, 0)
	p.propose()
	p.Ready()
	p.ack(p.last-1, 2, 3)
	p.expect("after the earlier one", ">2 COMMIT 2:1, >3 COMMIT 2:1, >6 INFORM 2:1")
	p.ack(p.last, 2, 3)
	p.expect("after the later one", ">6 SYNC, >2 COMMIT 2:2, >3 COMMIT 2:2, >6 INFORM 2:2")
	p.answerPing(2)
	p.expect("after the round", "")
}

func TestConfirmedSyncWaitsForItsLearnersWrite(t *testing.T) {
	p := servingLeader(t, LeaderOptions{}, 2, 3)
	p.join(6)
	p.propose()
	p.propose()
	p.leader.SyncConfirmed(6, p.last-1)
	p.Ready()
	p.answerPing(2)
	p.expect("after the round", "")
	p.ack(p.last-1, 2, 3)
	p.expect("after the commit", ">2 COMMIT 2:1, >3 COMMIT 2:1, >6 INFORM 2:1, >6 SYNC")
}

func TestOnlyVoterConfirmsASyncAtOnce(t *testing.T) {
	p := servingLeader(t, LeaderOptions{})
	p.join(6)
	p.leader.SyncConfirmed(6, 0)
	p.expect("at once", ">6 SYNC")
}

func TestUnconfirmedSyncEndsWithItsLink(t *testing.T) {
	p := servingLeader(t, LeaderOptions{}, 2, 3)
	p.join(6, 7)
	p.leader.SyncConfirmed(6, 0)
	p.leader.SyncConfirmed(7, 0)
	p.join(6)
	p.answerPing(2, 2)
	p.expect("after both rounds", ">2 PING 2:0, >3 PING 2:0, >7 SYNC")
}

// Server 2 completes a quorum only after the reconfiguration, while its sync still waits.
func TestNoPrecommitOvertakesAnUnconfirmedSync(t *testing.T) {
	p := earlyLeader(t, LeaderOptions{}, 2, 3, 4)
	p.proposeAndLog(1, 2, 3)
	p.leader.SyncConfirmed(2, 0)
	p.ack(p.last, 2, 3)
	p.proposeAndLog()
	for _, m := range p.Ready().Messages {
		if m.Packet.Type == proto.PacketPrecommit {
			assert.EqualValues(t, 3, m.To, "receiver of a precommit")
		}
	}
	assert.Equal(t, p.last, p.leader.Precommitted())
}

// The SYNC does not wait for the commit of another learner's earlier proposal.
func TestNoPrecommitPassesTheCommitThatASyncWaitsFor(t *testing.T) {
	p := earlyLeader(t, LeaderOptions{}, 2, 3, 4)
	p.proposeAndLog(1, 2, 3)
	reconfiguration := p.last
	p.proposeAndLog()
	p.leader.SyncConfirmed(2, 0)
	p.ack(reconfiguration, 2, 3)
	for _, m := range p.Ready().Messages {
		if m.Packet.Type == proto.PacketPrecommit {
			assert.EqualValues(t, 3, m.To, "receiver of a precommit")
		}
	}
	assert.Equal(t, p.last, p.leader.Precommitted())
}
