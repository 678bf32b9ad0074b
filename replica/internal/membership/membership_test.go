package membership

import (
	"testing"

	"zebu/proto"
	"zebu/quorum"
	"zebu/replica/internal/parttest"
	"zebu/zab"
)

var z = proto.MakeZxid

// reconfig returns the write that logs a configuration.
func reconfig(c *quorum.Config) zab.Write {
	hdr := proto.TxnHeader{Zxid: c.Version, Type: proto.OpReconfig}
	set := proto.SetDataTxn{Path: configPath, Data: []byte(c.String())}
	txn := zab.Txn{Zxid: c.Version, Data: set.Append(hdr.Append(nil))}
	return zab.Write{Kind: zab.AppendTxn, Txn: txn}
}

func newLeader(c *quorum.Config) zab.Write {
	return zab.Write{Kind: zab.SaveConfig, Config: []byte(c.String())}
}

func TestProposalIsSavedBeforeItsTransaction(t *testing.T) {
	m := New(Options{Committed: parttest.Config(t, z(1, 0), 1, 2), Reconfig: true})
	next := parttest.Config(t, z(1, 5), 1, 2, 3)
	got := m.Order(nil, []zab.Write{reconfig(next)}, 1)
	parttest.Equal(t, "writes", got, []zab.Write{newLeader(next), reconfig(next)})
	parttest.Equal(t, "voters", m.Voters().IDs(), []proto.ServerID{1, 2, 3})
	parttest.Equal(t, "told to the election", []bool{m.TakeChanged(), m.TakeChanged()},
		[]bool{true, false})
	parttest.OK(t, m.CheckInvariants())
}

// A proposal of the current leader shows that its previous one is committed. Those of earlier
// epochs say nothing about today's members: the operator may have replaced zoo.cfg since.
func TestSecondProposalCommitsTheFirst(t *testing.T) {
	for epoch, want := range map[proto.Epoch]proto.Zxid{1: z(1, 5), 2: 0} {
		m := New(Options{Committed: parttest.Config(t, 0, 1), Reconfig: true})
		first, second := parttest.Config(t, z(1, 5), 2), parttest.Config(t, z(1, 6), 3)
		m.Order(nil, []zab.Write{reconfig(first), reconfig(second)}, epoch)
		parttest.Equal(t, "committed", m.Committed().Version, want)
		parttest.Equal(t, "must be saved", m.TakeCommitted() != nil, want != 0)
		parttest.Equal(t, "proposed", m.Proposed().Version, second.Version)
	}
}

// A leader commits the proposal of an earlier epoch that it has sent with NEWLEADER, before it
// proposes anything itself.
func TestProposalCommitsTheOneOfNewLeader(t *testing.T) {
	m := New(Options{Committed: parttest.Config(t, z(1, 0), 1), Reconfig: true})
	inherited, next := parttest.Config(t, z(1, 5), 2), parttest.Config(t, z(2, 1), 3)
	m.Order(nil, []zab.Write{newLeader(inherited), {Kind: zab.EnterEpoch}, reconfig(next)}, 2)
	parttest.Equal(t, "committed", m.Committed().Version, inherited.Version)
	parttest.Equal(t, "proposed", m.Proposed().Version, next.Version)
}

func TestFailedProposalIsErasedAfterTheTruncation(t *testing.T) {
	committed := parttest.Config(t, z(1, 2), 1, 2)
	proposed := parttest.Config(t, z(1, 5), 1)
	m := New(Options{Committed: committed, Proposed: proposed, Reconfig: true})
	truncate, enter := zab.Write{Kind: zab.Truncate}, zab.Write{Kind: zab.EnterEpoch}
	got := m.Order(nil, []zab.Write{newLeader(committed), truncate, enter}, 2)
	parttest.Equal(t, "writes", got, []zab.Write{truncate, newLeader(committed), enter})
	parttest.Equal(t, "proposed", m.Proposed(), nil)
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
		m.BeforeElection(History{State: &h.Machine}, tt.damaged)
		parttest.Equal(t, name, m.Newest(), tt.want)
		parttest.Equal(t, name+": is saved", len(m.Order(nil, nil, 2)) == 1, tt.want != proposed)
	}
}

func TestCommittedConfigurationNeverGoesBack(t *testing.T) {
	committed, proposed := parttest.Config(t, z(1, 5), 1), parttest.Config(t, z(1, 7), 2)
	m := New(Options{Committed: committed, Proposed: proposed})
	parttest.Equal(t, "older", m.Commit(parttest.Config(t, z(1, 4), 3)), false)
	parttest.Equal(t, "newer", m.Commit(parttest.Config(t, z(1, 7), 2)), true)
	parttest.Equal(t, "proposed", m.Proposed(), nil)
}
