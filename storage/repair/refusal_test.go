package repair

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/conf"
	"zebu/internal/sys/vfs"
	"zebu/proto"
	"zebu/quorum/recovery"
	"zebu/replica"
	"zebu/storage/filenames"
	"zebu/storage/inuse"
	"zebu/storage/newensemble"
	"zebu/storage/voting"
	"zebu/test/harness/must"
	"zebu/test/harness/need"
)

// contents returns everything in a directory except the locks, by relative path. A directory or a
// link has no text.
func contents(t *testing.T, dir string) map[string]string {
	all, root := map[string]string{}, os.DirFS(dir)
	require.NoError(t, fs.WalkDir(root, ".", func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.Name() == filenames.Lock {
			return err
		}
		var text []byte
		if d.Type().IsRegular() {
			text, err = fs.ReadFile(root, path)
		}
		all[path] = string(text)
		return err
	}))
	return all
}

// create writes files with their directories. A name with a final slash is a directory.
func create(t *testing.T, dir string, texts map[string]string) {
	for name, text := range texts {
		parent, file := filepath.Split(dir + "/" + name)
		require.NoError(t, os.MkdirAll(parent, 0o750))
		if file != "" {
			require.NoError(t, os.WriteFile(parent+file, []byte(text), 0o600))
		}
	}
}

// clone returns a copy of the member, which is much cheaper than a new one.
func (m testMember) clone(t *testing.T) testMember {
	c := testMember{t, t.TempDir()}
	require.NoError(t, os.CopyFS(c.dir, os.DirFS(m.dir)))
	c.write("zoo.cfg", strings.ReplaceAll(m.read("zoo.cfg"), m.dir, c.dir))
	return c
}

func (m testMember) read(name string) string {
	return string(must.Get(os.ReadFile(filepath.Join(m.dir, name)))(m.t))
}

// change removes the files that match a pattern, and then creates others.
func (m testMember) change(remove string, texts map[string]string) {
	if remove != "" {
		paths := must.Get(filepath.Glob(m.dir + "/" + remove))(m.t)
		require.NotEmpty(m.t, paths, remove)
		for _, path := range paths {
			require.NoError(m.t, os.RemoveAll(path))
		}
	}
	create(m.t, m.dir, texts)
}

// requireRefusal checks that a command fails with a message, and changes no file.
func (m testMember) requireRefusal(want string, command func() error) {
	m.t.Helper()
	before := contents(m.t, m.dir)
	require.ErrorContains(m.t, command(), want)
	require.Equal(m.t, before, contents(m.t, m.dir))
}

func (m testMember) recovery(o Options) func() error {
	return func() error {
		_, err := Recover(m.t.Context(), m.config(), o)
		return err
	}
}

// commands returns 'zebu recover', 'zebu rejoin' and 'zebu restore --replace'.
func (m testMember) commands(cfg *conf.Config) []func() error {
	return []func() error{
		func() error { _, err := Recover(m.t.Context(), cfg, Options{}); return err },
		func() error { _, err := Empty(cfg, EmptyOptions{}); return err },
		func() error { _, err := Replace(cfg, ReplaceOptions{Write: writeNewFiles}); return err },
	}
}

func answering(answers ...recovery.Report) Asker {
	return func(context.Context, *conf.Config) ([]recovery.Report, error) { return answers, nil }
}

// A recovery from a part of the files would silently drop the writes in the others.
func TestRecoverRefusesIncompleteFiles(t *testing.T) {
	t.Parallel()
	const data = "data/version-2/"
	intact := newMember(t, true)
	for _, c := range []struct{ name, remove, add, text, want string }{
		{"wiped", "*/version-2", "", "", recovery.ErrNoData.Error()},
		{"new", "*/version-2/*", "", "", recovery.ErrNoData.Error()},
		{"log volume not mounted", "log/version-2", "", "", "Mount the volume"},
		{"log missing", "log/version-2/log.*", "", "", "is corrupt"},
		{"epoch corrupt", data + "copy.*", data + filenames.AcceptedEpoch, "x", "is corrupt"},
		{"epoch too low", data + "copy.*", data + filenames.AcceptedEpoch, "4", "is corrupt"},
		{"report corrupt", "", data + "recovering/" + reportName, "{", reportName},
	} {
		t.Run(c.name, func(t *testing.T) {
			m := intact.clone(t)
			m.change(c.remove, map[string]string{c.add: c.text})
			m.requireRefusal(c.want, m.recovery(Options{}))
		})
	}
}

func TestRecoverRefusesAnUnsuitableConfiguration(t *testing.T) {
	m := newMember(t, false)
	for want, change := range map[string]func(*conf.Config){
		"standalone server": func(cfg *conf.Config) { cfg.Quorum = conf.Default().Quorum },
		"no line server.9":  func(cfg *conf.Config) { cfg.Quorum.ServerID = 9 },
		readOnlyAdvice:      func(cfg *conf.Config) { cfg.File = m.dir + "/gone/zoo.cfg" },
	} {
		cfg := m.config()
		change(cfg)
		m.requireRefusal(want, m.commands(cfg)[0])
	}
}

// Even an operator who accepts a loss does not want to lose the files of an unmounted volume.
func TestAcceptLossRefusesInaccessibleFiles(t *testing.T) {
	need.Unix(t, "symbolic links")
	m := newDamagedVoter(t)
	create(t, m.dir, map[string]string{"data/version-2/etcd/": ""})
	for _, name := range []string{"log/version-2/log.500000002", "data/version-2/etcd/0"} {
		link := filepath.Join(m.dir, name)
		require.NoError(t, os.Symlink(m.dir+"/unmounted", link))
		m.requireRefusal(name, m.recovery(Options{AcceptLoss: true}))
		require.NoError(t, os.Remove(link))
	}
	create(t, m.dir, map[string]string{"data/version-2/committedConfig/": ""}) // cannot be read
	m.requireRefusal(filenames.CommittedConfig, m.recovery(Options{AcceptLoss: true}))
}

func TestRecoverRefusesToDiscardWritesOfOthers(t *testing.T) {
	t.Parallel()
	m := newMember(t, true)
	m.write("zoo.cfg.dynamic.100000000", voters)
	at := func(z proto.Zxid, standing recovery.Standing) recovery.Report {
		return recovery.Report{ID: 2, Standing: standing, Has: proto.Position{Zxid: z}}
	}
	tooLate := at(oldZxid, recovery.Damaged)
	tooLate.Accepted = newensemble.MaxEpoch
	for want, ask := range map[string]Asker{
		"has more data":    answering(at(oldZxid+1, recovery.Damaged)),
		"has a leader":     answering(recovery.Report{ID: 2, Serves: true}),
		"no loss needs to": answering(at(oldZxid, recovery.Intact)),
		"is too high":      answering(tooLate),
		"query the other members": func(context.Context, *conf.Config) ([]recovery.Report, error) {
			return nil, errKilled
		},
	} {
		m.requireRefusal(want, m.recovery(Options{Ask: ask}))
		m.requireRefusal(want, m.recovery(Options{Ask: ask, AcceptLoss: true, DryRun: true}))
	}
}

// expiring is a context that is cancelled after it has been checked a number of times.
type expiring struct {
	context.Context
	checks int
}

func (e *expiring) Err() error {
	e.checks--
	if e.checks < 0 {
		return context.Canceled
	}
	return nil
}

func TestCancelledRecoveryChangesNothing(t *testing.T) {
	t.Parallel()
	m := newMember(t, false)
	before, old := contents(t, m.dir), m.files(m.dir)
	for checks := 0; ; checks++ {
		ctx := &expiring{t.Context(), checks}
		_, err := Recover(ctx, m.config(), Options{Ask: answering()})
		if ctx.checks >= 0 {
			m.requireRecovered(err, old)
			return
		}
		require.ErrorContains(t, err, context.Canceled.Error())
		require.Equal(t, before, contents(t, m.dir), "after %d checks", checks)
	}
}

// The operator can edit the server lines, but the data still needs a history of its own.
func TestRecoverIsSkippedOnlyIfItIsDone(t *testing.T) {
	t.Parallel()
	const alone = "server.1=127.0.0.1:1:2\n"
	intact := newMember(t, true)
	intact.change("zoo.cfg.dynamic.next", nil)
	static, _, _ := strings.Cut(intact.read("zoo.cfg"), "reconfigEnabled")
	dynamic := intact.read("zoo.cfg") + "standaloneEnabled=false\n"
	for _, c := range []struct {
		config, lines, voters string
		acceptLoss, unchanged bool
	}{
		{dynamic, alone, "1", false, true},
		{dynamic, alone, "", false, true},
		{dynamic, alone, "1 2 3", false, false},
		{dynamic, members, "1", false, false},
		{static + alone + "standaloneEnabled=false", "", "", false, false},
		{dynamic, alone, "1 2 3", true, true},
		{static, "", "", true, true},
		{dynamic, alone + "server.2=127.0.0.1:3:4", "1 2", true, false},
	} {
		create(t, intact.dir, map[string]string{
			"zoo.cfg":                   c.config,
			"zoo.cfg.dynamic.100000000": c.lines,
			"data/version-2/voters":     c.voters,
		})
		before := contents(t, intact.dir)
		o := Options{AcceptLoss: c.acceptLoss, DryRun: !c.unchanged}
		r := must.Get(Recover(t.Context(), intact.config(), o))(t)
		assert.Equal(t, c.unchanged, r.Unchanged, "%+v", c)
		require.Equal(t, before, contents(t, intact.dir), "%+v", c)
	}
}

// ZooKeeper takes no lock. Only its open log shows that it runs.
func TestCommandsRefuseARunningServer(t *testing.T) {
	m := newMember(t, true)
	cfg, keys := m.config(), m.dir+"/data/version-2/etcd/0"
	create(t, keys, map[string]string{filenames.KeysID: "id", "../" + filenames.CurrentKeys: "0 0\n"})
	requireRefusals := func() {
		fromKeys := func() error { return FromKeys(t.Context(), keys, m.dir+"/new", false) }
		for _, command := range append(m.commands(cfg), fromKeys) {
			m.requireRefusal("stop the server first", command)
		}
	}
	lock := must.Get(vfs.OS.Lock(m.dir + "/data/version-2/" + filenames.Lock))(t)
	requireRefusals()
	require.NoError(t, lock.Close())
	if runtime.GOOS == "linux" {
		log := must.Get(os.Create(m.dir + "/data/version-2/log.1"))(t)
		defer log.Close()
		requireRefusals()
	}
}

// A copy of files that are changing could lack keys.
func TestFromKeysRefusesOpenKeys(t *testing.T) {
	need.Unix(t, "symbolic links")
	dir := t.TempDir()
	keys := must.Get(keysIn(dir+"/data").Create(0, nil))(t)
	require.NoError(t, os.Symlink(keys.Dir, dir+"/link"))
	for _, name := range []string{keys.Dir, dir + "/link"} {
		assert.ErrorContains(t, FromKeys(t.Context(), name, dir+"/new", true), "stop the server first")
	}
	require.NoError(t, keys.Close())
	assert.NoError(t, FromKeys(t.Context(), dir+"/link", dir+"/new", true))
}

func TestFromKeysWritesNothingIntoTheKeys(t *testing.T) {
	need.Unix(t, "symbolic links")
	keys, link := t.TempDir()+"/keys", t.TempDir()+"/link"
	create(t, keys, map[string]string{filenames.KeysID: "id"})
	require.NoError(t, os.Symlink(keys, link))
	for from, to := range map[string]string{link: keys + "/new", keys: link + "/a/new"} {
		assert.ErrorContains(t, FromKeys(t.Context(), from, to, true), "is inside the keys")
	}
	assert.NoError(t, FromKeys(t.Context(), link, keys+"2/new", true))
}

func TestCommandsRefuseWithoutTheLock(t *testing.T) {
	m := newMember(t, true)
	const lock = "log/version-2/" + filenames.Lock
	m.change(lock, map[string]string{lock + "/": ""})
	for _, command := range m.commands(m.config()) {
		m.requireRefusal(filenames.Lock, command)
	}
}

func TestNoServerStartsDuringACommand(t *testing.T) {
	t.Parallel()
	m := newMember(t, true)
	cfg, steps := m.config(), 0
	step := func() error {
		steps++
		runtime.GC() // closes a lock to which nothing refers
		assert.ErrorIs(t, inuse.CheckLocks(cfg.DataDir), vfs.ErrLocked)
		assert.ErrorIs(t, inuse.CheckLocks(cfg.DataLogDir), vfs.ErrLocked)
		return errKilled
	}
	_, errRecover := Recover(t.Context(), cfg, Options{afterStep: step})
	_, errEmpty := Empty(cfg, EmptyOptions{afterStep: step})
	_, errReplace := Replace(cfg, ReplaceOptions{Write: writeNewFiles, afterStep: step})
	assert.Equal(t, 3, steps, errors.Join(errRecover, errEmpty, errReplace))
	assert.NoError(t, inuse.CheckLocks(cfg.DataDir, cfg.DataLogDir))
}

func TestFromKeysChangesNothing(t *testing.T) {
	m := testMember{t, t.TempDir()}
	create(t, m.dir, map[string]string{"a/b/c/keys/" + filenames.KeysID: "id", "used/myid": "1"})
	keys := m.dir + "/a/b/c/keys"
	for want, dirs := range map[string][2]string{
		"has no etcd keys":    {m.dir + "/used", m.dir + "/new"},
		"that does not exist": {keys, m.dir + "/used"},
		"is inside the keys":  {keys, keys + "/new"},
	} {
		from, to := dirs[0], dirs[1]
		m.requireRefusal(want, func() error { return FromKeys(t.Context(), from, to, false) })
	}
	m.requireRefusal(context.Canceled.Error(), func() error {
		return FromKeys(&expiring{t.Context(), 1}, keys, m.dir+"/new", false)
	})
	require.NoError(t, FromKeys(t.Context(), keys, m.dir+"/new", true))
	assert.NoDirExists(t, m.dir+"/new", "after a dry run")
}

// A server that would refuse to start, or wait forever, must not be told that it can start.
func TestLossIsAcceptedWhileOthersMustConsent(t *testing.T) {
	t.Parallel()
	const alone = "standaloneEnabled=false\nserver.1=127.0.0.1:1:2\n"
	intact := newMember(t, false)
	for _, c := range []struct {
		lines, voters, lineage string
		corrupt, unchanged     bool
	}{
		{alone, "1", `[{"voters":[1]}]`, false, true},
		{alone, "1", `[{"voters":[1]}]`, true, false},
		{alone, "1 2 3", `[{"voters":[1,2,3]}]`, false, false},
		{alone, "1 2 3", "", false, false},
		{"", "1 2 3", "", false, false},
	} {
		m := intact.clone(t)
		store, _, err := m.start()
		require.NoError(t, err)
		record := replica.VotingRecord{LastVoters: c.voters, Lineage: c.lineage}
		require.NoError(t, errors.Join(voting.Save(store, record), store.Close()))
		if c.corrupt {
			m.write("data/version-2/"+filenames.Ensemble+"6", "x")
		}
		m.write("zoo.cfg", strings.Replace(m.read("zoo.cfg"), members, c.lines, 1))
		cfg := m.config()
		cfg.Quorum.OraclePath = filepath.Join(m.dir, "oracle") // it matters only without data
		r := must.Get(Recover(t.Context(), cfg, Options{AcceptLoss: true, DryRun: true}))(t)
		assert.Equal(t, c.unchanged, r.Unchanged, "%+v", c)
		assert.Empty(t, r.Damage, "%+v", c)
	}
}
