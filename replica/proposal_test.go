package replica

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/quorum"
	"zebu/zab"
)

// A member starts with the proposal that its history contains, and saves it if the file differs.
func TestProposalFollowsHistory(t *testing.T) {
	z := proto.MakeZxid
	committed := z(1, 0)
	for name, test := range map[string]struct {
		file, tree, last  proto.Zxid // 0 is no file, or an empty node
		isCommitted, lost bool
		want              proto.Zxid
	}{
		"logged":                    {file: z(1, 5), tree: z(1, 5), last: z(1, 7), want: z(1, 5)},
		"logged in an older epoch":  {file: z(1, 5), tree: z(1, 5), last: z(2, 7), want: z(1, 5)},
		"not logged yet":            {file: z(1, 5), tree: committed, last: z(1, 4)},
		"not logged, empty node":    {file: z(1, 5), last: z(1, 4)},
		"skipped by the history":    {file: z(1, 5), tree: committed, last: z(2, 7)},
		"history has an older one":  {file: z(2, 3), tree: z(1, 5), last: z(1, 7), want: z(1, 5)},
		"history has a newer one":   {file: z(1, 3), tree: z(1, 5), last: z(1, 7), want: z(1, 5)},
		"node reset by ZooKeeper":   {file: z(1, 5), tree: committed, last: z(1, 7), want: z(1, 5)},
		"history has a first one":   {file: z(2, 3), tree: z(2, 0), last: z(2, 2)},
		"first of an ensemble":      {file: z(2, 0), tree: z(1, 5), last: z(1, 7), want: z(2, 0)},
		"replaced by the operator":  {tree: z(1, 5), last: z(1, 7)},
		"committed, history behind": {file: z(1, 5), last: z(1, 4), isCommitted: true, want: z(1, 5)},
		"wiped":                     {file: z(1, 5), want: z(1, 5)},
		"damaged history":           {file: z(1, 5), last: z(1, 4), lost: true, want: z(1, 5)},
	} {
		r := New(Options{})
		r.state.Applied = test.last
		if test.tree != 0 {
			r.state.Tree.SetConfig(configAt(t, test.tree), 0, &r.state.Result)
		}
		o := MemberOptions{ID: 1, Committed: configAt(t, committed), Reconfig: true}
		if test.file != 0 {
			o.LastSeen, o.LastSeenCommitted = configAt(t, test.file), test.isCommitted
		}
		m := NewMember(o, r, Disk{Log: zab.NewCommitLog(10), Lost: test.lost})
		m.Start()

		var got proto.Zxid
		if c := m.LastSeen(); c != nil {
			got = c.Version
		}
		if got != test.want {
			t.Errorf("%s: the proposal is %v, want %v", name, got, test.want)
		}
		var saved, wantSaved string
		for _, w := range m.Ready().Writes {
			saved += string(w.Config)
		}
		if test.want != test.file {
			wantSaved = configAt(t, max(committed, test.want)).String()
		}
		if saved != wantSaved {
			t.Errorf("%s: saves %q, want %q", name, saved, wantSaved)
		}
	}
}

// ZooKeeper's snapshot contains a proposal, but its node has the committed configuration. Then the
// history grows into the next epoch, and the link breaks before NEWLEADER.
func TestProposalSurvivesSnapshotWithResetNode(t *testing.T) {
	z := proto.MakeZxid
	committed, proposal := configAt(t, z(1, 0)), configAt(t, z(1, 5))
	load := func(snapshot, last proto.Zxid) *Replica {
		r := New(Options{})
		loader := r.Loader()
		require.NoError(t, loader.AddNode("", nil, -1, &proto.StatPersisted{}))
		require.NoError(t, loader.Finish(snapshot))
		r.state.Tree.SetConfig(committed, 0, &r.state.Result)
		r.state.Applied = last
		return r
	}
	start := func(r *Replica) *Member {
		o := MemberOptions{ID: 1, Committed: committed, LastSeen: proposal, Reconfig: true}
		m := NewMember(o, r, Disk{Log: zab.NewCommitLog(10)})
		m.Start()
		return m
	}
	check := func(what string, m *Member) {
		t.Helper()
		if got := m.LastSeen(); got == nil || got.Version != proposal.Version {
			t.Errorf("%s: the proposal is %v, want %v", what, got, proposal)
		}
	}
	breakAfterDiff := func(m *Member) *Member {
		m.r.state.Applied = z(2, 3)
		m.prepareElection()
		return m
	}
	truncateTo := func(last proto.Zxid) *Member {
		m := start(load(z(1, 7), z(1, 9)))
		m.trackWrites([]zab.Write{{Kind: zab.Truncate, Zxid: last}})
		m.DiskWriteDone(load(last, last))
		return m
	}
	check("after DIFF", breakAfterDiff(start(load(z(1, 7), z(1, 7)))))
	check("after DIFF and a restart", start(load(z(1, 7), z(2, 3))))
	check("after TRUNC and DIFF", breakAfterDiff(truncateTo(z(1, 7))))
	if got := breakAfterDiff(truncateTo(z(1, 4))).LastSeen(); got != nil {
		t.Errorf("after TRUNC has removed it: the proposal is %v, want none", got)
	}
}

// A configuration in NEWLEADER replaces a logged proposal on disk only after the snapshot, unless
// the snapshot may contain it as a proposal.
func TestOrderOfProposalAndSnapshot(t *testing.T) {
	z := proto.MakeZxid
	before := []zab.WriteKind{zab.SaveConfig, zab.InstallSnapshot, zab.EnterEpoch}
	after := []zab.WriteKind{zab.InstallSnapshot, zab.SaveConfig, zab.EnterEpoch}
	for version, want := range map[proto.Zxid][]zab.WriteKind{
		z(1, 2): after, // the committed one
		z(2, 0): after, // the first one of a leader that has started from zoo.cfg
		z(2, 7): before,
	} {
		o := MemberOptions{ID: 1, Reconfig: true}
		o.Committed, o.LastSeen = configAt(t, z(1, 2)), configAt(t, z(1, 5))
		m := NewMember(o, New(Options{}), Disk{})
		writes, _ := m.trackWrites([]zab.Write{
			{Kind: zab.SaveConfig, Config: []byte(configAt(t, version).String())},
			{Kind: zab.InstallSnapshot},
			{Kind: zab.EnterEpoch},
		})
		var got []zab.WriteKind
		for _, w := range writes {
			got = append(got, w.Kind)
		}
		if !slices.Equal(got, want) || m.members.Newest().Version != version {
			t.Errorf("NEWLEADER with %v: writes %v and has %v, want %v and the same version",
				version, got, m.members.Newest().Version, want)
		}
	}
}

func configAt(t *testing.T, version proto.Zxid) *quorum.Config {
	t.Helper()
	c, err := quorum.ParseConfig("server.1=a:1:2\nserver.2=b:1:2\nserver.3=c:1:2")
	require.NoError(t, err)
	c.Version = version
	return c
}
