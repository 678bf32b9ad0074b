package election

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/quorum"
)

// startWithHeartbeats starts server 1 of three, which has one transaction.
func startWithHeartbeats(t *testing.T) *Election {
	t.Helper()
	config, err := quorum.ParseConfig("server.1=a:1:2\nserver.2=b:1:2\nserver.3=c:1:2")
	require.NoError(t, err)
	e := New(Options{ID: 1, Committed: config, Heartbeats: true})
	e.Start(1, proto.MakeZxid(1, 1), 1)
	return e
}

func TestNoVoteForOnlyEpochs(t *testing.T) {
	e := startWithHeartbeats(t)
	require.NoError(t, e.Recv(1, 2, &proto.Notification{Leader: 2, Round: 1, PeerEpoch: 2}))
	v := e.Vote()
	assert.EqualValues(t, 1, v.Leader)
}

func TestNonMemberStaysPlain(t *testing.T) {
	e := startWithHeartbeats(t)
	e.Peers().Announced(4, false)
	e.SendHeartbeats(proto.Report{}, nil)
	assert.True(t, e.Peers().Plain(4),
		"a reconfiguration that adds the server would make it silent")
}

// With an outdated configuration, a server may find that a quorum cannot reach a healthy leader.
// No leader gives up because an observer says so, and that observer would never join it.
func TestNewerConfigForgetsEnded(t *testing.T) {
	e := startWithHeartbeats(t)
	ended := proto.Leadership{Leader: 3, Epoch: 2}
	e.SetEnded(ended)
	e.SetConfigs(2, e.committed, nil)
	assert.Equal(t, ended, e.Ended(), "it is forgotten with the same configuration")
	newer := *e.committed
	newer.Version++
	e.SetConfigs(3, &newer, nil)
	assert.NotEqual(t, ended, e.Ended(), "it is kept with a newer configuration")
}
