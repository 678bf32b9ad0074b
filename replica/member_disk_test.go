package replica_test

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/proto"
	"zebu/replica"
	"zebu/zab"
)

// hangDisk lets the others commit a write that this member's disk does not complete.
func (n *node) hangDisk() {
	n.diskHangs = true
	n.cluster.nodes[n.Leader()].connect()
}

func TestMemberLeavesLeaderWhenItsDiskHangs(t *testing.T) {
	for _, c := range []struct {
		name        string
		syncLimit   int
		tick        proto.Millis
		logFull     bool
		hangs, ends proto.Millis
	}{
		{"by default", 5, 2000, false, 9400, 200},
		{"with a full log", 5, 2000, true, 600, 0},
		{"before the leader drops it", 2, 1000, false, 1400, 200},
		{"not before its patience ends", 2, 500, false, 600, 200},
	} {
		t.Run(c.name, func(t *testing.T) {
			e := servingCluster(t, "vvv", func(o *nodeOptions) {
				o.Timing.Tick, o.Timing.SyncLimit = c.tick, c.syncLimit
			})
			n := e.nodes[1]
			n.SetLogFull(c.logFull)
			n.hangDisk()
			e.wantAfter("DiskHangs", c.hangs, c.hangs, n.DiskHangs)
			e.wantAfter("leaves", c.ends, c.ends, n.hasEnded)
			assert.Equal(t, zab.ErrDiskHangs, n.ends[0], "reason")
			e.pass(1000)
			assert.True(t, n.DiskHangs(), "DiskHangs after the role")
			n.repairDisk()
			assert.False(t, n.DiskHangs(), "DiskHangs after the repair")
			e.wantLeader(3, 1)
		})
	}
}

func TestMemberHandsOverWhenItsDiskHangs(t *testing.T) {
	e := servingCluster(t, "vvv", func(o *nodeOptions) { o.Timing.SyncLimit = 1 })
	leader := e.nodes[3]
	leader.hangDisk()
	e.wantAfter("DiskHangs", 2000, 2000, leader.DiskHangs)
	e.wantAfter("hands over", 200, 200, leader.hasEnded)
	assert.Equal(t, "a transaction log write is stalled",
		leader.ReasonsNotToLead().String(), "reason")
	leader.repairDisk()
	assert.Zero(t, leader.ReasonsNotToLead(), "reasons after the repair")
}

func TestMemberIsNoCandidateWhileItsDiskIsLate(t *testing.T) {
	e := servingCluster(t, "vvv")
	n := e.nodes[1]
	n.hangDisk()
	e.wantAfter("tells the leader", 600, 600,
		func() bool { return n.count(proto.PacketAvoidLeading, 3) == 1 })
	n.repairDisk()
	assert.Equal(t, 2, n.count(proto.PacketAvoidLeading, 3), "packets after the repair")
}

func TestMemberDoesNotBlameItsDiskWithoutCause(t *testing.T) {
	for name, fault := range map[string]func(e *cluster){
		"all disks pause": func(e *cluster) {
			for _, n := range e.nodes {
				n.diskHangs = true
			}
			e.nodes[3].connect()
			e.pass(3000)
		},
		"the disk is slow": func(e *cluster) {
			n := e.nodes[1]
			n.hangDisk()
			for _, took := range []proto.Millis{800, 800, 2400, 800} { // the third begins a log
				n.hangDisk()
				e.pass(took)
				z := n.unwritten[0].Txn.Zxid
				n.unwritten = n.unwritten[1:]
				n.do(func() { n.Synced(z) })
			}
		},
		"the process was suspended": func(e *cluster) {
			n := e.nodes[1]
			n.hangDisk()
			n.frozen = true
			e.pass(3000)
			n.frozen = false
			e.pass(1700)
		},
	} {
		t.Run(name, func(t *testing.T) {
			e := servingCluster(t, "vvv")
			fault(e)
			e.wantNoEnd(1, 2, 3)
			assert.False(t, e.nodes[1].DiskHangs() || e.nodes[3].DiskHangs(), "DiskHangs")
		})
	}
}

func TestMembersWithSlowDisksWaitLongerForASilentLeader(t *testing.T) {
	e := servingCluster(t, "vvv")
	for range 2 {
		for _, n := range e.nodes {
			n.diskHangs = true
		}
		e.nodes[3].connect()
		e.pass(600)
		for _, n := range e.nodes {
			n.repairDisk()
		}
	}
	e.nodes[3].frozen = true
	e.wantAfter("leaves", 2200, 2400, e.nodes[1].hasEnded)
}

func TestMemberKeepsLeadingIfElectionWouldDisconnectClients(t *testing.T) {
	e := servingCluster(t, "vvv", withoutHeartbeats(1))
	leader := e.nodes[3]
	leader.hangDisk()
	e.pass(3000)
	assert.False(t, leader.DiskHangs(), "DiskHangs")
}

func TestNewLeaderResignsOnlyForBetterDisks(t *testing.T) {
	for _, othersHang := range []bool{false, true} {
		e := stoppedCluster(t, "vvv")
		e.add(1)
		e.add(2).diskHangs = othersHang
		n := e.add(3)
		n.diskHangs = true
		if othersHang {
			e.pass(3 * tickTime)
			e.wantNoEnd(3)
			continue
		}
		e.wantAfter("resigns", 600, 600, n.hasEnded)
		assert.Equal(t, zab.ErrDiskHangs, n.ends[0], "reason")
	}
}

func TestNewLeaderDoesNotBlameItsDiskForSlowFollowers(t *testing.T) {
	e := stoppedCluster(t, "vvv")
	e.add(1).diskHangs = true
	e.add(2).diskHangs = true
	e.add(3)
	e.pass(1800)
	e.wantNoEnd(3)
}

func TestMemberResignsForDiskOnlyIfOthersCanGoOn(t *testing.T) {
	e := servingCluster(t, "vvv")
	leader, follower := e.nodes[3], e.nodes[1]
	assert.False(t, follower.NeedsOwnDisk(), "NeedsOwnDisk of a follower")
	assert.False(t, leader.NeedsOwnDisk(), "NeedsOwnDisk with two followers")
	follower.do(follower.ResignForDisk)
	e.wantNoEnd(1, 2, 3)
	leader.do(leader.ResignForDisk)
	assert.True(t, errors.Is(errors.Join(leader.ends...), zab.ErrDiskHangs), "resigned")
	assert.True(t, leader.NeedsOwnDisk(), "NeedsOwnDisk without a role")
	e.wantAfter("joins again", tickTime, tickTime, leader.Serving)
	e.wantLeader(2, 1, 2, 3)

	e = servingCluster(t, "vv")
	leader = e.nodes[2]
	assert.True(t, leader.NeedsOwnDisk(), "NeedsOwnDisk with one follower")
	leader.do(leader.ResignForDisk)
	e.wantNoEnd(2)
}

func (n *node) setLow(low bool) { n.do(func() { n.SetLowOnSpace(low) }) }

func (e *cluster) wantSpace(when string, want replica.SpaceState, ids ...proto.ServerID) {
	e.t.Helper()
	for _, id := range ids {
		if got := e.nodes[id].Space(); got != want {
			e.t.Errorf("server %d %s: got the space %d, want %d", id, when, got, want)
		}
	}
}

func TestMemberRefusesKeysOnlyIfNoQuorumHasSpace(t *testing.T) {
	e := servingCluster(t, "vvvo")
	a, b, observer := e.nodes[1], e.nodes[2], e.nodes[4]
	a.setLow(true)
	observer.sent = nil
	observer.setLow(true)
	assert.Empty(t, observer.sent, "reports of an observer")
	e.wantSpace("with one low voter", replica.SpaceEnough, 1, 2, 3, 4)
	b.setLow(true)
	e.wantSpace("with two low voters", replica.SpaceExhausted, 1, 2, 3, 4)
	observer.breakLink(3)
	e.pass(200)
	e.wantSpace("after a new link", replica.SpaceExhausted, 4)
	b.setLow(false)
	e.wantSpace("after one has space again", replica.SpaceEnough, 1, 2, 3, 4)

	b.frozen = true
	e.nodes[3].breakLink(2)
	e.pass(200)
	e.wantSpace("without the follower that has space", replica.SpaceExhausted, 1, 3, 4)
	a.setLow(false)
	e.pass(tickTime)
	e.wantSpace("after the other follower has space", replica.SpaceEnough, 1, 3)
}

func TestMemberForgetsLowSpaceWithTheLink(t *testing.T) {
	e := servingCluster(t, "vvv")
	a := e.nodes[1]
	a.setLow(true)
	e.nodes[2].setLow(true)
	e.filter = func(from, _ proto.ServerID, p *proto.QuorumPacket) bool {
		return from != 1 || p.Type != proto.PacketAsk
	}
	a.setLow(false)
	a.breakLink(3)
	e.pass(200)
	e.wantSpace("after a new link without a report", replica.SpaceEnough, 1, 2, 3)
}

func TestMemberCountsItsOwnSpaceAsLeader(t *testing.T) {
	e := servingCluster(t, "vv")
	leader := e.nodes[2]
	leader.setLow(true)
	e.wantSpace("with a low leader of two", replica.SpaceExhausted, 1, 2)
	leader.setLow(false)
	e.pass(200)
	e.wantSpace("after it has space again", replica.SpaceEnough, 1, 2)

	e = servingCluster(t, "vvv")
	e.nodes[3].setLow(true)
	e.wantLeader(e.nodes[1].Leader(), 1, 2, 3)
	assert.Equal(t, proto.Following, e.nodes[3].State(), "state of a low leader of three")
}

func TestMemberGivesAbsentVotersTimeToBringSpace(t *testing.T) {
	e := stoppedCluster(t, "vvv", restarted)
	e.add(1).setLow(true)
	leader := e.add(2)
	e.await(tickTime, leader.Serving)
	e.wantAfter("the space is exhausted", 1000, 1200,
		func() bool { return leader.Space() == replica.SpaceExhausted })
}

func TestMemberDecidesAloneAboutSpaceWithOlderServers(t *testing.T) {
	e := servingCluster(t, "vvv", withoutHeartbeats(3))
	e.nodes[1].sent = nil
	e.nodes[1].setLow(true)
	assert.Empty(t, e.nodes[1].sent, "reports to an older leader")
	e.wantSpace("with an older leader", replica.SpaceUnknown, 1, 2, 3)

	e = servingCluster(t, "vvo", withoutHeartbeats(3))
	e.nodes[2].sent = nil
	e.nodes[1].setLow(true)
	e.wantSpace("with an older observer", replica.SpaceExhausted, 1, 2)
	e.wantSpace("that is older", replica.SpaceUnknown, 3)
	assert.Equal(t, 0, e.nodes[2].count(proto.PacketAsk, 3), "decisions sent to it")
}

func TestEtcdFlagsTolerateASlowFollowerAndStillDetectFailures(t *testing.T) {
	e := servingCluster(t, "vvv", func(o *nodeOptions) {
		o.Timing.Tick, o.Timing.SyncLimit, o.Timing.InitLimit = 200, 10, 300
		o.replica.AllEtcd = true
	})
	n := e.nodes[1]
	n.hangDisk()
	for _, took := range []proto.Millis{2000, 2000, 8000, 8000} {
		n.hangDisk()
		e.pass(took)
		z := n.unwritten[0].Txn.Zxid
		n.unwritten = n.unwritten[1:]
		n.do(func() { n.Synced(z) })
	}
	n.repairDisk()
	e.wantNoEnd(1, 2, 3)
	e.nodes[3].frozen = true
	e.wantAfter("leaves a frozen leader", 0, 2000, e.nodes[2].hasEnded)
}
