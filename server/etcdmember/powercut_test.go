package etcdmember

import (
	"context"
	"errors"
	"os"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"zebu/conf"
	"zebu/storage/datadir"
	"zebu/storage/etcddir/etcddirtest"
	"zebu/storage/filenames"
	"zebu/storage/repair"
	"zebu/test/harness/level"
	"zebu/test/harness/must"
	"zebu/test/harness/powercut"
)

// scratch has the files that no start depends on, and those that Badger makes anew.
var scratch = []string{
	".*", "*.tmp", "tmp.*", "copy.*", "*.copy", "*.lock", reportFile,
	"*.vlog", "DISCARD", "KEYREGISTRY", "GUARD",
}

func (s *site) findImport() *datadir.Import {
	return must.Get(datadir.FindImport(&conf.Config{DataDir: filenames.MemberDir(s.dir)}))(s)
}

// The flags of later starts may differ, so the first start must store the cluster.
func TestPowerCutInFirstStart(t *testing.T) {
	for name, isPrepared := range map[string]bool{"new directories": false, "after mkdir": true} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t)
			root, want := s.dir, must.Get(s.open(s.all()))(t).ClusterID()
			s.remove("zebu")
			if !isPrepared {
				s.dir += "/new"
			}
			powercut.Sweep(t, powercut.Command{
				Dir:     root,
				Scratch: scratch,
				Quick:   !level.Long(),
				Run: func(func(string)) (err error) {
					if isPrepared {
						err = os.Mkdir(filenames.MemberDir(s.dir), 0o700)
					}
					if err == nil {
						_, err = s.open(s.all())
					}
					return err
				},
				Check: func(state powercut.State) {
					if !state.Done {
						must.Get(s.open(s.all()))(t)
					}
					m := must.Get(s.open())(t)
					require.Equal(t, want, m.ClusterID())
					require.Equal(t, 3, members(m))
				},
			})
		})
	}
}

// The member starts with its old identity and data, or with the new identity and none.
func TestPowerCutInRejoin(t *testing.T) {
	s := newSite(t)
	before := must.Get(s.open())(t)
	// No step reads the keys.
	require.NoError(t, os.RemoveAll(filenames.MemberDir(s.dir)+"/version-2/etcd"))
	rejoin := func(func(string)) error {
		r, err := OpenRejoining(s.dir, nil)
		if err == nil {
			r.clusterID, r.Cluster.Config = 77, s.config(9, 12)
			_, err = r.Empty(false)
		}
		return err
	}
	powercut.Sweep(t, powercut.Command{
		Dir:     s.dir,
		Scratch: scratch,
		Quick:   !level.Long(),
		Run:     rejoin,
		Check: func(state powercut.State) {
			hasHistory := exists(filenames.MemberDir(s.dir) + "/version-2/currentEpoch")
			if hasHistory && !repair.IsInterrupted(before.Config) {
				require.Equal(t, before.ClusterID(), must.Get(s.open())(t).ClusterID())
			}
			if !state.Done && (hasHistory || repair.IsInterrupted(before.Config)) {
				require.NoError(t, rejoin(nil), "the second run")
			}
			m := must.Get(s.open())(t)
			require.False(t, repair.IsInterrupted(m.Config))
			require.EqualValues(t, 77, m.ClusterID())
			require.EqualValues(t, 9, m.Config.Quorum.ServerID)
			require.NoFileExists(t, filenames.MemberDir(s.dir)+"/version-2/currentEpoch")
		},
	})
}

func TestPowerCutInImportOfASingleMember(t *testing.T) {
	s := newSite(t)
	old := etcddirtest.Dir{PeerURLs: s.urls[:1], Self: 1, Changes: []etcddirtest.Change{{Key: "a"}}}
	old.Logged = append(old.Logged, etcddirtest.Put("b"))
	old.Write(t, s.dir)
	powercut.Sweep(t, powercut.Command{
		Dir:     s.dir,
		Scratch: scratch,
		Quick:   !level.Long(),
		Run: func(func(string)) error {
			_, err := s.open()
			return err
		},
		Check: func(state powercut.State) {
			if state.Done {
				s.remove("member")
			}
			require.EqualValues(t, 2, keys(t, must.Get(s.open())(t)).Keys)
		},
	})
}

// This is 'zebu recover' with etcd keys.
func TestPowerCutInForceNewCluster(t *testing.T) {
	level.NeedAll(t)
	s := newSite(t)
	s.importUnfenced()
	must.Get(s.cutOver(t.Context(), nil))(t)
	s.remove("member")
	powercut.Sweep(t, powercut.Command{
		Dir:     s.dir,
		Scratch: append([]string{"events*"}, scratch...),
		Quick:   true,
		Run: func(func(string)) error {
			_, err := s.open("--force-new-cluster")
			return err
		},
		Check: func(state powercut.State) {
			if !state.Done {
				must.Get(s.open("--force-new-cluster"))(t)
			}
			m := must.Get(s.open())(t)
			require.Equal(t, 1, members(m))
			require.EqualValues(t, 1, keys(t, m).Keys)
		},
	})
}

// requireWholeOrRefused checks that no server can start with keys that are ahead of its snapshot.
func (s *site) requireWholeOrRefused() {
	if im := s.findImport(); im != nil && im.IsComplete() {
		cfg := must.Get(conf.LoadEtcdMember(
			conf.EtcdMemberOptions{DataDir: filenames.MemberDir(s.dir)}))(s)
		o := must.Get(datadir.OpenOffline(cfg, zap.NewNop()))(s)
		defer o.Close()
		require.Equal(s, o.Zxid(), o.Etcd.Zxid, "the zxid of the keys")
	}
}

func TestPowerCutInCutover(t *testing.T) {
	s := newSite(t)
	first := s.importUnfenced()
	s.writeEtcd("old a fence", "a fence")
	powercut.Sweep(t, powercut.Command{
		Dir:     s.dir,
		Scratch: scratch,
		Quick:   !level.Long(),
		Run: func(func(string)) error {
			_, err := s.cutOver(t.Context(), nil)
			return err
		},
		Check: func(state powercut.State) {
			s.requireWholeOrRefused()
			if state.Done {
				s.remove("member")
			} else if !exists(filenames.MemberDir(s.dir) + "/" + stateFile) {
				must.Get(s.cutOver(t.Context(), nil))(t)
			}
			m := must.Get(s.open())(t)
			require.Equal(t, 3, members(m))
			got := keys(t, m)
			require.EqualValues(t, 2, got.Keys)
			require.Equal(t, first+2, got.Zxid)
		},
	})
}

// etcd purges its log, and 'zebu fence-etcd' reads it from the synced index of the import.
func TestReplayAdvancesTheSyncedIndex(t *testing.T) {
	s := newSite(t)
	s.importUnfenced()
	synced := func() uint64 { return must.Get(s.findImport().SyncedIndex())(t) }
	first := synced()
	s.writeEtcd("old", "a")
	require.ErrorIs(t, s.follow(), context.Canceled)
	require.Equal(t, first+1, synced(), "after a waiting member's replay")

	s.writeEtcd("old", "a b")
	v := Verifier{DataDir: s.dir, Import: s.findImport()}
	require.NoError(t, errors.Join(v.Step(), v.Close()))
	require.Equal(t, first+2, synced(), "after the command's replay")
}

func TestEachFailedFsyncOfAReplayIsReported(t *testing.T) {
	s := newSite(t)
	s.importUnfenced()
	s.writeEtcd("old", "a")
	powercut.FailSyncs(t, filenames.MemberDir(s.dir)+"/version-2", func() error {
		v := Verifier{DataDir: s.dir, Import: s.findImport()}
		return errors.Join(v.Step(), v.Close())
	}, ".") // a probe of the file system
	powercut.FailSyncs(t, filenames.MemberDir(s.dir)+"/version-2/etcd", func() error {
		if err := s.follow(); err.Error() != context.Canceled.Error() {
			return err
		}
		return nil
	})
}
