package conf

import (
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/quorum"
)

// apacheDir contains the files of server 2 in an ensemble of three Apache ZooKeeper 3.9.5 servers.
// before.cfg is its zoo.cfg before the first start. ZooKeeper has written the other files. @DIR@
// stands for the directory.
const apacheDir = "testdata/apache-3.9.5"

type files struct {
	*testing.T
	dir string
	d   DynamicFiles
}

// newFiles creates a directory for server 2. zooCfg is the name of a file in apacheDir.
func newFiles(t *testing.T, zooCfg string) *files {
	t.Helper()
	dir, err := filepath.EvalSymlinks(t.TempDir())
	require.NoError(t, err)
	f := &files{t, dir, DynamicFiles{Static: filepath.Join(dir, "zoo.cfg"), ID: 2}}
	require.NoError(t, os.Mkdir(filepath.Join(dir, "data"), 0o755))
	f.write("data/myid", "2\n")
	f.write("zoo.cfg", f.apache(zooCfg))
	return f
}

func (f *files) apache(name string) string {
	f.Helper()
	text, err := os.ReadFile(filepath.Join(apacheDir, name))
	require.NoError(f, err)
	return strings.ReplaceAll(string(text), "@DIR@", f.dir)
}

func (f *files) write(name, text string) {
	f.Helper()
	require.NoError(f, os.WriteFile(filepath.Join(f.dir, name), []byte(text), 0o644))
}

func (f *files) read(name string) string {
	f.Helper()
	text, err := os.ReadFile(filepath.Join(f.dir, name))
	require.NoError(f, err)
	return string(text)
}

func (f *files) exists(name string) bool {
	_, err := os.Stat(filepath.Join(f.dir, name))
	return !errors.Is(err, fs.ErrNotExist)
}

func (f *files) load() *Config {
	f.Helper()
	c, err := Load(Options{File: f.d.Static})
	require.NoError(f, err)
	return c
}

func (f *files) config(name, version string) *quorum.Config {
	f.Helper()
	c, err := quorum.ParseConfig(f.apache(name) + "\nversion=" + version)
	require.NoError(f, err)
	return c
}

func asMap(text string) map[string]string {
	m := map[string]string{}
	props, _ := parseProperties([]byte(text))
	for _, p := range props {
		m[p.key] = p.value
	}
	return m
}

// TestDynamicFilesAsApache activates the same configurations as the Apache ZooKeeper servers.
func TestDynamicFilesAsApache(t *testing.T) {
	s := newFiles(t, "before.cfg")
	c := s.load()
	s.d = c.DynamicFiles()
	require.Equal(t, DynamicFiles{filepath.Join(s.dir, "zoo.cfg"), 2}, s.d)
	require.Zero(t, c.Quorum.Config.Version)
	first := s.config("zoo.cfg.dynamic.100000000", "100000000")
	if !first.SameMembers(&c.Quorum.Config) {
		t.Errorf("%v is not %v", first, &c.Quorum.Config)
	}
	require.NoError(s, s.d.SaveSeen([]byte(first.String())))
	require.NoError(s, s.d.Activate(first))
	const dynamic = "zoo.cfg.dynamic.100000000"
	got := s.read(dynamic)
	assert.Equal(t, s.apache(dynamic), got, dynamic)
	got = s.read("zoo.cfg")
	assert.Equal(t, asMap(s.apache("zoo.cfg")), asMap(got))
	assert.Regexp(t, `^# a comment\ntickTime`, got)
	got = s.read("zoo.cfg.bak")
	assert.Equal(t, s.apache("before.cfg"), got, "zoo.cfg.bak")
	c = s.load()
	assert.Equal(t, first.String(), c.Quorum.Config.String())
	assert.Nil(t, c.Quorum.LastSeen)
	assert.Equal(t, 50993, c.Client.Addr.Port)

	next, err := quorum.ParseConfig(s.apache("zoo.cfg.dynamic.next"))
	require.NoError(s, err)
	require.NoError(s, s.d.SaveSeen([]byte(next.String())))
	got = s.read("zoo.cfg.dynamic.next")
	assert.Equal(t, s.apache("zoo.cfg.dynamic.next"), got, "zoo.cfg.dynamic.next")
	c = s.load()
	assert.EqualValues(t, 0x100000000, c.Quorum.Config.Version)
	require.NotNil(t, c.Quorum.LastSeen)
	assert.Equal(t, next.String(), c.Quorum.LastSeen.String())

	s.write("zoo.cfg.bak", "the first one")
	groups := s.config("zoo.cfg.dynamic.10000004c", "10000004c")
	require.NoError(s, s.d.Activate(groups))
	got = s.read("zoo.cfg.dynamic.10000004c")
	assert.Equal(t, s.apache("zoo.cfg.dynamic.10000004c"), got, "zoo.cfg.dynamic.10000004c")
	if s.exists("zoo.cfg.dynamic.next") || !s.exists(dynamic) || s.read("zoo.cfg.bak") != "the first one" {
		t.Error("Activate must remove only the proposed configuration")
	}
	want := asMap(s.apache("zoo.cfg"))
	want["dynamicConfigFile"] = filepath.Join(s.dir, "zoo.cfg.dynamic.10000004c")
	delete(want, "clientPort") // now in the server's line
	got = s.read("zoo.cfg")
	assert.Equal(t, want, asMap(got))
	c = s.load()
	assert.Equal(t, groups.String(), c.Quorum.Config.String())
	assert.Equal(t, "0.0.0.0:50993", c.Client.Addr.String())
}

func TestReadsApachesDynamicFiles(t *testing.T) {
	s := newFiles(t, "zoo.cfg")
	for _, name := range []string{"zoo.cfg.dynamic.100000000", "zoo.cfg.dynamic.next"} {
		s.write(name, s.apache(name))
	}
	c := s.load()
	q := c.Quorum
	assert.EqualValues(t, 0x100000000, q.Config.Version)
	assert.Equal(t, 3, q.Voters())
	require.NotNil(t, q.LastSeen)
	assert.EqualValues(t, 0x100000002, q.LastSeen.Version)
	assert.True(t, q.LastSeen.Observers().Has(4))
	assert.True(t, q.Reconfig)
	assert.Equal(t, 50993, c.Client.Addr.Port)
	assert.Len(t, c.Warnings(), 1, "want only the warning about foo.bar")
}

func TestNextFile(t *testing.T) {
	const dynamic, next = "zoo.cfg.dynamic.100000000", "zoo.cfg.dynamic.next"
	for _, c := range []struct{ name, zooCfg, text, want string }{
		{"old", "", "server.1=a:1:2\nversion=99", "none"},
		{"in effect", "", "server.1=a:1:2\nversion=100000000", "none"},
		{"newer", "", "server.1=a:1:2\nversion=100000001", "100000001"},
		{"disabled", "reconfigEnabled=false\n", "nonsense", "none, reconfigEnabled"},
		{"escaped", "", `server.1=\u0061\:1:2` + "\nversion=7fffffffffffffff", "7fffffffffffffff"},
		{"role", "", "server.1=a:1:2:king\nversion=100000001", "next:1: server.1=a:1:2:king: role"},
		{"version", "", "server.1=a:1:2\nversion=x", "next:2: version=x: expected a hexadecimal number"},
		{"key", "", "tickTime=1\nversion=1", "next:1: tickTime=1: expected server.N"},
		{"empty", "", "", "next:1: expected a participant"},
		{"escape", "", `server.1=\u00`, `next:1: server.1: \u00: expected four`},
		{"addresses", "", "server.1=a:1:2|b:1:2\nversion=100000001", "next:1: server.1=a:1:2|b:1:2: several addresses"},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newFiles(t, "zoo.cfg")
			s.write("zoo.cfg", s.apache("zoo.cfg")+c.zooCfg)
			s.write(dynamic, s.apache(dynamic))
			s.write(next, c.text)
			got := "none"
			conf, err := Load(Options{File: s.d.Static})
			switch {
			case err != nil:
				got = err.Error()
			case conf.Quorum.LastSeen != nil:
				got = conf.Quorum.LastSeen.String()
			case c.zooCfg != "":
				for _, w := range conf.Warnings() {
					if strings.HasSuffix(w.Source.File, next) {
						got = "none, " + w.Key
					}
				}
			}
			assert.Contains(t, got, c.want)
		})
	}
	s := newFiles(t, "zoo.cfg")
	s.write(dynamic, s.apache(dynamic))
	s.write(next, "server.1=a:1:2\nversion=100000005")
	require.NoError(s, s.d.Activate(s.config(dynamic, "100000004")))
	assert.True(t, s.exists(next), "a proposal newer than the configuration in effect is gone")
	require.NoError(s, s.d.Activate(s.config(dynamic, "100000005")))
	assert.False(t, s.exists(next), "the active configuration is still proposed")
}

func TestNoFileKeepsNothing(t *testing.T) {
	c := Default()
	t.Chdir(t.TempDir())
	d := c.DynamicFiles()
	assert.NoError(t,
		errors.Join(d.SaveSeen([]byte("server.1=a:1:2")), d.Activate(&quorum.Config{})))
	names, err := os.ReadDir(".")
	require.NoError(t, err)
	assert.Empty(t, names)
}

// edits contains texts of zoo.cfg before and after a change. @ stands for the new line.
var edits = []struct{ before, after string }{
	{"", "@"},
	{"a=1", "a=1\n@"},
	{"a=1\n", "a=1\n@"},
	{"# c\nserver.1=x\n  server.2 x\r\ngroup.1:1\n! d\nweight.1=1\nb=2\n", "# c\n! d\nb=2\n@"},
	{"dynamicConfigFile=/old\n\nb=2", "\nb=2\n@"},
	{"peerType=observer\nclientPort=1\nclientPortAddress=h\nclientPortListenBacklog=5\nsecureClientPort=2\n", "clientPortListenBacklog=5\nsecureClientPort=2\n@"},
	{"server.1=a:\\\n 1:2\nb=\\\n  2\nserver.2=c", "b=\\\n  2\n@"},
	{`b=2\`, "b=2\\\n\n@"},
	{"b=2\\\n", "b=2\\\n\n@"},
	{"b=2\\\nserver.1=x\n", "b=2\\\nserver.1=x\n@"},
	{"b=2\r\n", "b=2\r\n@"},
	{"# end", "# end\n@"},
}

func TestEditStatic(t *testing.T) {
	me := &quorum.Member{Client: proto.HostPort{Port: 1}}
	for _, e := range edits {
		props, _ := parseProperties([]byte(e.before))
		got := string(editStatic([]byte(e.before), props, me, `/é/w\x`))
		want := strings.Replace(e.after, "@", `dynamicConfigFile=/\u00e9/w\\x`+"\n", 1)
		assert.Equal(t, want, got, "%q", e.before)
	}
	const ports = "clientPort=1\nsecureClientPort=2\nsecureClientPortAddress=h\n"
	props, _ := parseProperties([]byte(ports))
	got := string(editStatic([]byte(ports), props, nil, "p"))
	assert.Equal(t, ports+"dynamicConfigFile=p\n", got)
	me = &quorum.Member{SecureClient: proto.HostPort{Port: 2}}
	got = string(editStatic([]byte(ports), props, me, "p"))
	assert.Equal(t, "clientPort=1\ndynamicConfigFile=p\n", got)
}

// FuzzEditStatic checks that a change of zoo.cfg affects no other keys.
func FuzzEditStatic(f *testing.F) {
	for _, e := range edits {
		f.Add(e.before)
	}
	f.Fuzz(func(t *testing.T, text string) {
		props, errs := parseProperties([]byte(text))
		if len(errs) > 0 {
			return
		}
		want := map[string]string{}
		for _, p := range props {
			key := javaTrim(p.key)
			if !isMembershipKey(key) && key != "peerType" && key != "clientPort" && key != "clientPortAddress" && key != "dynamicConfigFile" {
				want[p.key] = p.value
			}
		}
		want["dynamicConfigFile"] = ` /p\q`
		edited := editStatic([]byte(text), props, &quorum.Member{Client: proto.HostPort{Port: 1}}, ` /p\q`)
		got := asMap(string(edited))
		delete(want, "") // a single backslash at the end
		delete(got, "")
		if !maps.Equal(got, want) {
			t.Fatalf("%q became %q:\n got %q\nwant %q", text, edited, got, want)
		}
	})
}

func TestDynamicFileErrors(t *testing.T) {
	s := newFiles(t, "before.cfg")
	c := s.load()
	for _, e := range []struct {
		name string
		err  error
		want string
	}{
		{"text", s.d.SaveSeen([]byte("server.1=a")), "expected host:quorumPort"},
		{"no zoo.cfg", DynamicFiles{Static: filepath.Join(s.dir, "none.cfg")}.Activate(&c.Quorum.Config), filepath.Join(s.dir, "none.cfg")},
		{"no directory", DynamicFiles{Static: filepath.Join(s.dir, "none", "zoo.cfg")}.Activate(&c.Quorum.Config), "zoo.cfg.dynamic.0.tmp"},
		{"no directory for a proposal", DynamicFiles{Static: filepath.Join(s.dir, "none", "zoo.cfg")}.SaveSeen([]byte(c.Quorum.Config.String())), "zoo.cfg.dynamic.next.tmp"},
	} {
		assert.ErrorContains(t, e.err, e.want, e.name)
	}
	s.write("zoo.cfg", "a=\\u00\n")
	assert.ErrorContains(t, s.d.Activate(&c.Quorum.Config), "zoo.cfg:1: a: \\u00",
		"malformed zoo.cfg")
	got := s.read("zoo.cfg")
	assert.Equal(t, "a=\\u00\n", got)
}

// TestZooCfgStaysPrivate checks the file mode, because the file can contain passwords.
func TestZooCfgStaysPrivate(t *testing.T) {
	s := newFiles(t, "before.cfg")
	require.NoError(s, os.Chmod(s.d.Static, 0o600))
	require.NoError(s, s.d.Activate(&s.load().Quorum.Config))
	for _, name := range []string{"zoo.cfg", "zoo.cfg.bak"} {
		info, err := os.Stat(filepath.Join(s.dir, name))
		require.NoError(t, err, name)
		assert.EqualValues(t, 0o600, info.Mode().Perm(), name)
	}
}

func TestNonASCIINames(t *testing.T) {
	s := newFiles(t, "before.cfg")
	c := &quorum.Config{
		Version: 7,
		Members: []quorum.Member{
			{ID: 2, Addrs: []quorum.PeerAddr{{Host: "zoé", Quorum: 1, Election: 2}}, Client: proto.HostPort{Host: "h", Port: 50993}},
			{ID: 3, Addrs: []quorum.PeerAddr{{Host: "b", Quorum: 1, Election: 2}}},
		},
	}
	require.NoError(s, s.d.Activate(c))
	got := s.load().Quorum.Config
	assert.Equal(t, c.String(), got.String())
}
