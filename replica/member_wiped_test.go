package replica_test

import (
	"encoding/binary"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/replica"
	"zebu/replica/internal/parttest"
)

// growingCluster starts an ensemble whose followers record that their leader had only the old
// voters, as during a rolling restart with more server lines.
func growingCluster(t *testing.T, kinds string, old ...proto.ServerID) *cluster {
	e := stoppedCluster(t, kinds, func(o *nodeOptions) {
		o.FastFailover, o.Reconfig, o.replica.Znode.Reconfig = false, false, false
	})
	e.hidesLineages = true
	e.filter = func(_, _ proto.ServerID, p *proto.QuorumPacket) bool {
		if p.Type == proto.PacketNewLeader {
			p.Data = []byte(parttest.Config(t, 0, old...).String())
		}
		return true
	}
	for _, m := range e.config.Members {
		e.add(m.ID)
	}
	e.pass(tickTime)
	return e
}

// Servers 1, 2, 3 and 6 commit a write, and 1 and 2 lose it. They are new according to the reports
// of 4 and 5, and to one that 3 has sent before the write. That is a quorum without the write.
func TestStaleReportLosesNoWrite(t *testing.T) {
	e := growingCluster(t, "vvvvvv", 3, 4, 5)
	old := e.nodes[6]
	old.put()
	cutBetween(e.linkCut, 6, 4, 5)
	old.wantAnswer(old.put(), nil)
	revision := old.r.Etcd().Revision()
	for _, id := range []proto.ServerID{1, 2, 3, 6} {
		e.nodes[id].frozen = true
	}
	e.pass(10 * tickTime)

	stale := e.nodes[4].notifications[len(e.nodes[4].notifications)-1].Notification
	for _, n := range []*node{e.add(1), e.add(2)} {
		n.post(func() { require.NoError(t, n.HandleNotification(3, &stale)) })
	}
	e.pass(2 * tickTime)
	require.NotZero(t, e.nodes[1].count(proto.PacketAckEpoch, 5), "5 is elected")
	require.False(t, e.nodes[5].Serving(), "5 serves without the write")

	e.nodes[3].frozen = false
	ids := []proto.ServerID{1, 2, 3, 4, 5}
	waits := func(id proto.ServerID) bool { return !e.nodes[id].Serving() }
	e.await(60*tickTime, func() bool { return !slices.ContainsFunc(ids, waits) })
	e.wantLeader(3, ids...)
	require.Equal(t, revision, e.nodes[1].r.Etcd().Revision())
}

// ZooKeeper and release 0.5.0 may have synchronised the added servers without a record.
func TestFollowerOfAnEarlierReleaseCountsItsOwnVotersAsHolders(t *testing.T) {
	const lineage = `[{"voters":[1,2]}]`
	e := growingCluster(t, "vvvv", 1, 2)
	e.nodes[4].wantAnswer(e.nodes[4].put(), nil)
	require.Equal(t, replica.VotingRecord{LastVoters: "1 2 3 4", Holders: "1 2", Lineage: lineage},
		e.nodes[1].VotingRecord())

	announceOldLines := e.filter
	e.filter = func(from, to proto.ServerID, p *proto.QuorumPacket) bool {
		if p.Type == proto.PacketLeaderInfo {
			old := proto.PacketExtensions(p) &^ proto.ExtRecordsLearners
			p.Data = slices.Clone(p.Data)
			binary.BigEndian.PutUint32(p.Data[8:], uint32(old))
		}
		return announceOldLines(from, to, p)
	}
	n := e.add(1)
	e.await(60*tickTime, n.Serving)
	require.Equal(t, replica.VotingRecord{LastVoters: "1 2 3 4", Lineage: lineage},
		n.VotingRecord())
}

// Release 0.5.0 votes for any intact half, and its ACKEPOCH ends after the epoch.
func TestLeaderIgnoresTheWipedVoterOfTheLastRelease(t *testing.T) {
	for _, isLastRelease := range []bool{false, true} {
		e := growingCluster(t, "vvvv", 1, 2)
		e.nodes[4].wantAnswer(e.nodes[4].put(), nil)
		e.nodes[3].frozen, e.nodes[4].frozen = true, true
		e.pass(10 * tickTime)
		e.filter = func(_, _ proto.ServerID, p *proto.QuorumPacket) bool {
			if p.Type == proto.PacketAckEpoch && isLastRelease {
				p.Data = p.Data[:4]
			}
			return true
		}
		wiped := e.add(3)
		e.pass(2 * tickTime)
		require.NotZero(t, wiped.count(proto.PacketAckEpoch, 2), "2 is elected")
		require.Equal(t, !isLastRelease, e.nodes[2].Serving())
	}
}

func TestUnusedLeaderResignsUnlessAMemberReportsOnlySessions(t *testing.T) {
	for standing, resigns := range map[string]bool{"intact": false, "": true} { // 0.4.0 has none
		e := stoppedCluster(t, "vvv", restarted)
		e.add(2)
		leader := e.add(3)
		e.pass(2 * tickTime)
		require.True(t, leader.Serving())
		n := proto.Notification{Leader: 1, Zxid: 2, Round: 1, Version: proto.NotificationVersion}
		n.Config, n.History = e.config.String(), proto.SenderHistory{Exists: true, Voters: "1"}
		n.Recovery = proto.SenderRecovery{Exists: true, Standing: standing}
		leader.post(func() { require.NoError(t, leader.HandleNotification(1, &n)) })
		e.settle()
		require.Equal(t, resigns, !leader.Serving(), "standing %q", standing)
	}
}
