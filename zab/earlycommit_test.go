package zab

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/quorum"
)

// earlyLeader returns a leader whose followers all support early commit. It has committed nothing
// in its epoch.
func earlyLeader(t *testing.T, o LeaderOptions, followers ...proto.ServerID) *played {
	o.Extensions = proto.ExtEarlyCommit
	p := servingLeader(t, o, followers...)
	for _, id := range followers {
		p.rejoin(id, proto.ExtEarlyCommit)
	}
	return p
}

// earlyTrio returns such a leader of the followers 2 and 3, which has committed 2:1.
func earlyTrio(t *testing.T) *played {
	p := earlyLeader(t, LeaderOptions{SendWindow: 10 * txnSize}, 2, 3)
	p.commit(1, 2, 3)
	p.Ready()
	return p
}

func (p *played) rejoin(id proto.ServerID, e proto.Extensions) {
	p.connect(id, e)
	p.ack(newEpoch, id)
	p.Ready()
}

// proposeAndLog proposes a transaction, and makes it durable after the proposals have been sent.
func (p *played) proposeAndLog(voters ...proto.ServerID) {
	p.propose(voters...)
	p.Ready()
	p.leader.Synced(p.last)
}

func TestLeaderPrecommitsWhatItHasLogged(t *testing.T) {
	p := earlyTrio(t)
	p.propose()
	p.propose()
	p.propose()
	p.expect("before its fsync", ">2 PROPOSAL 2:2, >3 PROPOSAL 2:2, >2 PROPOSAL 2:3, "+
		">3 PROPOSAL 2:3, >2 PROPOSAL 2:4, >3 PROPOSAL 2:4")
	p.leader.Synced(newEpoch + 3)
	p.expect("after its fsync", ">2 PRECOMMIT 2:3, >3 PRECOMMIT 2:3")
	p.expect("later", "")
	assert.Equal(t, newEpoch+3, p.leader.Precommitted())
	p.ack(newEpoch+2, 2)
	p.expect("after an ACK", ">2 COMMIT 2:2, >3 COMMIT 2:2")
}

func TestSlowLeaderDiskDelaysNoCommit(t *testing.T) {
	p := earlyTrio(t)
	p.propose()
	p.Ready()
	p.ack(p.last, 2, 3)
	p.expect("after both ACKs", ">2 COMMIT 2:2, >3 COMMIT 2:2")
	p.leader.Synced(p.last)
	p.expect("after its own fsync", "")
}

func TestPrecommitsAreNegotiated(t *testing.T) {
	p := earlyTrio(t)
	p.rejoin(2, 0)
	p.rejoin(6, proto.ExtEarlyCommit)
	p.proposeAndLog()
	p.expect("with an older follower and an observer", ">3 PRECOMMIT 2:2")
	p.leader.DisableEarlyCommit(3)
	p.proposeAndLog()
	p.expect("on a link without early commit", "")

	p = servingLeader(t, LeaderOptions{}, 2, 3)
	p.rejoin(2, proto.ExtEarlyCommit)
	p.commit(1, 2)
	p.proposeAndLog()
	p.expect("from a leader without the extension", "")
}

func TestPrecommitsCanWaitForAllLearners(t *testing.T) {
	start := func(observers ...proto.ServerID) *played {
		config := testConfig(serverIDs{1, 2, 3}, observers, 1)
		p := earlyLeader(t, LeaderOptions{Committed: config, EarlyCommitNeedsAll: true}, 2, 3)
		p.commit(1, 2, 3)
		return p
	}
	check := func(p *played, what string, blocker proto.ServerID, want string) {
		t.Helper()
		p.proposeAndLog()
		p.expect(what, want)
		assert.Equal(t, blocker, p.leader.EarlyCommitBlocker(), what)
	}
	check(start(6), "with a configured observer", 6, "")

	p := start()
	p.leader.DisableEarlyCommit(3)
	check(p, "with a short link", proto.NoServer, ">2 PRECOMMIT 2:2")
	p.LinkUp(3)
	check(p, "before a learner's first packet", proto.NoServer, ">2 PRECOMMIT 2:3")
	p.hello(3, 0)
	check(p, "with an older follower", 3, "")
	p.hello(6, proto.ExtEarlyCommit)
	p.LinkDown(3)
	check(p, "with an observer that is not configured", 6, "")
	p.leader.PausePrecommits(false)
	check(p, "after a comparison of digests", 6, "")
	p.LinkDown(6)
	check(p, "when both have left", proto.NoServer, ">2 PRECOMMIT 2:7")
	p.hello(4, proto.ExtEarlyCommit)
	check(p, "with a follower that does not vote", 4, "")
}

func TestPrecommitNeedsAQuorumOfTwo(t *testing.T) {
	followers := serverIDs{2, 3, 4, 5}
	servers := testConfig(serverIDs{1, 2, 3, 4, 5}, nil, 1).String()
	weighted, err := quorum.ParseConfig("group.1=1:2:3:4:5\nweight.2=4\n" + servers)
	require.NoError(t, err)
	for config, want := range map[*quorum.Config]string{nil: "", weighted: ">2 PRECOMMIT 2:2"} {
		p := earlyLeader(t, LeaderOptions{Committed: config}, followers...)
		p.commit(1, followers...)
		p.proposeAndLog()
		p.expect("with five voters", want)
	}
}

func TestFirstCommitOfAnEpochIsOrdinary(t *testing.T) {
	p := earlyLeader(t, LeaderOptions{}, 2, 3)
	p.proposeAndLog()
	p.proposeAndLog()
	p.expect("before the first commit", "")
	p.ack(newEpoch+1, 2)
	p.expect("after it", ">2 COMMIT 2:1, >3 COMMIT 2:1, >2 PRECOMMIT 2:2, >3 PRECOMMIT 2:2")
}

func TestPrecommitsStopAtAReconfiguration(t *testing.T) {
	p := earlyTrio(t)
	p.propose()
	p.propose(1, 2, 3)
	p.proposeAndLog()
	p.expect("while it is pending", ">2 PRECOMMIT 2:2, >3 PRECOMMIT 2:2")
	p.ack(newEpoch+2, 2)
	p.Ready()
	p.ack(newEpoch+3, 2)
	p.expect("after its commit", ">2 COMMITANDACTIVATE 2:3 leader=1, "+
		">3 COMMITANDACTIVATE 2:3 leader=1, >2 PRECOMMIT 2:4, >3 PRECOMMIT 2:4")
}

func TestPrecommitsStopAtEachBarrier(t *testing.T) {
	p := earlyTrio(t)
	for _, isBarrier := range []bool{false, true, false, true, true, false} {
		p.last++
		require.NoError(t, p.leader.Propose(Proposal{Txn: txn(p.last), NoPrecommit: isBarrier}))
	}
	p.Ready()
	p.leader.Synced(p.last)
	p.expect("before the first", ">2 PRECOMMIT 2:2, >3 PRECOMMIT 2:2")
	p.ack(newEpoch+2, 2)
	p.expect("while it is next", ">2 COMMIT 2:2, >3 COMMIT 2:2")
	p.ack(newEpoch+3, 2)
	p.expect("after it", ">2 COMMIT 2:3, >3 COMMIT 2:3, >2 PRECOMMIT 2:4, >3 PRECOMMIT 2:4")
	for z := newEpoch + 4; z <= newEpoch+6; z++ {
		p.ack(z, 2)
	}
	p.Ready()
	assert.Equal(t, newEpoch+7, p.leader.Precommitted(), "after two at once")
}

func TestBarrierDoesNotRaiseTheLimit(t *testing.T) {
	p := earlyTrio(t)
	p.proposeAndLog()
	p.propose()
	p.propose(1, 2, 3)
	p.Ready()
	assert.Equal(t, newEpoch+2, p.leader.Precommitted(), "with 2:3 not logged")
}

func TestPrecommitsFollowTheNewConfiguration(t *testing.T) {
	p := earlyTrio(t)
	p.rejoin(4, proto.ExtEarlyCommit)
	p.proposeAndLog()
	p.expect("while server 4 is no voter", ">2 PRECOMMIT 2:2, >3 PRECOMMIT 2:2")
	p.proposeAndLog(1, 2, 3, 4)
	p.ack(p.last, 2, 3)
	p.Ready()
	p.proposeAndLog()
	p.expect("with four voters", "")
}

// Its acknowledgements would not count either.
func TestVoterThatJoinsAsObserverGetsNoPrecommit(t *testing.T) {
	config := testConfig(serverIDs{1, 2, 6}, nil, 1)
	p := earlyLeader(t, LeaderOptions{Committed: config}, 2)
	p.commit(1, 2)
	p.rejoin(6, proto.ExtEarlyCommit)
	p.proposeAndLog()
	p.expect("after its fsync", ">2 PRECOMMIT 2:2")
}

func TestFollowerGetsNoPrecommitBeforeItServes(t *testing.T) {
	p := earlyTrio(t)
	p.connect(2, proto.ExtEarlyCommit)
	p.proposeAndLog()
	p.expect("before UPTODATE", ">3 PRECOMMIT 2:2")
	p.ack(newEpoch, 2)
	p.expect("after it", ">2 UPTODATE, >2 PRECOMMIT 2:2")
}

func TestPrecommitsPause(t *testing.T) {
	p := earlyTrio(t)
	p.leader.PausePrecommits(true)
	p.proposeAndLog()
	p.expect("during the pause", "")
	p.leader.PausePrecommits(false)
	p.expect("after it", ">2 PRECOMMIT 2:2, >3 PRECOMMIT 2:2")
}

func TestLeaderPrecommitsNothingAfterItsRole(t *testing.T) {
	p := earlyTrio(t)
	p.proposeAndLog()
	p.leader.end(ErrResigned)
	p.Ready()
	assert.Zero(t, p.leader.Precommitted())
}

// Server 3 waits for a sync, so it gets a lower PRECOMMIT, and gets it later.
func TestPrecommittedIsTheGreatestOfAllFollowers(t *testing.T) {
	p := earlyTrio(t)
	p.propose()
	p.leader.Sync(3)
	p.proposeAndLog()
	p.expect("while the sync waits", ">2 PRECOMMIT 2:3, >3 PRECOMMIT 2:2")
	assert.Equal(t, newEpoch+3, p.leader.Precommitted())

	p.leader.SendAfterPrecommitted(3, packet(proto.PacketRevalidate, -1))
	p.ack(newEpoch+2, 2)
	p.expect("after the first commit", ">2 COMMIT 2:2, >3 COMMIT 2:2, >3 SYNC, >3 PRECOMMIT 2:3")
	p.ack(newEpoch+3, 2)
	p.expect("after the second", ">2 COMMIT 2:3, >3 COMMIT 2:3, >3 REVALIDATE")
}

func TestReplacedLeaderPrecommitsNothing(t *testing.T) {
	p := earlyTrio(t)
	p.propose(2)
	p.proposeAndLog()
	p.ack(newEpoch+2, 2)
	p.expect("after its removal",
		">2 COMMITANDACTIVATE 2:2 leader=2, >3 COMMITANDACTIVATE 2:2 leader=2")
}

// Server 2 has responded to its client, and its ACK is lost with the link.
func TestReconnectingFollowerKeepsWhatItMayHaveApplied(t *testing.T) {
	for last, want := range map[proto.Zxid]string{
		newEpoch + 1: ">2 DIFF 2:1, >2 PROPOSAL 2:2, >2 PROPOSAL 2:3, >2 NEWLEADER 2:0",
		newEpoch + 2: ">3 COMMIT 2:2, >2 DIFF 2:2, >2 PROPOSAL 2:3, >2 NEWLEADER 2:0",
		// The leader has not logged 2:3, so that is not committed.
		newEpoch + 3: ">3 COMMIT 2:2, >2 TRUNC 2:2, >2 PROPOSAL 2:3, >2 NEWLEADER 2:0",
	} {
		p := earlyTrio(t)
		p.proposeAndLog()
		p.propose()
		p.Ready()
		p.hello(2, 0) // it may have been restarted with an older release
		p.Ready()
		p.ackEpoch(2, last)
		p.expect("with the last zxid "+zx(last), want)
	}
}

func TestReconnectingFollowerCommitsAllThatWasPrecommittedToIt(t *testing.T) {
	for id, want := range map[proto.ServerID]proto.Zxid{2: newEpoch + 3, 3: newEpoch + 1} {
		for _, asksForSnapshot := range []bool{false, true} {
			p := earlyTrio(t)
			p.leader.DisableEarlyCommit(3)
			p.propose()
			p.proposeAndLog()
			p.Ready()
			p.hello(id, 0) // this link breaks too
			p.LinkDown(id)
			p.hello(id, proto.ExtHasData)
			if asksForSnapshot {
				data := proto.AppendInt64(proto.AppendInt32(nil, -1), int64(p.last))
				p.Recv(id, packet(proto.PacketAckEpoch, -1, data...))
			} else {
				p.ackEpoch(id, p.last)
			}
			assert.Empty(t, p.dropped(), "server %d, snapshot: %t", id, asksForSnapshot)
			assert.Equal(t, want, p.leader.applied, "server %d, snapshot: %t", id, asksForSnapshot)
		}
	}
}

func TestSnapshotContainsWhatTheFollowerMayHaveApplied(t *testing.T) {
	for _, last := range []proto.Zxid{-1, 0} {
		p := earlyTrio(t)
		p.proposeAndLog()
		p.Ready()
		askForSnapshot := func() {
			p.hello(2, proto.ExtHasData)
			p.Ready()
			p.ackEpoch(2, last)
		}
		askForSnapshot()
		p.expect("before the commit", "drop 2")
		p.ack(p.last, 3)
		askForSnapshot()
		p.expect("after the commit", ">2 SNAP 2:2, >2 NEWLEADER 2:0")
	}
}

// The leader cannot otherwise know what such a follower may have applied.
func TestRequestForASnapshotNamesTheLastLoggedZxid(t *testing.T) {
	last := proto.MakeZxid(1, 3)
	l := NewLearner(LearnerOptions{
		ID:            1,
		Leader:        2,
		AcceptedEpoch: 1,
		Last:          last,
		Log:           NewCommitLog(0),
		Refetch:       true,
		Extensions:    proto.ExtEarlyCommit | proto.ExtHasData,
	}, 0)
	l.Ready()
	l.Recv(packet(proto.PacketLeaderInfo, proto.MakeZxid(1, 0)))
	want := packet(proto.PacketAckEpoch, -1, proto.AppendInt64(proto.AppendInt32(nil, -1), int64(last))...)
	assert.Equal(t, []Message{{To: 2, Packet: want}}, l.Ready().Messages)
}

// The leader may have no other follower.
func TestFollowerWithoutDataLogsThePrecommittedProposalsAgain(t *testing.T) {
	p := earlyTrio(t)
	p.proposeAndLog()
	p.Ready()
	p.hello(2, proto.ExtEarlyCommit)
	p.Ready()
	p.ackEpoch(2, -1)
	p.expect("without a commit", ">2 SNAP 2:1, >2 PROPOSAL 2:2, >2 NEWLEADER 2:0")
}

func TestNoPrecommitOvertakesASync(t *testing.T) {
	p := earlyTrio(t)
	p.propose()
	p.leader.Sync(2)
	p.proposeAndLog()
	p.expect("while the sync waits", ">2 PRECOMMIT 2:2, >3 PRECOMMIT 2:3")
	p.ack(newEpoch+2, 3)
	p.expect("after it", ">2 COMMIT 2:2, >3 COMMIT 2:2, >2 SYNC, >2 PRECOMMIT 2:3")
}

func TestNoPrecommitOvertakesAnyResponseToItsFollower(t *testing.T) {
	p := earlyTrio(t)
	p.proposeAndLog()
	p.Ready()
	p.leader.Sync(1)
	p.leader.SendAfterPrecommitted(3, packet(proto.PacketRevalidate, -1))
	p.propose()
	p.leader.Sync(2)
	p.leader.Sync(3)
	p.proposeAndLog()
	p.expect("while they wait", ">2 PRECOMMIT 2:3")
}

func TestResponseFollowsThePrecommittedTransactions(t *testing.T) {
	p := earlyTrio(t)
	p.proposeAndLog()
	p.propose()
	p.Ready()
	p.leader.Sync(2)
	p.leader.SendAfterPrecommitted(2, packet(proto.PacketRevalidate, -1))
	p.expect("before the commit", "")
	assert.Equal(t, 1, p.LearnerCounts().PendingSyncs, "pending syncs")
	p.ack(newEpoch+2, 3)
	p.leader.SendAfterPrecommitted(2, packet(proto.PacketRevalidate, -1))
	p.expect("after it", ">2 COMMIT 2:2, >3 COMMIT 2:2, >2 REVALIDATE, >2 REVALIDATE")
}

func TestFollowerWithABacklogGetsNoPrecommit(t *testing.T) {
	p := earlyTrio(t)
	p.leader.Congested(2)
	p.proposeAndLog()
	p.expect("while it is behind", ">3 PRECOMMIT 2:2")
	p.BatchSent(2)
	p.expect("when it has caught up", ">2 PROPOSAL 2:2, >2 PRECOMMIT 2:2")
}

// earlyFollower returns a follower that serves, and has been sent 2:1 to 2:3.
func earlyFollower() *Learner {
	l := learnerAfter(afterUpToDate, LearnerOptions{Extensions: proto.ExtEarlyCommit})
	for z := newEpoch + 1; z <= newEpoch+3; z++ {
		l.Recv(packet(proto.PacketProposal, z))
	}
	l.Ready()
	return l
}

// applied lists the transactions that a learner delivers as committed.
func applied(t *testing.T, l *Learner) (list []string) {
	t.Helper()
	r := l.Ready()
	require.NoError(t, r.Ended)
	for _, d := range r.Deliver {
		list = append(list, zx(d.Txn.Zxid)+map[bool]string{true: " early"}[d.Early])
	}
	return list
}

func TestFollowerAppliesWhatIsPrecommittedAndDurable(t *testing.T) {
	l := earlyFollower()
	l.Recv(packet(proto.PacketPrecommit, newEpoch+1))
	assert.Empty(t, applied(t, l), "before its fsync")
	l.Synced(newEpoch + 3)
	assert.Equal(t, []string{"2:1 early"}, applied(t, l), "after its fsync")
	l.Recv(packet(proto.PacketPrecommit, newEpoch+2))
	assert.Equal(t, []string{"2:2 early"}, applied(t, l), "after the next PRECOMMIT")
	for z := newEpoch + 1; z <= newEpoch+3; z++ {
		l.Recv(packet(proto.PacketCommit, z))
	}
	assert.Equal(t, []string{"2:3"}, applied(t, l), "after all COMMITs")
}

func TestFollowerAppliesSeveralAtOnceAndStillAcknowledges(t *testing.T) {
	l := earlyFollower()
	l.Recv(packet(proto.PacketPrecommit, newEpoch+3))
	l.Synced(newEpoch + 2)
	assert.Equal(t, []string{"2:1 early", "2:2 early"}, applied(t, l), "after its first fsync")
	l.Synced(newEpoch + 3)
	r := l.Ready()
	assert.Len(t, r.Deliver, 1, "after its second")
	assert.Contains(t, summary(r), "ACK 2:3", "after its second")
}

func TestFollowerIgnoresOnlyTheCommitsOfWhatItAppliedEarly(t *testing.T) {
	for _, z := range []proto.Zxid{newEpoch + 2, oldLast - 1} {
		l := earlyFollower()
		l.Synced(newEpoch + 3)
		l.Recv(packet(proto.PacketPrecommit, newEpoch+1))
		l.Recv(packet(proto.PacketCommit, newEpoch+2))
		assert.False(t, l.hasCommittedEarly(z), zx(z))
	}
}

func TestSlowFollowerDiskDelaysNoCommit(t *testing.T) {
	l := earlyFollower()
	l.Recv(packet(proto.PacketPrecommit, newEpoch+1))
	l.Recv(packet(proto.PacketCommit, newEpoch+1))
	assert.Equal(t, []string{"2:1"}, applied(t, l), "before its fsync")
	l.Synced(newEpoch + 1)
	assert.Empty(t, applied(t, l), "after its fsync")
}

func TestFollowerCommitsNothingAfterItsRole(t *testing.T) {
	l := earlyFollower()
	l.Recv(packet(proto.PacketPrecommit, newEpoch+1))
	l.LinkDown()
	l.Synced(newEpoch + 1)
	delivered := l.Ready().Deliver
	require.Len(t, delivered, 1)
	assert.Equal(t, Replay, delivered[0].Kind)
}

func TestUnexpectedPrecommitEndsTheRole(t *testing.T) {
	withoutExtension := learnerAfter(afterUpToDate, LearnerOptions{})
	beforeUpToDate := learnerAfter(afterAck, LearnerOptions{Extensions: proto.ExtEarlyCommit})
	for _, l := range []*Learner{withoutExtension, beforeUpToDate} {
		l.Recv(packet(proto.PacketProposal, newEpoch+1))
		l.Recv(packet(proto.PacketPrecommit, newEpoch+1))
		assert.ErrorIs(t, l.Ready().Ended, errUnexpected)
	}
	l := earlyFollower()
	l.Recv(packet(proto.PacketPrecommit, newEpoch+4))
	assert.ErrorIs(t, l.Ready().Ended, errUnexpected, "for an unknown proposal")
	l = earlyFollower()
	l.Recv(packet(proto.PacketCommit, newEpoch+1))
	l.Recv(packet(proto.PacketPrecommit, newEpoch+1))
	assert.ErrorIs(t, l.Ready().Ended, errUnexpected, "for a committed proposal")
}
