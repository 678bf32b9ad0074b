package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"zebu/cmd/zebu/internal/connect"
	"zebu/cmd/zebu/internal/doctor"
	"zebu/cmd/zebu/internal/statusreport"
	"zebu/conf"
	"zebu/internal/monitor/status"
	"zebu/internal/text/ui"
	"zebu/proto"
	"zebu/storage/inuse"
	"zebu/test/harness/freeport"
	"zebu/test/harness/peertest"
)

const (
	oldUnit   = "zookeeper.service"
	oldDropIn = unitDir + "/" + oldUnit + ".d/" + dropInName

	// The servers that a unit can run.
	zooKeeper = "ZooKeeper"
	zebu      = "zebu"
)

// simulated is the machine of server 1 of three. Its systemd obeys the drop-ins.
type simulated struct {
	*testing.T
	root    string
	process process
	roles   [3]status.Mode

	others     []*process    // further ZooKeeper servers of the machine
	properties string        // overriding lines of 'systemctl show', for all units
	report     doctor.Report // its findings and members

	active  map[string]string // the server of each unit that runs
	enabled map[string]bool
	// unsynced has the earlier values of enabled, to which a power cut returns.
	unsynced map[string]bool
	broken   map[string]bool   // servers and other programs
	loaded   map[string]string // the drop-ins as of the last reload

	// atChange is called before and after each program that changes something, and before the
	// lock is checked.
	atChange func()

	atLock   func() // is called before the ensemble's lock is taken
	lockErr  error
	isLocked bool

	syncs bool // sync -f is run, which takes long on a busy machine unless it is intercepted

	packageStatus string // that of the package zookeeper, as dpkg abbreviates it; "" without dpkg

	version  string // ZooKeeper's
	hidesIDs bool   // as members do that enforce authentication
}

func TestMain(m *testing.M) {
	// Without this, each connection would look for a server among the processes of the real machine.
	os.Setenv("ZOOCFGDIR", "/nonexistent")
	os.Exit(peertest.RunTests(m))
}

func newSimulated(t *testing.T) *simulated {
	port, err := freeport.NextRange(3)
	require.NoError(t, err)
	m := &simulated{
		T:        t,
		root:     t.TempDir(),
		roles:    [3]status.Mode{status.Follower, status.Leader, status.Follower},
		active:   map[string]string{oldUnit: zooKeeper},
		enabled:  map[string]bool{oldUnit: true},
		unsynced: map[string]bool{},
		broken:   map[string]bool{},
		loaded:   map[string]string{},
		atChange: func() {},
		atLock:   func() {},
	}
	m.append("/run/systemd/system/unit", "")
	m.append("/data/myid", "1")
	m.append("/data/version-2/acceptedEpoch", "0")
	m.append("/zoo.cfg", fmt.Sprintf(`dataDir=%s/data
initLimit=5
syncLimit=5
server.1=127.0.0.1:%d:%d;127.0.0.1:%d
server.2=127.0.0.2:1:2
server.3=127.0.0.3:1:2
`, m.root, port+1, port+2, port))
	m.process = process{
		ZooKeeper: inuse.ZooKeeper{PID: 7, Define: []string{"jute.maxbuffer=4000000"}},
		config:    m.root + "/zoo.cfg",
		workDir:   "/",
		uid:       os.Getuid(),
		gid:       os.Getgid(),
		started:   time.Now().Add(time.Hour), // after all that the test does to zoo.cfg
		ports:     []int{port},
		unit:      oldUnit,
	}
	return m
}

func (m *simulated) append(path, text string) {
	err := errors.Join(os.MkdirAll(filepath.Dir(m.root+path), 0o700),
		os.WriteFile(m.root+path, []byte(m.read(path)+text), 0o600))
	require.NoError(m, err)
}

func (m *simulated) setConfig(text string) {
	require.NoError(m, os.WriteFile(m.process.config, []byte(text), 0o600))
}

func (m *simulated) read(path string) string {
	text, _ := os.ReadFile(m.root + path)
	return string(text)
}

func (m *simulated) run(ctx context.Context, args ...string) (string, error) {
	name := args[len(args)-1]
	switch {
	case args[0] == "journalctl", args[1] == "reset-failed":
		return "", nil
	case args[0] == "dpkg-query", args[0] == "apt-mark":
		return m.runPackageTool(args)
	case args[0] == "sync" && m.syncs:
		return linux{}.run(ctx, args...)
	case args[0] == "sync":
		clear(m.unsynced)
		return "", nil
	case args[1] == "show":
		return m.show(name), nil
	case args[1] == "is-enabled" && m.enabled[name]:
		return "enabled\n", nil
	case args[1] == "is-enabled":
		return "disabled\n", errors.New("exit status 1")
	}
	m.atChange()
	defer m.atChange()
	switch args[1] {
	case "daemon-reload":
		m.reload()
	case "enable", "disable":
		m.unsynced[name], m.enabled[name] = m.enabled[name], args[1] == "enable"
	case "stop":
		delete(m.active, name)
	case "start":
		m.start(name)
	default:
		if args[0] == "systemctl" || m.broken[args[0]] {
			return "", fmt.Errorf("%v fails", args)
		}
		return linux{}.run(ctx, args...)
	}
	return "", nil
}

func (m *simulated) show(name string) (text string) {
	u := unit{"LoadState": "loaded", "ActiveState": "inactive", "FragmentPath": "/lib/" + name}
	if m.active[name] != "" {
		u["ActiveState"] = "active"
	}
	for key, value := range u {
		if !strings.Contains(m.properties, key) {
			text += lines(key + "=" + value)
		}
	}
	return text + m.properties
}

func (m *simulated) runs(server string) bool {
	return m.active[oldUnit] == server || m.active[packageUnit] == server
}

func (m *simulated) reload() {
	for _, name := range []string{oldUnit, packageUnit} {
		m.loaded[name] = m.read(conditionFile(name))
	}
	m.loaded[oldUnit] += m.read(oldDropIn)
}

func (m *simulated) start(name string) {
	server := zooKeeper
	if name == packageUnit || strings.Contains(m.loaded[name], "ExecStart=") {
		server = zebu
	}
	starts := !m.broken[server] && m.active[name] == ""
	for line := range strings.Lines(m.loaded[name]) {
		switch key, value, _ := strings.Cut(strings.TrimSpace(line), "="); key {
		case "Wants":
			m.start(value)
		case "ConditionPathExists":
			path, isNegated := strings.CutPrefix(value, "!")
			starts = starts && exists(m.root+path) != isNegated
		}
	}
	if starts {
		m.active[name] = server
	}
	if len(m.active) > 1 {
		m.Fatal("both servers run, want one")
	}
}

func (m *simulated) reboot() {
	clear(m.active)
	maps.Copy(m.enabled, m.unsynced)
	clear(m.unsynced)
	m.reload()
	for name, isEnabled := range m.enabled {
		if isEnabled {
			m.start(name)
		}
	}
	if len(m.active) == 0 {
		m.Fatal("no server runs after a boot, want one")
	}
}

func (m *simulated) zooKeepers() ([]*process, error) {
	if m.runs(zooKeeper) {
		return append([]*process{&m.process}, m.others...), nil
	}
	return nil, nil
}

func (m *simulated) checkUnused([]string) error {
	if len(m.active) > 0 {
		return errors.New("a server runs on the data")
	}
	return nil
}

func (m *simulated) status(context.Context, *connect.Target) (rows []statusreport.Server) {
	for i, role := range m.roles {
		rows = append(rows, statusreport.Server{
			Address: fmt.Sprintf("127.0.0.%d:%d", i+1, m.process.ports[0]),
			ID:      new(int64(i + 1)),
			Role:    role,
			Version: cmp.Or(m.version, "3.9.5"),
		})
		if m.hidesIDs {
			rows[i].ID = nil
		}
	}
	if m.runs(zebu) {
		rows[0].Version = "3.9.5-zebu"
	} else if !m.runs(zooKeeper) {
		rows[0].Role = statusreport.Down
	}
	return rows
}

func (m *simulated) doctor(
	ctx context.Context, t *connect.Target, _ conf.Options, _ int,
) *doctor.Report {
	m.report.Servers, m.report.Migration = m.status(ctx, t), &doctor.Verdict{}
	return &m.report
}

func (m *simulated) takeLock(
	_ context.Context, _ *connect.Target, addrs []string, _ proto.ServerID,
) (lock, error) {
	if strings.Contains(fmt.Sprint(addrs), "127.0.0.1:") {
		m.Errorf("the lock is held through %v, want only other members", addrs)
	}
	m.atLock()
	m.isLocked = m.lockErr == nil
	check := func(context.Context) error {
		m.atChange()
		if !m.isLocked {
			return proto.ErrSessionExpired
		}
		return nil
	}
	return lock{check, func() { m.isLocked = false }}, m.lockErr
}

// migrate runs the command, and returns its output with its error.
func (m *simulated) migrate(ctx context.Context, o Options) string {
	var out strings.Builder
	o.Out, o.CopyTo = ui.Results{W: &out}, cmp.Or(o.CopyTo, m.root+"/copies")
	if o.Confirm == nil {
		o.Confirm = func(context.Context, string) error { return nil }
	}
	if err := (&job{o, m, m.root}).execute(ctx); err != nil {
		fmt.Fprintln(&out, "error:", err)
	}
	return out.String()
}

// expect runs the command, whose output must have some parts.
func (m *simulated) expect(o Options, parts ...string) {
	m.Helper()
	out := m.migrate(m.Context(), o)
	for _, part := range parts {
		require.Contains(m, out, part)
	}
}

// requireOnly checks that ZooKeeper's unit alone is active and enabled, and that it runs a server.
func (m *simulated) requireOnly(want string) {
	m.Helper()
	require.Equal(m, map[string]string{oldUnit: want}, m.active)
	require.True(m, m.enabled[oldUnit] && !m.enabled[packageUnit], "enabled: %v", m.enabled)
	require.Equal(m, want == zebu, exists(m.root+aliasFile), "whether the alias exists")
	var files []string
	for _, pattern := range []string{stateDir + "/*", unitDir + "/*/*", "/zoo.cfg.*"} {
		found, _ := filepath.Glob(m.root + pattern)
		files = append(files, found...)
	}
	if want == zooKeeper && files != nil {
		m.Fatalf("got the files %v, want none", files)
	}
}
