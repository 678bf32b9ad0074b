package server

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/conf"
	"zebu/proto"
	"zebu/test/harness/memnet"
)

// fork describes two histories with the same zxids. The member that has missed the restore has the
// nodes /undone*, and wins the next election. The restored ones have /new*.
type fork struct {
	settings     string
	undone, news int
	// laterEpoch gives the first history a further epoch. The restored members must truncate.
	laterEpoch bool
	// snapshots makes the members start from a snapshot of their last transaction.
	snapshots bool
	etcd      bool
}

// create returns the stopped members. The last one has missed the restore.
func (f fork) create(t *testing.T) []*restorable {
	all := newRestorables(t, f.settings)
	for _, m := range all {
		if f.etcd {
			m.cfg.Etcd.Addr = conf.Address("127.0.0.1", 0)
		}
	}
	write := func(members []*restorable, prefix string, n int) proto.Epoch {
		restartAll(members...)
		if f.etcd {
			members[0].mustPut(t, prefix, "value")
		}
		createOn(members, prefix, n)
		for _, m := range members {
			if f.snapshots {
				_, err := m.TakeSnapshot()
				require.NoError(t, err)
			}
		}
		stopAll(members...)
		return members[0].lastEpoch
	}
	write(all, "base", 1)
	all[0].save()
	all[1].save()
	epoch := write(all, "undone", f.undone)
	if f.laterEpoch {
		write(all, "later", 1)
	}
	all[0].restore()
	all[1].restore()
	if write(all[:2], "new", f.news) != epoch { // an election has needed two epochs
		return f.create(t)
	}
	return all
}

// holds returns the first and last nodes of both histories that a member has.
func (f fork) holds(m *restorable) string {
	paths := []string{"/undone0", fmt.Sprint("/undone", f.undone-1), "/new0"}
	return strings.Join(slices.DeleteFunc(paths, func(p string) bool { return !m.has(p) }), " ")
}

func TestHistoriesWithReusedZxidsAreNotMixed(t *testing.T) {
	t.Parallel()
	for name, f := range map[string]fork{
		"DIFF":                   {undone: 3, news: 1},
		"DIFF without digests":   {undone: 3, news: 1, settings: "digest.enabled=false"},
		"DIFF with etcd keys":    {undone: 3, news: 1, etcd: true},
		"DIFF after snapshots":   {undone: 3, news: 1, snapshots: true},
		"empty DIFF":             {undone: 2, news: 2, snapshots: true},
		"TRUNC":                  {undone: 2, news: 5, laterEpoch: true},
		"TRUNC with etcd keys":   {undone: 2, news: 5, laterEpoch: true, etcd: true},
		"TRUNC before snapshots": {undone: 2, news: 5, laterEpoch: true, snapshots: true},
	} {
		memnet.Run(t, name, func(t *testing.T) {
			all := f.create(t)
			leader, restored := all[2], all[:2]
			leader.start()
			for _, m := range restored { // the first joins during the election, the second later
				restartAll(m)
				require.Equal(t, f.holds(leader), f.holds(m), "the nodes that server %d serves", m.id())
				m.awaitProblem("diverged.*")
				assert.True(t, m.filesHave("diverged.*", "/new0"), "the retained files have /new0")
				if f.etcd {
					m.awaitProblem("The old keys are in")
				}
				createOn([]*restorable{leader}, fmt.Sprint("joined", m.id()), 1)
			}
			assert.Empty(t, leader.problems(), "the leader's problems")
		})
	}
}

// If both restored members refuse the leader, they may elect one of their own.
func TestOnlyTheLosingHistoryIsReplaced(t *testing.T) {
	t.Parallel()
	for name, f := range map[string]fork{
		"DIFF":  {undone: 3, news: 1},
		"TRUNC": {undone: 2, news: 5, laterEpoch: true},
	} {
		memnet.Run(t, name, func(t *testing.T) {
			all := f.create(t)
			restartAll(all[2], all[0], all[1])
			won, losers, lost := "/new0", all[2:], "/undone0"
			if !all[2].has(won) {
				won, losers, lost = fmt.Sprint("/undone0 /undone", f.undone-1), all[:2], "/new0"
			}
			for _, m := range all {
				require.Equal(t, won, f.holds(m), "the nodes that server %d serves", m.id())
				assert.Equal(t, slices.Contains(losers, m), m.filesHave("diverged.*", ""),
					"server %d retains files", m.id())
			}
			assert.True(t, losers[0].filesHave("diverged.*", lost), "the retained files have %s", lost)
		})
	}
}
