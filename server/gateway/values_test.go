package gateway

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/monitor/status"
	"zebu/quorum"
)

func TestRaftIndex(t *testing.T) {
	c := &quorum.Config{}
	for name, test := range map[string]struct {
		node status.Etcd
		want uint64
	}{
		"new leader":     {status.Etcd{Config: c, Epoch: 2, Applied: 1<<32 + 5, Proposed: 2 << 32}, 2 << 32},
		"its follower":   {status.Etcd{Config: c, Epoch: 2, Applied: 1<<32 + 5}, 2 << 32},
		"lost proposals": {status.Etcd{Config: c, Epoch: 2, Applied: 2<<32 + 1, Proposed: 2<<32 + 9}, 2<<32 + 1},
		"new cluster":    {status.Etcd{Config: c, Epoch: 1, Serving: true}, 1 << 32},
		"empty member":   {status.Etcd{Config: c, Epoch: 2}, 0},
		"standalone":     {status.Etcd{Epoch: 1, Applied: 5}, 5},
	} {
		assert.Equal(t, test.want, raftIndex(&test.node), name)
	}
}

func TestServerLinesWithIPv6(t *testing.T) {
	config, err := quorum.ParseConfig("server.1=[0:0:0:0:0:0:0:1]:2888:3888")
	require.NoError(t, err)
	want := []string{"http://[::1]:2888"}
	assert.Equal(t, want, peerURLs(&config.Members[0]))
	added := quorum.Member{ID: 2}
	if err := setPeerURLs(&added, want); err != nil || !taken(config, &added) {
		t.Errorf("got a free address (%v), want a taken one", err)
	}
}
