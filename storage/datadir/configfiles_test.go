package datadir

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap/zaptest"

	"zebu/conf"
	"zebu/proto"
	"zebu/quorum"
	"zebu/storage/filenames"
	"zebu/test/harness/must"
)

// TestReconfigWithReadOnlyDirectory checks that a reconfiguration is not lost at the next
// start.
func TestReconfigWithReadOnlyDirectory(t *testing.T) {
	parse := func(text string) *quorum.Config {
		c, err := quorum.ParseConfig(text)
		require.NoError(t, err)
		return c
	}
	const three = "server.1=a:1:2:participant\nserver.2=b:1:2:participant\nserver.3=c:1:2:participant\n"
	const two = "server.1=a:1:2:participant\nserver.4=d:1:2:participant\n"
	cfg := conf.Default()
	cfg.DataDir = t.TempDir()
	cfg.Quorum.Config = *parse(three + "version=0")
	cfg.Quorum.Reconfig = true
	start := func(file string) (*ConfigFiles, proto.Zxid) {
		t.Helper()
		cfg.File = file
		f := NewConfigFiles(cfg, zaptest.NewLogger(t))
		_, seen, err := f.Load(&cfg.Quorum)
		require.NoError(t, err)
		if seen == nil {
			return f, 0
		}
		return f, seen.Version
	}
	require.NoError(t, os.MkdirAll(VersionDir(cfg.DataDir), 0o750))
	unwritable := filepath.Join(t.TempDir(), "gone", "zoo.cfg")
	f, seen := start(unwritable)
	if seen != 0 {
		t.Errorf("a new server has seen %v", seen)
	}
	require.NoError(t, f.SaveSeen([]byte(three+"version=100000000")))
	require.NoError(t, f.Activate(parse(three+"version=100000000")))
	f, seen = start(unwritable)
	if seen != 0 {
		t.Errorf("%v is kept, though zoo.cfg has the same quorums", seen)
	}
	require.NoError(t, f.SaveSeen([]byte(two+"version=100000005")))
	f, seen = start(unwritable)
	if seen != 0x100000005 {
		t.Errorf("the next start has read %v", seen)
	}
	require.NoError(t, f.Activate(parse(three+"version=100000000"))) // as after a notification
	f, seen = start(unwritable)
	if seen != 0x100000005 {
		t.Errorf("%v has replaced a newer proposal", seen)
	}
	require.NoError(t, f.Activate(parse(three+"version=100000009")))
	_, seen = start(unwritable)
	if seen != 0x100000009 {
		t.Errorf("the second start after that has read %v", seen)
	}
	writable := filepath.Join(t.TempDir(), "zoo.cfg")
	f, _ = start(writable)
	require.NoError(t, f.SaveSeen([]byte(two+"version=10000000c")))
	_, seen = start(writable)
	if seen != 0 { // package conf reads it from there
		t.Errorf("%v is stored in both directories", seen)
	}
}

// With a read-only directory, a proposal must not make the server forget the quorums in force. It
// could then lead without any server that has the acknowledged writes.
func TestCommittedConfigIsKeptBesideProposal(t *testing.T) {
	config := func(voters int, version proto.Zxid) *quorum.Config {
		var text []byte
		for id := 1; id <= voters; id++ {
			text = fmt.Appendf(text, "server.%d=h%[1]d:1:2\n", id)
		}
		c, err := quorum.ParseConfig(string(text))
		require.NoError(t, err)
		c.Version = version
		return c
	}
	cfg := conf.Default()
	cfg.DataDir, cfg.File = t.TempDir(), filepath.Join(t.TempDir(), "gone", "zoo.cfg")
	cfg.Quorum.Config, cfg.Quorum.Reconfig = *config(3, 0), true
	require.NoError(t, os.MkdirAll(VersionDir(cfg.DataDir), 0o750))
	f := NewConfigFiles(cfg, zaptest.NewLogger(t))
	expect := func(when string, want ...proto.Zxid) {
		t.Helper()
		committed, lastSeen, err := f.Load(&cfg.Quorum)
		require.NoError(t, err)
		got := []proto.Zxid{committed.Version}
		if lastSeen != nil {
			got = append(got, lastSeen.Version)
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: starts with %v, want %v", when, got, want)
		}
	}
	expectCommitted := func(c *quorum.Config, want bool) {
		t.Helper()
		if got, err := f.IsCommitted(c); got != want || err != nil {
			t.Errorf("IsCommitted(%v) = %t, %v, want %t", c.Version, got, err, want)
		}
	}

	require.NoError(t, f.Activate(config(3, 1)))
	expect("with the quorums of zoo.cfg", 0)
	require.NoError(t, f.SaveSeen([]byte(config(5, 2).String())))
	expect("with the first proposal", 1, 2)
	require.NoError(t, f.Activate(config(5, 2)))
	expect("after a commit", 0, 2)
	expectCommitted(config(5, 2), true)
	require.NoError(t, f.SaveSeen([]byte(config(3, 4).String())))
	expect("with a proposal", 2, 4)
	expectCommitted(config(3, 4), false)
	require.NoError(t, f.Activate(config(4, 3)))
	expect("after a notification", 3, 4)
	require.NoError(t, f.SaveSeen([]byte(config(4, 3).String())))
	expect("after the proposal was abandoned", 0, 3)
	require.NoError(t, f.Activate(config(5, 2)))
	require.NoError(t, f.SaveSeen([]byte(config(5, 6).String())))
	expect("after a notification from a server that is behind", 3, 6)
	cfg.Quorum.Config.Version = 5
	expect("with a newer zoo.cfg", 5, 6)
	cfg.Quorum.Config.Version = 0
	require.NoError(t, os.Remove(f.spareNewest))
	expect("after the operator has removed the file", 0)

	// A catch-up brings an old reconfiguration before any configuration is committed.
	require.NoError(t, os.Remove(f.spareCommitted))
	f = NewConfigFiles(cfg, zaptest.NewLogger(t))
	require.NoError(t, f.SaveSeen([]byte(config(1, 2).String())))
	require.NoError(t, f.Activate(config(3, 7)))
	require.NoError(t, f.SaveSeen([]byte(config(3, 8).String())))
	expect("with a proposal that has the quorums of zoo.cfg", 7, 8)
}

// TestUnchangedConfigurationIsNotWrittenAgain activates what an election would.
func TestUnchangedConfigurationIsNotWrittenAgain(t *testing.T) {
	const text = "server.1=a:1:2:participant\nversion=100000000"
	c, err := quorum.ParseConfig(text)
	require.NoError(t, err)
	cfg := conf.Default()
	cfg.DataDir = t.TempDir()
	cfg.File = filepath.Join(cfg.DataDir, "zoo.cfg")
	require.NoError(t, os.WriteFile(cfg.File, nil, 0o600))
	f := NewConfigFiles(cfg, zaptest.NewLogger(t))
	activate := func(when string, want bool) {
		t.Helper()
		require.NoError(t, f.Activate(c))
		assert.Equal(t, want, os.Remove(cfg.File+".dynamic.100000000") == nil,
			"%s: the file was written", when)
	}
	activate("at first", true)
	activate("the second time", false)
	require.NoError(t, f.SaveSeen([]byte(text)))
	activate("after a proposal, whose file it must remove", true)
}

const threeVoters = "server.1=a:1:2\nserver.2=b:1:2\nserver.3=c:1:2\n"

func configAt(t *testing.T, text string, version proto.Zxid) *quorum.Config {
	c := must.Get(quorum.ParseConfig(text))(t)
	c.Version = version
	return c
}

// readOnlyMember returns a member that cannot write next to its zoo.cfg.
func readOnlyMember(t *testing.T, lines string) (*conf.Config, *ConfigFiles) {
	cfg := conf.Default()
	cfg.DataDir, cfg.File = t.TempDir(), filepath.Join(t.TempDir(), "gone", "zoo.cfg")
	cfg.Quorum.Config, cfg.Quorum.Reconfig = *configAt(t, lines, 0), true
	require.NoError(t, os.MkdirAll(VersionDir(cfg.DataDir), 0o750))
	return cfg, NewConfigFiles(cfg, zaptest.NewLogger(t))
}

// With the old groups or weights, a restarted member could elect a leader that lacks writes.
func TestEveryChangeOfQuorumsIsStored(t *testing.T) {
	const groups = threeVoters + "group.1=1:2\ngroup.2=3\n"
	for _, lines := range []string{groups + "weight.1=2", threeVoters + "group.1=1\ngroup.2=2:3"} {
		cfg, f := readOnlyMember(t, groups)
		want := configAt(t, lines, 1)
		require.NoError(t, f.Activate(want))
		_, lastSeen, err := f.Load(&cfg.Quorum)
		require.NoError(t, err)
		require.NotNil(t, lastSeen, lines)
		assert.Equal(t, want.String(), lastSeen.String())
	}
}

// The quorums in force are needed beside those of a proposal, whatever has been stored before.
func TestLatestCommitIsLoaded(t *testing.T) {
	const two = "server.1=a:1:2\nserver.2=b:1:2\n"
	for name, before := range map[string]func(*ConfigFiles) error{
		"the quorums of zoo.cfg": func(f *ConfigFiles) error {
			return f.Activate(configAt(t, threeVoters, 1))
		},
		"a leftover": func(f *ConfigFiles) error {
			return writeSpare(f.spareCommitted, configAt(t, two, 9))
		},
		"a leftover and the proposal": func(f *ConfigFiles) error {
			return errors.Join(writeSpare(f.spareCommitted, configAt(t, two, 9)),
				f.SaveSeen([]byte(configAt(t, two, 2).String())))
		},
	} {
		cfg, f := readOnlyMember(t, threeVoters)
		require.NoError(t, errors.Join(before(f), f.Activate(configAt(t, two, 2)),
			f.SaveSeen([]byte(configAt(t, threeVoters, 3).String()))))
		committed, _, err := f.Load(&cfg.Quorum)
		require.NoError(t, err)
		assert.EqualValues(t, 2, committed.Version, "after %s", name)

		cfg.Quorum.Reconfig = false
		committed, _, err = f.Load(&cfg.Quorum)
		require.NoError(t, err)
		assert.Zero(t, committed.Version, "without reconfigEnabled, only zoo.cfg counts")
	}
}

func TestNewestProposalWins(t *testing.T) {
	cfg, f := readOnlyMember(t, threeVoters)
	require.NoError(t, f.SaveSeen([]byte(configAt(t, "server.1=a:1:2", 5).String())))
	for _, c := range []struct{ committed, seen, want proto.Zxid }{
		{0, 4, 5}, {0, 6, 6}, {7, 0, 0},
	} {
		cfg.Quorum.Config.Version, cfg.Quorum.LastSeen = c.committed, nil
		if c.seen > 0 {
			cfg.Quorum.LastSeen = configAt(t, threeVoters, c.seen)
		}
		_, lastSeen, err := f.Load(&cfg.Quorum)
		require.NoError(t, err)
		assert.Equal(t, c.want, cmp.Or(lastSeen, &quorum.Config{}).Version, "%+v", c)
	}
}

// A member must stop if it cannot store or read its quorums. Otherwise it would use older ones.
func TestLostConfigurationIsAnError(t *testing.T) {
	next := configAt(t, "server.1=a:1:2", 5)
	for _, name := range []string{filenames.LastSeenConfig, filenames.CommittedConfig} {
		for _, obstacle := range []string{name, name + "/file", name + ".tmp/file"} {
			cfg, f := readOnlyMember(t, threeVoters)
			require.NoError(t, f.Activate(configAt(t, threeVoters, 1)))
			write(t, filepath.Join(VersionDir(cfg.DataDir), obstacle), "server.1")
			if obstacle != name {
				assert.Error(t, f.SaveSeen([]byte(next.String())), obstacle)
			}
			assert.Error(t, f.Activate(next), obstacle)
			if obstacle != name+".tmp/file" {
				_, _, err := f.Load(&cfg.Quorum)
				assert.ErrorContains(t, err, name)
			}
		}
	}
}

func TestRepairRestoresEveryFileOfTheMembership(t *testing.T) {
	cfg, f := readOnlyMember(t, threeVoters)
	cfg.File, cfg.Etcd.Member = filepath.Join(cfg.DataDir, "members.cfg"), true
	cfg.Quorum.DynamicFile = cfg.File + ".dynamic.1"
	paths := []string{
		cfg.File, cfg.Quorum.DynamicFile, cfg.File + ".dynamic.next",
		f.spareNewest, f.spareCommitted,
		filepath.Join(cfg.DataDir, "myid"), filepath.Join(cfg.DataDir, EtcdClusterFile),
	}
	for _, path := range paths {
		write(t, path, "text")
	}
	assert.Empty(t, f.Repair(cfg))
	for _, path := range paths {
		write(t, path, "\x00")
	}
	assert.ElementsMatch(t, paths, f.Repair(cfg))
	for _, path := range paths {
		assert.Equal(t, "text", string(must.Get(os.ReadFile(path))(t)), path)
	}
}
