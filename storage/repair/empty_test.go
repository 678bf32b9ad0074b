package repair

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/quorum"
	"zebu/storage"
	"zebu/storage/filenames"
	"zebu/storage/voting"
	"zebu/test/harness/must"
)

var errKilled = errors.New("killed")

// killAfter returns an afterStep that fails after a number of steps.
func killAfter(steps int) func() error {
	return func() error {
		steps--
		if steps < 0 {
			return errKilled
		}
		return nil
	}
}

// requireEmpty checks that the member starts without a history, and does not vote.
func (m testMember) requireEmpty() {
	store, replica, err := m.start()
	require.NoError(m.t, err)
	defer store.Close()
	assert.Zero(m.t, replica.Applied())
	assert.True(m.t, must.Get(voting.Load(store, 1, 0))(m.t).AwaitsHistory)
}

func TestEmptyIsInterrupted(t *testing.T) {
	for _, dynamic := range []bool{false, true} {
		for steps, done := 0, false; !done; steps++ {
			m := newMember(t, dynamic)
			old := m.files(m.dir)
			_, err := Empty(m.config(), EmptyOptions{afterStep: killAfter(steps)})
			done = err == nil
			if !done {
				require.ErrorIs(t, err, errKilled)
			}
			if IsInterrupted(m.config()) {
				_, _, err = m.start()
				require.ErrorIs(t, err, storage.ErrRecovering)
				_, err = Recover(t.Context(), m.config(), Options{})
				require.ErrorContains(t, err, "run 'zebu rejoin' again")
			} else {
				assert.Empty(t, must.Get(Empty(m.config(), EmptyOptions{}))(t), "a second run")
			}
			must.Get(Empty(m.config(), EmptyOptions{}))(t)
			kept := m.files(must.Get(filepath.Glob(m.dir + "/*/version-2/before-recovery.rejoin"))(t)...)
			assert.Subset(t, kept, old, "after %d steps", steps)
			m.requireEmpty()
		}
	}
}

func TestEmptyEndsAnInterruptedRecovery(t *testing.T) {
	for _, steps := range []int{0, 3} {
		m := newMember(t, true)
		_, err := Recover(t.Context(), m.config(), Options{afterStep: killAfter(steps)})
		require.ErrorIs(t, err, errKilled)
		must.Get(Empty(m.config(), EmptyOptions{}))(t)
		m.requireEmpty()
	}
}

func TestEmptyChoosesAnUnusedName(t *testing.T) {
	m := newMember(t, true)
	require.NoError(t, os.Mkdir(m.dir+"/log/version-2/before-recovery.rejoin", 0o750))
	m.write("data/version-2/log.1", "in the wrong directory")
	want := []string{
		m.dir + "/data/version-2/before-recovery.rejoin.2", m.dir + "/log/version-2/before-recovery.rejoin.2",
	}
	old := m.files(m.dir)
	assert.Equal(t, want, must.Get(Empty(m.config(), EmptyOptions{DryRun: true}))(t))
	assert.Equal(t, old, m.files(m.dir))
	assert.Equal(t, want, must.Get(Empty(m.config(), EmptyOptions{}))(t))
	m.requireEmpty()
}

func TestEmptyWithoutVersionDirectory(t *testing.T) {
	m := newMember(t, false)
	require.NoError(t, os.RemoveAll(m.dir+"/data/version-2"))
	assert.Empty(t, must.Get(Empty(m.config(), EmptyOptions{}))(t))
	m.requireEmpty()
}

func TestEmptyRefusesLinks(t *testing.T) {
	if os.Geteuid() != 0 || runtime.GOOS != "linux" {
		t.Skip("only root on Linux checks links")
	}
	const user = 4711
	m, private := newMember(t, false), t.TempDir()
	link := m.dir + "/data/version-2/" + filenames.Recovering
	require.NoError(t, os.Symlink(private, link))
	require.NoError(t, errors.Join(os.Lchown(link, user, user), os.Chown(filepath.Dir(link), user, user)))
	_, err := Empty(m.config(), EmptyOptions{})
	require.ErrorContains(t, err, "root does not follow a link")
	assert.Empty(t, must.Get(os.ReadDir(private))(t))
}

func TestServingEnsemble(t *testing.T) {
	config := must.Get(quorum.ParseConfig("server.1=a:1:2\nserver.2=b:1:2\nserver.3=c:1:2"))(t).String()
	leads := proto.Notification{State: proto.Leading, Leader: 2, Config: config}
	follows, elected := leads, leads
	follows.State, elected.History.Exists = proto.Following, true
	for want, answers := range map[string]map[proto.ServerID]proto.Notification{
		"":                     {2: leads, 3: follows},
		"no other server":      {2: elected, 3: follows},
		"do not form a quorum": {2: leads, 3: {State: proto.Looking, Leader: 2}},
		"is a copy":            {1: follows, 2: leads, 3: follows},
	} {
		if err := servingEnsemble(answers).CheckRejoin(1); want == "" {
			assert.NoError(t, err)
		} else {
			assert.ErrorContains(t, err, want)
		}
	}
}

func TestEmptyChangesNothingInADryRunOrWithoutDataDir(t *testing.T) {
	m := newMember(t, true)
	cfg := m.config()
	m.change("data/*", nil)
	before := contents(t, m.dir)
	assert.Len(t, must.Get(Empty(cfg, EmptyOptions{DryRun: true, WriteID: true}))(t), 2)
	assert.Equal(t, before, contents(t, m.dir))

	m.change("data", nil)
	m.requireRefusal("mount dataDir", func() error {
		_, err := Empty(cfg, EmptyOptions{WriteID: true})
		return err
	})
}

// A server that starts with half of its files, or with its old members, could vote wrongly.
func TestFailedRejoinKeepsTheServerOff(t *testing.T) {
	intact := newMember(t, true)
	fail := func() error { return errKilled }
	for _, c := range []struct {
		remove string
		EmptyOptions
	}{
		{"", EmptyOptions{Configure: fail}},
		{"*/version-2/*", EmptyOptions{Configure: fail}},
		{"data/version-2/*", EmptyOptions{afterStep: killAfter(1)}},
		{"log/version-2", EmptyOptions{Configure: fail}},
	} {
		m := intact.clone(t)
		m.change(c.remove, nil)
		_, err := Empty(m.config(), c.EmptyOptions)
		require.ErrorIs(t, err, errKilled, c.remove)
		assert.True(t, IsInterrupted(m.config()), c.remove)
	}
}

// The copies are the only way back, so a second run must not replace them with the new files.
func TestRejoinKeepsTheFirstConfiguration(t *testing.T) {
	m := newMember(t, true)
	m.write("data/cluster.json", "{}")
	cfg, before := m.config(), contents(t, m.dir)
	cfg.Etcd.Member = true
	names := []string{
		"zoo.cfg", "zoo.cfg.dynamic.next", "zoo.cfg.dynamic.100000000", "data/myid",
		"data/cluster.json",
	}
	overwrite := EmptyOptions{Configure: func() error {
		for _, name := range names {
			m.write(name, "new")
		}
		return errKilled
	}}
	const obstacle = "data/version-2/recovering/tmp.myid"
	m.change("", map[string]string{obstacle + "/file": ""})
	_, err := Empty(cfg, overwrite)
	require.ErrorContains(t, err, "tmp.myid", "a copy has failed")
	m.change(obstacle, nil)
	_, err = Empty(cfg, overwrite)
	require.ErrorIs(t, err, errKilled)
	kept := contents(t, must.Get(Empty(cfg, EmptyOptions{}))(t)[0])
	for _, name := range names {
		assert.Equal(t, before[name], kept[filepath.Base(name)], name)
	}
}

func TestRejoinRestoresALostID(t *testing.T) {
	m := newMember(t, false)
	cfg := m.config()
	m.change("data/myid", map[string]string{"data/version-2/voters": "2 3"})
	old := m.files(m.dir)
	must.Get(Empty(cfg, EmptyOptions{WriteID: true}))(t)
	m.requireKept(old)
	m.requireEmpty()
}
