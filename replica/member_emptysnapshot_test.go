package replica_test

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/quorum"
	"zebu/replica"
	"zebu/storage"
)

// The history has only sessions. A server H has it up to its last transaction. A server S has it as
// a snapshot from the start of epoch 2, which looks like that of an ensemble without any history.
// A server "-" is down.
func TestEmptySnapshotsElectTheHistoryOfTheirEpoch(t *testing.T) {
	for _, servers := range []string{"HS-", "SH-", "HSS--", "SHS--", "SSH--", "HHS--", "SSHH-"} {
		for _, gap := range []proto.Millis{0, 2500} {
			for _, heartbeats := range []bool{true, false} {
				t.Run(fmt.Sprint(servers, gap, heartbeats), func(t *testing.T) {
					electWithEmptySnapshots(t, servers, gap, heartbeats)
				})
			}
		}
	}
}

// electWithEmptySnapshots starts the servers in their order, with a gap between them.
func electWithEmptySnapshots(t *testing.T, servers string, gap proto.Millis, heartbeats bool) {
	kinds := strings.Repeat("v", len(servers))
	e := stoppedCluster(t, kinds, func(o *nodeOptions) {
		o.FastFailover, o.Reconfig, o.replica.Etcd = heartbeats, false, false
		o.disk.AcceptedEpoch, o.disk.CurrentEpoch = 2, 2
		last := proto.MakeZxid(2, 0)
		if servers[o.ID-1] == 'H' {
			last = proto.MakeZxid(1, 2)
			o.disk.VotingRecord.LastVoters = quorum.FormatIDs(o.Committed.Voters().IDs()...)
		}
		o.load = func(r *replica.Replica) { loadEmptyTree(t, r, last) }
	})
	for i := range strings.TrimRight(servers, "-") {
		e.add(proto.ServerID(i + 1))
		if gap > 0 {
			e.pass(gap)
		}
	}
	e.pass(30_000) // without heartbeats, a server may wait initLimit for one that has withdrawn
	leader := e.nodes[1].Leader()
	e.wantLeader(leader, e.ids()...)
	if servers[leader-1] != 'H' {
		t.Errorf("got the leader %d, want one with the history", leader)
	}
	// A leader of 0.2.0 needs that from the servers of its quorum.
	isBareQuorum := len(e.nodes) == len(servers)/2+1
	for id, n := range e.nodes {
		for _, m := range n.sent {
			isAhead := m.Packet.Type == proto.PacketAckEpoch && m.Packet.Zxid.Epoch() == 2
			if isBareQuorum && m.To == leader && isAhead {
				t.Errorf("server %d: got ACKEPOCH %v, want none ahead of the leader", id, m.Packet.Zxid)
			}
		}
	}
}

func loadEmptyTree(t *testing.T, r *replica.Replica, z proto.Zxid) {
	t.Helper()
	var tree bytes.Buffer
	loader := r.Loader()
	err := errors.Join(
		storage.EncodeSnapshot(&tree, replica.New(replica.Options{}).Image()),
		storage.DecodeSnapshot(&tree, loader),
		loader.Finish(z))
	require.NoError(t, err)
}
