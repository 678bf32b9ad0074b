package replica_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/proto"
)

// Servers 1, 2, 3 and 6 commit a write, and 1 and 2 lose it. They vote on the reports of 4 and 5,
// and on one that 3 has sent before the write. That is a quorum of votes without the write.
func TestStaleReportLosesNoWrite(t *testing.T) {
	for name, corrupt := range map[string]bool{"wiped": false, "corrupt": true} {
		t.Run(name, func(t *testing.T) {
			e := servingCluster(t, "vvvvvv", withoutHeartbeats(1, 2, 3, 4, 5, 6))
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
			e.adjust = append(e.adjust, func(o *nodeOptions) { o.disk.Lost = corrupt })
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
		})
	}
}
