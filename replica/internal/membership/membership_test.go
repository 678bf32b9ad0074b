package membership

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/quorum"
	"zebu/replica/internal/parttest"
	"zebu/zab"
)

var z = proto.MakeZxid

// reconfig returns the write that logs a configuration.
func reconfig(c *quorum.Config) zab.Write {
	hdr := proto.TxnHeader{Zxid: c.Version, Type: proto.OpReconfig}
	set := proto.SetDataTxn{Path: proto.ConfigPath, Data: []byte(c.String())}
	txn := zab.Txn{Zxid: c.Version, Data: set.Append(hdr.Append(nil))}
	return zab.Write{Kind: zab.AppendTxn, Txn: txn}
}

func newLeader(c *quorum.Config) zab.Write {
	return zab.Write{Kind: zab.SaveConfig, Config: []byte(c.String())}
}

func TestProposalIsSavedBeforeItsTransaction(t *testing.T) {
	m := New(Options{Committed: parttest.Config(t, z(1, 0), 1, 2), Reconfig: true})
	next := parttest.Config(t, z(1, 5), 1, 2, 3)
	got := m.OrderWrites(nil, []zab.Write{reconfig(next)}, 1)
	assert.Equal(t, []zab.Write{newLeader(next), reconfig(next)}, got, "writes")
	assert.Equal(t, []proto.ServerID{1, 2, 3}, m.Voters().IDs(), "voters")
	assert.Equal(t, []bool{true, false}, []bool{m.TakeElectionOutdated(), m.TakeElectionOutdated()},
		"told to the election")
	require.NoError(t, m.CheckInvariants())
}

// A proposal of the current leader shows that its previous one is committed. Those of earlier
// epochs say nothing about today's members: the operator may have replaced zoo.cfg since.
func TestSecondProposalCommitsTheFirst(t *testing.T) {
	for epoch, want := range map[proto.Epoch]proto.Zxid{1: z(1, 5), 2: 0} {
		m := New(Options{Committed: parttest.Config(t, 0, 1), Reconfig: true})
		first, second := parttest.Config(t, z(1, 5), 2), parttest.Config(t, z(1, 6), 3)
		m.OrderWrites(nil, []zab.Write{reconfig(first), reconfig(second)}, epoch)
		assert.Equal(t, want, m.Committed().Version, "committed")
		assert.Equal(t, want != 0, m.TakeUnsavedCommitted() != nil, "must be saved")
		assert.Equal(t, second.Version, m.Proposed().Version, "proposed")
	}
}

// A leader commits the proposal of an earlier epoch that it has sent with NEWLEADER, before it
// proposes anything itself.
func TestProposalCommitsTheOneOfNewLeader(t *testing.T) {
	m := New(Options{Committed: parttest.Config(t, z(1, 0), 1), Reconfig: true})
	inherited, next := parttest.Config(t, z(1, 5), 2), parttest.Config(t, z(2, 1), 3)
	m.OrderWrites(nil, []zab.Write{newLeader(inherited), {Kind: zab.EnterEpoch}, reconfig(next)}, 2)
	assert.Equal(t, inherited.Version, m.Committed().Version, "committed")
	assert.Equal(t, next.Version, m.Proposed().Version, "proposed")
}

func TestFailedProposalIsErasedAfterTheTruncation(t *testing.T) {
	committed := parttest.Config(t, z(1, 2), 1, 2)
	proposed := parttest.Config(t, z(1, 5), 1)
	m := New(Options{Committed: committed, Proposed: proposed, Reconfig: true})
	truncate, enter := zab.Write{Kind: zab.Truncate}, zab.Write{Kind: zab.EnterEpoch}
	got := m.OrderWrites(nil, []zab.Write{newLeader(committed), truncate, enter}, 2)
	assert.Equal(t, []zab.Write{truncate, newLeader(committed), enter}, got, "writes")
	assert.Nil(t, m.Proposed(), "proposed")
}

func TestHistoryDecidesBeforeAnElection(t *testing.T) {
	committed, proposed := parttest.Config(t, z(1, 2), 1, 2), parttest.Config(t, z(1, 5), 1)
	for name, tt := range map[string]struct {
		node    *quorum.Config
		last    proto.Zxid
		damaged bool
		want    *quorum.Config
	}{
		"logged":     {node: proposed, last: z(2, 1), want: proposed},
		"not logged": {node: committed, last: z(1, 4), want: committed},
		"truncated":  {node: committed, last: z(2, 1), want: committed},
		"damaged":    {node: committed, last: z(1, 4), damaged: true, want: proposed},
	} {
		h := parttest.NewHistory(t)
		h.Tree.SetConfig(tt.node, 0, &h.Result)
		h.Applied = tt.last
		m := New(Options{Committed: committed, Proposed: proposed, Reconfig: true})
		m.ReconcileProposal(History{State: h.Machine}, tt.damaged)
		assert.Equal(t, tt.want, m.Newest(), name)
		assert.Equal(t, tt.want != proposed, len(m.OrderWrites(nil, nil, 2)) == 1,
			name+": is saved")
	}
}

func TestCommittedConfigurationNeverGoesBack(t *testing.T) {
	committed, proposed := parttest.Config(t, z(1, 5), 1), parttest.Config(t, z(1, 7), 2)
	m := New(Options{Committed: committed, Proposed: proposed})
	assert.False(t, m.Commit(parttest.Config(t, z(1, 4), 3)), "older")
	assert.True(t, m.Commit(parttest.Config(t, z(1, 7), 2)), "newer")
	assert.Nil(t, m.Proposed(), "proposed")
}
