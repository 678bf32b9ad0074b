package replica

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/quorum"
	"zebu/zab"
)

// TestOnlyMembersLearn removes the connected learner of a single voter with etcd's flags.
func TestOnlyMembersLearn(t *testing.T) {
	const voter, learner = "server.1=a:1:2\n", "server.2=b:1:2:observer\n"
	parse := func(text string) *quorum.Config {
		c, err := quorum.ParseConfig(text)
		require.NoError(t, err)
		return c
	}
	for name, link := range map[string]proto.PacketType{
		"follower":                             proto.PacketFollowerInfo,
		"observer since there were two voters": proto.PacketObserverInfo,
	} {
		options := MemberOptions{
			ID:        1,
			Committed: parse(voter + learner),
			Timing:    zab.Timing{Tick: 2000, InitLimit: 10, SyncLimit: 10},
		}
		m := NewMember(options, New(Options{AllEtcd: true}), Disk{Log: zab.NewCommitLog(1)})
		m.Start()
		m.Ready()
		joins := func(id proto.ServerID, first proto.PacketType) bool {
			info := proto.LearnerInfo{ServerID: id, ProtocolVersion: proto.QuorumProtocolVersion}
			data := proto.ExtAwaitsCommit.Append(info.Append(nil))
			m.LinkUp(id)
			m.Recv(id, proto.QuorumPacket{Type: first, Data: data})
			return len(m.Ready().Drop) == 0
		}
		if !joins(2, link) || joins(3, link) {
			t.Fatalf("%v: expected that only the member joins", name)
		}
		m.activate(activation{config: parse(voter + "version=1"), leader: 1})
		assert.False(t, m.leader.links.Has(2), "%v: the removed learner keeps its link", name)
		assert.False(t, joins(2, proto.PacketFollowerInfo), "%v: the removed learner joins", name)
	}
}
