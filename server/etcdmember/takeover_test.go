package etcdmember

import (
	"context"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"go.uber.org/zap/zaptest/observer"

	"zebu/conf"
	"zebu/internal/sys/vfs"
	"zebu/storage/datadir"
	"zebu/storage/etcddir"
	"zebu/storage/filenames"
	"zebu/storage/inuse"
	"zebu/test/harness/must"
)

func TestCutoverRefusesALeftoverForceNewCluster(t *testing.T) {
	const force, want = "--force-new-cluster", "Remove the flag"
	s := newSite(t)
	s.importUnfenced()
	require.ErrorContains(t, s.follow(force), want, "while etcd serves")
	s.writeEtcd("old fence", "fence")
	_, err := s.cutOver(t.Context(), nil, force)
	require.ErrorContains(t, err, want, "at a start after etcd has stopped")
	_, err = s.open(s.all(), force)
	require.ErrorContains(t, err, want, "without a replay")
	s.remove("member")
	assert.Equal(t, 1, members(must.Get(s.cutOver(t.Context(), nil, force))(t)), "as advised")
}

func TestCutoverAllowsADeliberateForceNewCluster(t *testing.T) {
	s := newSite(t)
	s.importUnfenced()
	m := must.Get(s.cutOver(t.Context(), nil, "--force-new-cluster"))(t)
	assert.Equal(t, 1, members(m), "etcd has stopped without a fence")
}

func TestCutoverChecksItsOwnEntryInTheList(t *testing.T) {
	s := newSite(t)
	s.importUnfenced()
	const elsewhere = "http://127.0.0.1:1"
	moved := strings.Replace(s.all(), s.urls[0], elsewhere, 1)
	for _, tt := range []struct{ name, flags, err string }{
		{"outdated port", moved, "none of its peer URLs"},
		{"copied name", "--name=m2", `is that of "m1"`},
		{"copied name and URL", "--name=m2 --initial-advertise-peer-urls=" + s.urls[1], `is that of "m1"`},
		{"new listener", moved + " --listen-peer-urls=http://0.0.0.0:1", ""},
		{"new proxy", moved + " --initial-advertise-peer-urls=" + elsewhere, ""},
		{"new spelling", strings.ReplaceAll(s.all(), "127.0.0.1", "localhost"), ""},
		{"new name", "--name=a " + strings.Replace(s.all(), "m1=", "a=", 1), ""},
		{"swapped names", "--name=m2 " + strings.NewReplacer("m1=", "m2=", "m2=", "m1=").Replace(s.all()), ""},
	} {
		if err := s.follow(strings.Fields(tt.flags)...); tt.err == "" {
			assert.ErrorIs(t, err, context.Canceled, tt.name)
		} else {
			assert.ErrorContains(t, err, tt.err, tt.name)
		}
	}
	s.writeEtcd("old fence", "fence")
	_, err := s.cutOver(t.Context(), nil, "--name=m2")
	require.ErrorContains(t, err, `is that of "m1"`, "at a start after etcd has stopped")
	_, err = s.cutOver(t.Context(), nil, "--name=m2", "--initial-advertise-peer-urls="+s.urls[1])
	assert.NoError(t, err, "the directory has moved to another member")
}

// 'zebu fence-etcd' replays the log itself unless a server has locked the import.
func TestCutoverLocksTheImportBeforeItReadsTheMembers(t *testing.T) {
	s := newSite(t)
	s.importUnfenced()
	var lock error
	core, _ := observer.New(zap.WarnLevel)
	s.log = zap.New(core, zap.Hooks(func(e zapcore.Entry) error {
		if strings.Contains(e.Message, "differs from etcd's voters") {
			lock = inuse.CheckLocks(filenames.MemberDir(s.dir))
		}
		return nil
	}))
	s.urls[2] = "http://127.0.0.1:1"
	require.ErrorIs(t, s.follow(), context.Canceled)
	assert.ErrorIs(t, lock, vfs.ErrLocked)
}

func TestCutoverDoesNotShareTheImportWithTheCommand(t *testing.T) {
	s := newSite(t)
	s.importUnfenced()
	v := Verifier{DataDir: s.dir, Import: must.Get(datadir.FindImport(&conf.Config{DataDir: filenames.MemberDir(s.dir)}))(t)}
	require.NoError(t, v.Step())
	require.ErrorIs(t, s.follow(), vfs.ErrLocked)
	require.NoError(t, v.Close())
	assert.ErrorIs(t, s.follow(), context.Canceled)
}

func TestListWarning(t *testing.T) {
	s := newSite(t)
	s.listMembers(3)
	s.members[9] = etcddir.Member{ID: 9, Name: "l", PeerURLs: []string{"http://l:1"}, IsLearner: true}
	list := strings.TrimPrefix(s.all(), "--initial-cluster=")
	warning := func(list string) string {
		return ListWarning(etcddir.Checkpoint{Members: s.members, Flags: &etcddir.Flags{InitialCluster: list}})
	}
	assert.Empty(t, warning(list))
	assert.Empty(t, warning("l=http://l:1,"+list))
	assert.Contains(t, warning(strings.Replace(list, "127.0.0.1", "localhost", 1)), list)
	assert.Empty(t, ListWarning(etcddir.Checkpoint{Members: s.members}))
}
