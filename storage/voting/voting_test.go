package voting

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/sys/vfs"
	"zebu/proto"
	"zebu/replica"
	"zebu/storage"
	"zebu/storage/filenames"
	"zebu/test/harness/must"
)

// newStore returns a store in memory. It has the epoch files of a member, unless epoch is negative.
func newStore(
	t *testing.T, epoch proto.Epoch, inject func(vfs.Op, string) *vfs.Fault,
) *storage.Store {
	opt := storage.DefaultOptions("/data")
	opt.FS = vfs.NewCrashing(func(int) int { return 0 })
	if inject != nil {
		opt.FS = vfs.NewFaulty(opt.FS, inject)
	}
	store := must.Get(storage.Open(opt))(t)
	t.Cleanup(func() { assert.NoError(t, store.Close()) })
	if epoch >= 0 {
		require.NoError(t, errors.Join(store.SetAcceptedEpoch(epoch), store.SetCurrentEpoch(epoch)))
	}
	return store
}

// A member that forgets its record may vote with a history that lacks acknowledged writes. One that
// keeps an outdated record never votes again.
func TestRecordAfterRestart(t *testing.T) {
	type v = replica.VotingRecord
	voters, holders := v{LastVoters: "1 2 3"}, v{LastVoters: "1 2", Holders: "1 2 4"}
	noCommits := v{LastVoters: "no commit in epoch 2"}
	takeOver := v{LastVoters: "takes over from a leader without keys"}
	waits, outside := v{AwaitsHistory: true}, v{OutsideIn: 2}
	for name, tt := range map[string]struct {
		saved, want v
		epoch       proto.Epoch
		last        proto.Zxid
	}{
		"new":                        {v{}, v{}, 0, 0},
		"voters":                     {voters, voters, 2, 5},
		"other holders":              {holders, holders, 2, 5},
		"corrupt voters":             {v{LastVoters: "1 x", Holders: "?"}, v{}, 2, 5},
		"no commit":                  {noCommits, noCommits, 2, 5},
		"takes over":                 {takeOver, takeOver, 2, 5},
		"waits":                      {waits, waits, 0, 0},
		"waits without epoch files":  {waits, waits, -1, 0},
		"has entered an epoch":       {waits, v{}, 1, 0},
		"outside":                    {outside, outside, 2, 1},
		"outside in the first epoch": {v{OutsideIn: 1}, v{OutsideIn: 1}, 1, 1},
		"outside without epoch file": {outside, outside, -1, proto.MakeZxid(2, 1)},
		"outside, and wiped":         {outside, v{}, 2, 0},
		"outside, and continued":     {outside, v{}, 3, proto.MakeZxid(2, 1)},
	} {
		store := newStore(t, tt.epoch, nil)
		require.NoError(t, Save(store, tt.saved), name)
		assert.Equal(t, tt.want, must.Get(Load(store, 7, tt.last))(t), name)
	}
}

// Only this server has what it wrote as a standalone server, so no other voters may outvote it.
func TestHistoryOfStandaloneServer(t *testing.T) {
	own, missing := replica.VotingRecord{LastVoters: "7"}, replica.VotingRecord{Missing: true}
	for name, tt := range map[string]struct {
		epoch         proto.Epoch
		voters        string
		last          proto.Zxid
		before, after replica.VotingRecord // the run as a standalone server
	}{
		"empty":           {-1, "", 0, missing, missing},
		"never a member":  {-1, "", 1, own, own},
		"lost its record": {2, "", 1, missing, own},
		"lost its epochs": {-1, "1 7", 1, replica.VotingRecord{LastVoters: "1 7"}, own},
		"a former member": {2, "1 7", 1, replica.VotingRecord{LastVoters: "1 7"}, own},
	} {
		store := newStore(t, tt.epoch, nil)
		if tt.voters != "" {
			require.NoError(t, store.SetVoters(tt.voters), name)
		}
		assert.Equal(t, tt.before, must.Get(Load(store, 7, tt.last))(t), name)
		for range 2 {
			require.NoError(t, SetStandalone(store), name)
			assert.Equal(t, tt.after, must.Get(Load(store, 7, tt.last))(t), name)
		}
	}
}

func TestDiskErrorIsReported(t *testing.T) {
	load := func(s *storage.Store) error {
		_, err := Load(s, 7, 1)
		return err
	}
	save := func(v replica.VotingRecord) func(*storage.Store) error {
		return func(s *storage.Store) error { return Save(s, v) }
	}
	for i, tt := range []struct {
		call  func(*storage.Store) error
		fails vfs.Op
	}{
		{load, vfs.OpOpen},
		{load, vfs.OpReadDir},
		{SetStandalone, vfs.OpOpen},
		{SetStandalone, vfs.OpRename},
		{save(replica.VotingRecord{LastVoters: "7"}), vfs.OpRename},
		{save(replica.VotingRecord{AwaitsHistory: true}), vfs.OpRename},
		{save(replica.VotingRecord{OutsideIn: 2}), vfs.OpRename},
	} {
		var fault *vfs.Fault
		store := newStore(t, 2, func(op vfs.Op, name string) *vfs.Fault {
			if op == tt.fails && (op == vfs.OpReadDir || filepath.Base(name) == filenames.Voters) {
				return fault
			}
			return nil
		})
		fault = &vfs.Fault{Err: assert.AnError}
		assert.ErrorIs(t, tt.call(store), assert.AnError, "case %d", i)
		fault = nil
	}
}

const three = `[{"voters":[1,2,3]}]`

func TestLineageLastsUntilAnotherProgramEntersAnEpoch(t *testing.T) {
	store := newStore(t, 2, nil)
	require.NoError(t, Save(store, replica.VotingRecord{LastVoters: "1 2 3", Lineage: three}))
	require.NoError(t, errors.Join(store.SetAcceptedEpoch(3), store.SetCurrentEpoch(3)))
	assert.Equal(t, three, must.Get(Load(store, 1, proto.MakeZxid(3, 1)))(t).Lineage)

	v := must.Get(Load(store, 1, proto.MakeZxid(4, 1)))(t)
	assert.Empty(t, v.Lineage, "after a transaction of an epoch that it has not accepted")
	require.NoError(t, errors.Join(SaveLineage(store, v), store.SetAcceptedEpoch(5)))
	assert.Empty(t, must.Get(Load(store, 1, proto.MakeZxid(4, 1)))(t).Lineage, "after the next epoch")
}

func TestCorruptLineageStaysUntilItIsReplaced(t *testing.T) {
	store := newStore(t, 2, nil)
	require.NoError(t, Save(store, replica.VotingRecord{LastVoters: "1 2 3", Lineage: three}))
	path := filepath.Join("/data", "version-2", "ensemble.2")
	require.NoError(t, vfs.ReplaceFile(store.FS(), path, []byte(`[{"voters":[1]}]`+"\n00000000\n")))
	v := must.Get(Load(store, 1, 1))(t)
	require.NoError(t, Save(store, v))
	_, err := Lineage(store, 1)
	assert.ErrorAs(t, err, new(*storage.CorruptError))
	v.Lineage = three
	require.NoError(t, Save(store, v))
	assert.Equal(t, three, must.Get(Lineage(store, 1))(t))
}

func TestOtherVoters(t *testing.T) {
	const one = `[{"voters":[1]}]`
	for name, c := range map[string]struct {
		record     replica.VotingRecord
		myid, want string
	}{
		"no record":          {replica.VotingRecord{}, "", ""},
		"a static member":    {replica.VotingRecord{LastVoters: "1", Lineage: three}, "1", "1,2,3"},
		"a dynamic member":   {replica.VotingRecord{LastVoters: "1 2"}, "1", "1,2"},
		"the only voter":     {replica.VotingRecord{LastVoters: "1", Lineage: one}, "1\n", ""},
		"its copy":           {replica.VotingRecord{LastVoters: "1", Lineage: one}, "", ""},
		"its observer":       {replica.VotingRecord{LastVoters: "1", Lineage: one}, "2\n", "1"},
		"standalone already": {replica.VotingRecord{LastVoters: standalone, Lineage: three}, "1", ""},
	} {
		store := newStore(t, 2, nil)
		require.NoError(t, Save(store, c.record))
		require.NoError(t, vfs.ReplaceFile(store.FS(), filepath.Join("/data", "myid"), []byte(c.myid)))
		assert.Equal(t, c.want, must.Get(OtherVoters(store))(t), name)
	}
}

func TestLineageIsNotLostInADiskError(t *testing.T) {
	var fault *vfs.Fault
	failing := filenames.Ensemble
	store := newStore(t, 2, func(_ vfs.Op, name string) *vfs.Fault {
		if strings.HasPrefix(filepath.Base(name), failing) {
			return fault
		}
		return nil
	})
	fault = &vfs.Fault{Err: assert.AnError}
	assert.ErrorIs(t, Save(store, replica.VotingRecord{Lineage: three}), assert.AnError)
	failing = filenames.Voters
	_, err := Lineage(store, 1)
	assert.ErrorIs(t, err, assert.AnError)
	fault = nil
}
