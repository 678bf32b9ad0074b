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
	const readmissionTime = 14_000
	parse := func(text string) *quorum.Config {
		c, err := quorum.ParseConfig(text)
		require.NoError(t, err)
		return c
	}
	cases := []struct {
		name       string
		link       proto.PacketType
		extensions proto.Extensions
		readmitted bool
	}{
		{"follower", proto.PacketFollowerInfo, 0, false},
		{"observer of 0.1.0, removed for its promotion", proto.PacketObserverInfo, 0, true},
		{"observer since there were two voters", proto.PacketObserverInfo, proto.ExtAwaitsCommit, false},
	}
	for _, c := range cases {
		link, readmitted := c.link, c.readmitted
		options := MemberOptions{
			ID:        1,
			Committed: parse(voter + learner),
			Timing:    zab.Timing{Tick: readmissionTime, InitLimit: 10, SyncLimit: 10},
		}
		m := NewMember(options, New(Options{AllEtcd: true}), Disk{Log: zab.NewCommitLog(1)})
		m.Start()
		m.Ready()
		joins := func(id proto.ServerID, first proto.PacketType) bool {
			info := proto.LearnerInfo{ServerID: id, ProtocolVersion: proto.QuorumProtocolVersion}
			data := c.extensions.Append(info.Append(nil))
			m.LinkUp(id)
			m.Recv(id, proto.QuorumPacket{Type: first, Data: data})
			return len(m.Ready().Drop) == 0
		}
		if !joins(2, link) || joins(3, link) {
			t.Fatalf("%v: expected that only the member joins", c.name)
		}
		m.activate(activation{config: parse(voter + "version=1"), leader: 1})
		if linked := m.leader.links.Has(2); linked != readmitted ||
			joins(2, proto.PacketFollowerInfo) != readmitted {
			t.Errorf("%v: after the removal, linked is %v; want linked and able to join: %t",
				c.name, linked, readmitted)
		}
		m.Advance(Clock{Mono: readmissionTime})
		assert.False(t, joins(2, proto.PacketFollowerInfo),
			"%v: the removed learner joins later", c.name)
	}
}
