package replica

import (
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/quorum"
	"zebu/zab"
)

// TestEmptyEtcdMemberVotes checks that an empty member votes in a new cluster, but not for a server
// that has a history.
func TestEmptyEtcdMemberVotes(t *testing.T) {
	config, err := quorum.ParseConfig("server.1=a:1:2\nserver.2=b:1:2\nserver.3=c:1:2")
	require.NoError(t, err)
	for last, votes := range map[proto.Zxid]bool{0: true, proto.MakeZxid(1, 5): false} {
		r := New(Options{ServerID: 2, Etcd: true, AllEtcd: true})
		m := NewMember(MemberOptions{ID: 2, Committed: config}, r, Disk{Log: zab.NewCommitLog(1)})
		m.Start()
		n := proto.Notification{State: proto.Looking, Leader: 3, Zxid: last, Round: 5, PeerEpoch: last.Epoch()}
		require.NoError(t, m.HandleNotification(3, &n))
		if got := m.Vote().Leader == 3; got != votes {
			t.Errorf("candidate at %v: the vote is %+v", last, m.Vote())
		}
	}
}
