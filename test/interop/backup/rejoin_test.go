//go:build unix

package backup

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/sys/vfs"
	"zebu/test/harness/certstest"
	"zebu/test/harness/must"
	"zebu/test/harness/peertest"
	"zebu/test/harness/wait"
)

const asSuper = "--auth=digest:super:test"

func (n *node) rejoin(code int, pattern string, flags ...string) {
	n.t.Helper()
	zebu(n.t, code, pattern, append([]string{"rejoin", "--config", n.path("zoo.cfg")}, flags...)...)
}

// startReconfigurable starts three servers whose lines have client ports. prepare may be nil.
func startReconfigurable(t *testing.T, prepare func(*peertest.Member)) (nodes []*node) {
	e := peertest.NewEmptyEnsemble(t, "tickTime=200", "initLimit=50", "syncLimit=20",
		"maxSessionTimeout=120000", "preAllocSize=64", "reconfigEnabled=true",
		"etcd.clientPortAddress=127.0.0.1")
	e.Properties = []string{peertest.SuperDigest}
	for range 3 {
		m := e.AddServer(peertest.Zebu(t))
		m.EtcdPort = peertest.FreePort(t)
		if prepare != nil {
			prepare(m)
		}
		nodes = append(nodes, &node{t: t, ensemble: e, member: m, client: m.Addr(), etcd: m.EtcdAddr()})
	}
	start(nodes...)
	e.KeepConfig = true
	return nodes
}

// recoverFirst makes the first server the only member. It has /kept, and the others have /lost too.
func recoverFirst(nodes []*node) {
	nodes[0].create("/kept")
	nodes[0].Kill()
	nodes[0].ensemble.AwaitLeader(timeout, nodes[1].member, nodes[2].member)
	nodes[1].create("/lost")
	killAll(nodes[1:]...)
	nodes[0].recover(0, "Done")
	nodes[0].ensemble.KeepConfig = true
	start(nodes[0])
}

func requireVoters(t *testing.T, nodes []*node, voters int) {
	t.Helper()
	for _, n := range nodes {
		wait.NoError(t, "the voters", func() error {
			text, _, err := n.connect().Get("/zookeeper/config")
			if err == nil && (strings.Count(string(text), "server.") != voters ||
				strings.Count(string(text), ":participant") != voters) {
				err = fmt.Errorf("the configuration is %s", text)
			}
			return err
		})
		n.require(map[string]bool{"/kept": true, "/lost": false})
	}
}

func TestRejoinAfterRecovery(t *testing.T) {
	t.Parallel()
	nodes := startReconfigurable(t, func(m *peertest.Member) {
		m.Lines = []string{"dataLogDir=" + filepath.Join(m.Dir, "txn")}
	})
	recoverFirst(nodes)
	second, third := nodes[1], nodes[2]

	before := second.logs()
	second.rejoin(0, "would be wiped.*would be added.*Nothing was changed", asSuper, "--dry-run")
	assert.Equal(t, before, second.logs(), "the dry run has changed the files")
	second.rejoin(0, "data/version-2/before-recovery.rejoin and .*txn/version-2/before-recovery.rejoin"+
		".*added to the ensemble as a voter.*IMMEDIATELY", asSuper)
	awaitStatus(t, nodes[0].client, "is looking")
	second.rejoin(1, "found no serving quorum.*this one too", asSuper)
	start(second)

	// The third server is a new machine with the original zoo.cfg.
	require.NoError(t, os.Rename(third.path("zoo.cfg.bak"), third.path("zoo.cfg")))
	for _, dir := range []string{"data", "txn"} {
		require.NoError(t, os.RemoveAll(third.path(dir)))
	}
	require.NoError(t, os.Mkdir(third.path("data"), 0o750))
	third.rejoin(2, "myid is missing or corrupt: add --id N", asSuper)
	third.rejoin(0, `"membership":"added".*"startAtOnce":false`, asSuper, "--id=3", "-o", "json")
	third.rejoin(0, "Done: start server 3", asSuper)
	start(third)
	requireVoters(t, nodes, 3)
	third.rejoin(1, "is a serving member", asSuper)
}

// The members refuse a server whose host has no line, also at the election port.
func TestRejoinWithTLS(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux has several loopback addresses")
	}
	t.Parallel()
	authority := certstest.Authority(t, "ca")
	nodes := startReconfigurable(t, func(m *peertest.Member) {
		m.Host = fmt.Sprint("127.0.0.", m.ID+1)
		dir := certstest.Dir(t, certstest.Member(t, authority, m.Host), authority)
		m.ClientHost = m.Host
		m.Lines = []string{
			"sslQuorum=true", "etcd.clientPortAddress=" + m.Host,
			"ssl.quorum.keyStore.location=" + dir, "ssl.quorum.trustStore.location=" + dir,
		}
	})
	recoverFirst(nodes)
	for _, n := range nodes[1:] {
		n.rejoin(0, "added to the ensemble", asSuper)
		start(n)
	}
	requireVoters(t, nodes, 3)
}

func TestRejoinAsRootRunsTheServerAsItsUser(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can give files away")
	}
	t.Parallel()
	const user = 4711
	nodes := startReconfigurable(t, nil)
	recoverFirst(nodes)
	dir := nodes[1].member.Dir
	require.NoError(t, vfs.ChownAll(dir, user, user))
	for parent := filepath.Dir(dir); len(parent) > len(os.TempDir()); parent = filepath.Dir(parent) {
		require.NoError(t, os.Chmod(parent, 0o755))
	}
	nodes[1].rejoin(0, "IMMEDIATELY", asSuper)
	require.NoError(t, filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		require.NoError(t, err)
		assert.EqualValues(t, user, must.Get(d.Info())(t).Sys().(*syscall.Stat_t).Uid, path)
		return nil
	}))
}

func TestRejoinWithoutRights(t *testing.T) {
	t.Parallel()
	nodes := startReconfigurable(t, nil)
	recoverFirst(nodes)
	second := nodes[1]
	second.rejoin(0, `has been wiped.*admin permissions are required.*reconfig -add "server.2=127`)
	start(second)
	second.rejoin(0, "keeps its data.*admin permissions are required")
	second.rejoin(0, "keeps its data.*added to the ensemble as a voter", asSuper)
	requireVoters(t, nodes[:2], 2)

	launchNodes(nodes[2])
	awaitStatus(t, nodes[2].client, "it does not vote")
	nodes[2].rejoin(1, "stop the server first", asSuper)
}

func TestRejoinOfARemovedObserver(t *testing.T) {
	t.Parallel()
	nodes := startReconfigurable(t, func(m *peertest.Member) { m.Observer = m.ID == 3 })
	admin, removed := nodes[0].connect(), nodes[2]
	require.NoError(t, admin.AddAuth("digest", []byte("super:test")))
	require.NoError(t, errorOf(admin.IncrementalReconfig(nil, []string{"3"}, -1)))
	wait.Until(t, "the stored removal", func() bool {
		return !contains(removed.path("zoo.cfg"), "dynamic.100000000") && contains(removed.path("zoo.cfg"), "dynamic.")
	})
	removed.Kill()
	removed.rejoin(0, "added to the ensemble as an observer", asSuper)
	start(removed)
	removed.ensemble.AwaitMode(3, "observer")
}

func TestRejoinWithAStaticConfiguration(t *testing.T) {
	t.Parallel()
	nodes := startEnsemble(t)
	recoverFirst(nodes)
	survivor := nodes[0]
	nodes[1].rejoin(0, "reconfigEnabled is not set.*other missing servers: 3")
	printed := zebu(t, 0, `zoo.cfg of server 1 with these, and restart it:\s+((?:server\S+\s+){3})`,
		"rejoin", nodes[2].path("zoo.cfg"))[1]
	survivor.Kill()
	text := must.Get(os.ReadFile(survivor.path("zoo.cfg")))(t)
	text = append(regexp.MustCompile(`server\.1=.*`).ReplaceAll(text, nil), printed...)
	require.NoError(t, os.WriteFile(survivor.path("zoo.cfg"), text, 0o600))
	start(nodes...)
	requireVoters(t, nodes, 3)
}

func TestRejoinAfterAMistakenRecovery(t *testing.T) {
	t.Parallel()
	for _, line := range []string{"reconfigEnabled=false", "reconfigEnabled=true"} {
		t.Run(line, func(t *testing.T) {
			t.Parallel()
			nodes := startEnsemble(t, line)
			mistaken := nodes[0]
			mistaken.create("/kept")
			killAll(nodes...)
			mistaken.recover(0, "Done")
			mistaken.ensemble.KeepConfig = true
			start(mistaken)
			mistaken.create("/lost")
			mistaken.Kill()
			mistaken.rejoin(1, "found no serving quorum", "--server", nodes[1].client)
			start(nodes[1:]...)
			mistaken.rejoin(1, "names no other server.*--server")
			mistaken.rejoin(0, "now has the ensemble's members.*Done: start server 1", "--server", nodes[1].client)
			start(mistaken)
			requireVoters(t, nodes, 3)
		})
	}
}

func TestRejoinOfADamagedMember(t *testing.T) {
	t.Parallel()
	nodes := startReconfigurable(t, nil)
	damaged := nodes[0]
	damaged.create("/kept")
	killAll(damaged, nodes[1])
	awaitStatus(t, nodes[2].client, "is looking")
	damaged.rejoin(1, "no other server has a leader.*Nothing was changed")
	start(nodes[1:2]...)
	damaged.ensemble.AwaitServing(3)
	for _, pattern := range []string{"data/version-2/*Epoch*", "data/version-2/log.*", "*zoo.cfg.dynamic.*"} {
		for _, path := range must.Get(filepath.Glob(damaged.path(pattern)))(t) {
			require.NoError(t, os.WriteFile(path, []byte("damaged"), 0o600))
		}
	}
	damaged.rejoin(0, "has been wiped.*Done: start server 1", "--server", nodes[1].client)
	damaged.rejoin(0, "This server is empty. .*Done: start server 1")
	start(damaged)
	requireVoters(t, nodes, 3)
	zebu(t, 0, `^Removed \S+/before-recovery.rejoin\s`, "datadir", "purge", "--kept", "-c", damaged.path("zoo.cfg"))
}
