package replica

import (
	"errors"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/quorum"
	"zebu/replica/internal/conns"
	"zebu/replica/internal/etcdcalls"
	"zebu/replica/internal/phase"
	"zebu/zab"
)

// Each group of invariants notices a state that breaks it.
func TestInvariantsNoticeBrokenStates(t *testing.T) {
	config, err := quorum.ParseConfig("server.1=a:1:2\nserver.2=b:1:2\nserver.3=c:1:2")
	require.NoError(t, err)
	newer := *config
	newer.Version = proto.MakeZxid(1, 5)
	propose := func(m *Member) {
		save := zab.Write{Kind: zab.SaveConfig, Config: []byte(newer.String())}
		m.members.OrderWrites(nil, []zab.Write{save}, 1)
	}
	for want, breakState := range map[string]func(m *Member){
		"having a role is false":         func(m *Member) { m.phase = phase.Syncing },
		"the replica is idle":            func(m *Member) { m.phase = phase.ReadOnly },
		"but has logged":                 func(m *Member) { m.writes.lastLogged++ },
		"is accepted":                    func(m *Member) { m.current++ },
		"the election has configuration": func(m *Member) { m.members.Commit(&newer) },
		"which its history lacks":        propose,
		"is not saved":                   func(m *Member) { m.members.Commit(config) },
		"a packet is not answered":       func(m *Member) { m.packets = make([]zab.Delivery, 1) },
		"having a planner":               func(m *Member) { m.r.planning = &planning{} },
		"requests wait for a leader":     func(m *Member) { m.r.uplink.send(proto.QuorumPacket{}) },
		"that does not serve":            func(m *Member) { m.r.locked().conns.Attach(&conns.Conn{Session: 7}) },
		"an etcd call may wait":          func(m *Member) { _ = m.r.locked().kv.Serve(etcdcalls.Learner, 1, nil) },
	} {
		o := MemberOptions{ID: 1, Committed: config, Reconfig: true, FastFailover: true}
		m := NewMember(o, New(Options{}), Disk{Log: zab.NewCommitLog(10)})
		m.r.state.Applied = proto.MakeZxid(1, 1)
		m.Start()
		check := func() error { return errors.Join(m.checkCheapInvariants(), m.CheckInvariants()) }
		require.NoError(t, check(), "a new member")
		breakState(m)
		if err := check(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
}
