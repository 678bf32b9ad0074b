package migrate

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/cmd/zebu/internal/connect"
	"zebu/cmd/zebu/internal/statusreport"
	"zebu/conf/checklist"
	"zebu/internal/monitor/status"
	"zebu/internal/text/ui"
	"zebu/proto"
	"zebu/test/harness/level"
	"zebu/test/harness/must"
	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
	"zebu/test/harness/wait"
)

func TestDefaultsOf34(t *testing.T) {
	m := newSimulated(t)
	m.version = "3.4.14"
	m.setConfig(strings.Replace(m.read("/zoo.cfg"), ";127.0.0.1:", "\nclientPortAddress=127.0.0.1\nclientPort=", 1))
	var atStart string
	m.atChange = func() { atStart = m.read("/zoo.cfg.options") }
	out := m.migrate(t.Context(), Options{})
	assert.Contains(t, out, "create2")
	assert.Equal(t, checklist.IsTemporary(m.root), strings.Contains(out, "temporary directory"))
	assert.Contains(t, atStart, trustEmpty)
	assert.NotContains(t, m.read("/zoo.cfg.options"), trustEmpty)
	assert.Contains(t, m.read("/zoo.cfg.options"), "ruok")
	m.expect(undo, "ZooKeeper is serving")
	m.requireOnly(zooKeeper)

	m.append("/zoo.cfg", wordsKey+"=srvr\n")
	assert.NotContains(t, m.migrate(t.Context(), Options{DryRun: true}), "ruok")
	m.append("/data/version-2/log.5", "")
	m.expect(Options{}, "may be missing the first transactions", "Nothing was changed")
}

func TestBehaviourOfOldReleases(t *testing.T) {
	for version, want := range map[string][]string{
		"3.4.13": {"exists still", "getAcl", "zk_followers"},
		"3.5.9":  {"exists still", "zk_followers"},
		"3.8.3":  {"exists still"},
		"3.8.4":  nil,
		"3.9.1":  {"exists still"},
		"3.9.2":  nil,
	} {
		m := newSimulated(t)
		m.version = version
		out := m.migrate(t.Context(), Options{})
		for _, text := range []string{"exists still", "getAcl", "zk_followers"} {
			assert.Equal(t, slices.Contains(want, text), strings.Contains(out, text), "%s: %s", version, text)
		}
		assert.Equal(t, want != nil, strings.Contains(m.read("/zoo.cfg.options"), "-Dzebu.exists.skipACL=true"), version)
		assert.Equal(t, is34(version), strings.Contains(m.read("/zoo.cfg.options"), wordsKey), version)
	}
}

func TestSecondRunKeepsTheOldBehaviour(t *testing.T) {
	m := newSimulated(t)
	m.version = "3.4.14"
	e := must.Get((&job{Options{}, m, m.root}).examine(t.Context(), &m.process, nil))(t)
	require.NoError(t, (&job{root: m.root}).save(&e.plan, replacing))
	require.NoError(t, e.writeOptions())
	m.expect(Options{}, "zebu is serving")
	for _, option := range []string{"zebu.exists.skipACL=true", "ruok", "admin.enableServer=false"} {
		assert.Contains(t, m.read("/zoo.cfg.options"), option)
	}
}

func TestUnknownRelease(t *testing.T) {
	m := newSimulated(t)
	m.version = "UNKNOWN"
	m.expect(Options{DryRun: true}, "does not report a known release", "Verdict:   ready")
	m.roles[0] = statusreport.Looking
	m.expect(Options{}, "cannot determine ZooKeeper's release", "Nothing was changed")
}

func TestNewerSettingBlocksTheMigration(t *testing.T) {
	m := newSimulated(t)
	m.version = "3.6.4"
	m.append("/zoo.cfg", "clientTcpKeepAlive=true\n")
	m.expect(Options{DryRun: true}, "ignores clientTcpKeepAlive=true", "Verdict:   ready")
	m.append("/zoo.cfg", "enforceQuota=true\n")
	m.expect(Options{}, "zoo.cfg:8: ZooKeeper 3.6.4 ignores enforceQuota=true", "Nothing was changed")
	m.version = "3.6.4-amzn-1"
	m.expect(Options{}, "enforceQuota=true, which only some vendors'", "keep it",
		"Nothing was changed")
}

func TestUndoRefusesWhatTheOldReleaseCannotJoin(t *testing.T) {
	for _, tt := range []struct{ version, file, text, want string }{
		{"3.4.14", "/zoo.cfg", "", "cannot read the server lines"},
		{"3.4.14", "/zoo.cfg", "dynamicConfigFile=/dynamic\n", "would run standalone"},
		{"3.5.9", "/zoo.cfg", "multiAddress.enabled=true\n", "ignores multiAddress.enabled"},
		{"3.5.9-amzn-1", "/zoo.cfg", "multiAddress.enabled=true\n", "check that this one does"},
		{"3.9.5", "/zoo.cfg", "server.4=127.0.0.4:1:2:observer;3;4\n", "secure client address"},
		{"3.5.9", "/data/version-2/snapshot.5.gz", "", "cannot read the compressed"},
		{"3.8.0", "/zoo.cfg", provider, "builds lack: remove it"},
		{"3.8.0", "/zoo.cfg", "secureClientPort=2281\n", "needs serverCnxnFactory="},
		{"3.8.0", "/zoo.cfg", "ssl.trustStore.location=/\n", "ssl.trustStore.location is a directory"},
		{"3.8.0", "/zoo.cfg", "secureClientPort=2281\n", "netty-codec.jar"},
		{"3.8.0", "/zoo.cfg", "secureClientPort=2281\nserverCnxnFactory=" +
			strings.Replace(nettyFactory, "Netty", "NIO", 1), "needs serverCnxnFactory="},
		{"3.8.0", "/zoo.cfg", "ssl.trustStore.location=/ca.crt\n", "set ssl.trustStore.type"},
		{"3.8.0", "/zoo.cfg", "ssl.quorum.keyStore.location=/a.pfx\n", "quorum.keyStore.type"},
		{"3.8.0", "/zoo.cfg", "ssl.keyStore.location=/a.pem\nssl.keyStore.keyLocation=/tls.key\n",
			"ssl.keyStore.keyLocation is"},
		{"3.9.5", "/zoo.cfg", "autopurge.purgeInterval=30m\n", "whole number of hours"},
		{"3.8.0", "/zoo.cfg", "autopurge.purgeInterval=1d\n", "whole number of hours"},
		{"3.8.0", "/zoo.cfg", "maxClientCnxns=0x10\n", "write maxClientCnxns=16"},
		{"3.8.0", "/zoo.cfg", "cnxTimeout=0x100\n", "write cnxTimeout=256"},
		{"3.8.0", "/zoo.cfg", "reconfigEnabled=false\u00a0\n", "write reconfigEnabled=false"},
	} {
		m := newSimulated(t)
		m.version = tt.version
		m.expect(Options{}, "zebu is serving")
		m.append(tt.file, tt.text)
		m.expect(undo, tt.want)
		m.requireOnly(zebu)
	}
}

const provider = providerKey + "=org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider\n"

func TestUndoAcceptsSettingsThatZooKeeperCanStartWith(t *testing.T) {
	for _, tt := range []struct{ version, before, after, want string }{
		{"3.8.0", provider, "", "unless this ZooKeeper has run with it"},
		{"3.5.9", "", provider, ""},
		{"3.8.0", "", "secureClientPort=2281\nserverCnxnFactory=" + nettyFactory + "\n",
			"netty-codec.jar"},
		{"3.8.0", "", "ssl.trustStore.location=/ca.crt\nssl.trustStore.type=PEM\n", ""},
		{"3.8.0", "", "ssl.keyStore.location=/a.p12\nssl.trustStore.location=/ca.pem\n", ""},
		{"3.8.0", "", "autopurge.purgeInterval=24\nsnapCount=0x1000\n", ""},
		{"3.10.0", "", "autopurge.purgeInterval=30m\n", ""},
	} {
		m := newSimulated(t)
		m.version = tt.version
		m.process.ports = append(m.process.ports, 7000)
		m.append("/zoo.cfg", tt.before)
		m.expect(Options{}, "zebu is serving")
		m.append("/zoo.cfg", tt.after)
		m.expect(undo, tt.want, "ZooKeeper is serving")
	}
}

func TestUndoRefusesAfterTheServerLinesAreGone(t *testing.T) {
	for _, tt := range []struct {
		role status.Mode
		line string
	}{
		{status.Follower, ""},
		{status.Leader, ""},
		{status.Follower, "standaloneEnabled=false\n"},
	} {
		m := newSimulated(t)
		m.expect(Options{}, "zebu is serving")
		m.roles[0] = tt.role
		onlyThisServer, _, _ := strings.Cut(m.read("/zoo.cfg"), "server.2")
		m.setConfig(onlyThisServer + tt.line)
		m.expect(undo, "restore its server lines")
		m.requireOnly(zebu)
	}
}

func TestUndoStopsStandaloneZooKeeper(t *testing.T) {
	m := newSimulated(t)
	m.expect(Options{}, "zebu is serving")
	m.atChange = func() {
		m.roles[0] = status.Follower
		if m.runs(zooKeeper) {
			m.roles[0] = status.Standalone
		}
	}
	m.expect(undo, "ran standalone", "zebu is serving again")
	m.requireOnly(zebu)
}

// host has real servers, and a simulated systemd.
type host struct {
	linux
	systemd *simulated
	e       *peertest.Ensemble
	id      int
	old     peers.Factory
}

// defaultWords removes the whitelist that test servers have.
type defaultWords struct{ peers.Factory }

func (f defaultWords) Command(cfg string, properties []string) *exec.Cmd {
	text, _ := os.ReadFile(cfg)
	os.WriteFile(cfg, []byte(strings.Replace(string(text), wordsKey+"=*\n", "", 1)), 0o644)
	return f.Factory.Command(cfg, properties)
}

// startHosts starts n servers with the same client port, as on separate machines.
func startHosts(t *testing.T, version string, n int) (e *peertest.Ensemble, hosts []*host) {
	old, err := peers.OldApache(t.Context(), version)
	peertest.RequirePeer(t, err)
	e = peertest.NewEmptyEnsemble(t, "initLimit=60", "syncLimit=30", "maxSessionTimeout=60000")
	e.OmitClientAddrs, e.KeepConfig, e.Standalone = true, true, n == 1
	for range n {
		m := e.AddServer(defaultWords{old})
		m.Host = fmt.Sprint("127.0.0.", m.ID)
		m.ClientHost, m.ClientPort = m.Host, e.Member(1).ClientPort
		hosts = append(hosts, &host{must.Get(thisMachine())(t).(linux), newSimulated(t), e, m.ID, old})
	}
	require.NoError(t, e.LaunchAll())
	e.AwaitServing(e.Running()...)
	return e, hosts
}

func (h *host) run(ctx context.Context, args ...string) (string, error) {
	out, err := h.systemd.run(ctx, args...)
	switch m := h.e.Member(h.id); {
	case args[1] == "stop" && m.Server != nil:
		h.e.Stop(h.id)
	case args[1] == "start" && m.Server == nil:
		m.Factory = h.old
		if h.systemd.runs(zebu) {
			m.Factory = peertest.Zebu(h.e.T)
		}
		h.e.Launch(h.id)
	}
	return out, err
}

func (h *host) zooKeepers() ([]*process, error) {
	all, err := h.linux.zooKeepers()
	p := find(all, func(p *process) bool { return p.config == h.e.Member(h.id).Dir+"/zoo.cfg" })
	if p == nil {
		return nil, err
	}
	p.unit, p.otherPrograms = oldUnit, nil
	return []*process{p}, err
}

func (h *host) expect(o Options, want string) {
	h.e.T.Helper()
	var out strings.Builder
	o.Out, o.CopyTo, o.Wait = ui.Results{W: &out}, h.systemd.root+"/copies", time.Minute
	o.Servers, o.MaxNodes = connect.Options{Timeout: 20 * time.Second}, 100
	o.Confirm = func(context.Context, string) error { return nil }
	err := (&job{o, h, h.systemd.root}).execute(h.e.T.Context())
	require.Contains(h.e.T, fmt.Sprint(out.String(), err), want)
}

// TestOldReleases replaces all members, and rolls them back, under one session.
func TestOldReleases(t *testing.T) {
	level.NeedLong(t)
	for _, version := range peers.OldReleases {
		t.Run(version, func(t *testing.T) {
			e, hosts := startHosts(t, version, 3)
			c := peertest.Connect(t, time.Minute, e.Addrs()...)
			paths := []string{c.MustCreate("/n", "", zk.FlagEphemeral)}
			for i, want := range []string{"zebu is serving as", "ZooKeeper is serving and"} {
				for _, h := range hosts {
					h.expect(Options{Undo: i == 1}, want)
					e.AwaitServing(1, 2, 3)
					wait.NoError(t, "a write", func() error {
						path, err := c.Create("/n", nil, zk.FlagSequence, peertest.WorldACL)
						if err == nil {
							paths = append(paths, path)
						}
						return err
					})
					ruok, _ := peers.FourLetterWord(e.Member(h.id).Addr(), "ruok")
					assert.Equal(t, is34(version), ruok == "imok", ruok)
				}
			}
			e.RequireSameData()
			assert.False(t, c.Expired())
			for _, path := range paths {
				_, _, err := c.Get(path)
				assert.NoError(t, err, path)
			}
		})
	}
}

// Each lock is new, so Curator looks for its parent, which lets clients only create nodes.
func TestCuratorLockBelowProtectedParent(t *testing.T) {
	level.NeedLong(t)
	jars, err := peers.CuratorJars(t.Context())
	peertest.RequirePeer(t, err)
	classPath := peertest.CompileJava(t, "../../../../test/interop/recipes/RecipesDriver.java", peers.ClassPath(jars))
	e, hosts := startHosts(t, "3.6.4", 3)
	must.Get(peertest.Connect(t, time.Minute, e.Addrs()...).Create("/team", nil, 0, zk.WorldACL(zk.PermCreate)))(t)
	locks := 0
	lockOnEachServer := func() {
		for _, addr := range e.Addrs() {
			locks++
			curator := exec.Command("java", "-XX:TieredStopAtLevel=1", "-cp", classPath, "RecipesDriver", addr)
			curator.Stdin = strings.NewReader(fmt.Sprintf("try lock /team/lock%d\n", locks))
			require.Equal(t, "yes\n", string(must.Get(curator.Output())(t)), "lock %d", locks)
		}
	}
	lockOnEachServer()
	for _, h := range hosts {
		h.expect(Options{}, "zebu is serving as")
		e.AwaitServing(1, 2, 3)
		lockOnEachServer()
	}
}

func TestStandalone34(t *testing.T) {
	level.NeedLong(t)
	e, hosts := startHosts(t, "3.4.14", 1)
	h, m := hosts[0], e.Member(1)
	create := func(op proto.OpCode, path string) {
		require.NoError(t, peertest.WithSession(m, func(c *peertest.RawClient) error {
			_, err := c.MustCall(op, &proto.CreateRequest{Path: path, ACL: peertest.OpenACL})
			return err
		}))
	}
	create(proto.OpCreate, "/a")
	require.Empty(t, dataFiles(m.DataDir(), "snapshot."))
	h.expect(Options{}, "zebu is serving as")
	e.Kill(1)
	e.Start(1)
	create(proto.OpCreate2, "/a/b")
	h.expect(undo, `has a create2 of "/a/b"`)

	// The manual has this way out.
	e.Stop(1)
	delete(h.systemd.active, oldUnit)
	convert := exec.Command("sh", "-ec", `"$0" datadir for-zookeeper back --config zoo.cfg
		sed -i 's#/data$#/back#' zoo.cfg`, peertest.Zebu(t).Binary)
	convert.Dir = m.Dir
	out, err := convert.CombinedOutput()
	require.NoError(t, err, "%s", out)
	h.expect(undo, "ZooKeeper is serving and")
	create(proto.OpCreate, "/a/b/c")
}

func TestRefuses345(t *testing.T) {
	level.NeedLong(t)
	_, hosts := startHosts(t, "3.4.5", 1)
	hosts[0].expect(Options{}, "Migrate offline")
	hosts[0].systemd.requireOnly(zooKeeper)
}

func TestWordsStayAllowedOnlyWithoutAWhitelist(t *testing.T) {
	for _, tt := range []struct {
		version, line string
		want          bool
	}{
		{"3.5.2", "", true},
		{"3.5.3", "", false},
		{"3.4.14", wordsKey + "=srvr\n", false},
	} {
		m := newSimulated(t)
		m.append("/zoo.cfg", tt.line)
		e := examination{plan: plan{Config: m.process.config, Version: tt.version}}
		e.cfg = must.Get(e.load())(t)
		e.keepWords()
		assert.Equal(t, tt.want, len(e.Define) > 0, "%+v", tt)
	}
}

func TestSettingsThatDoNotPreventAnUndo(t *testing.T) {
	m := newSimulated(t)
	base := m.read("/zoo.cfg")
	for lines, version := range map[string]string{
		"secureClientPort=2281":                                      "3.4.14",
		"maxCnxns=0x10":                                              "3.5.9",
		"ssl.server.trustStore.location=/":                           "3.9.5",
		"metricsProvider.ssl.keyStore.location=/a.keystore":          "3.9.5",
		"ssl.trustStore.location=/dev/null\nssl.trustStore.type=PEM": "3.8.0",
	} {
		m.setConfig(base + lines)
		p := plan{Config: m.process.config, Version: version}
		assert.NoError(t, p.checkSettingsForZooKeeper(), lines)
	}
}
