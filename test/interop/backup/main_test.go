//go:build unix

package backup

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"zebu/proto"
	"zebu/storage/backup"
	"zebu/test/harness/level"
	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
	"zebu/test/harness/wait"
)

const timeout = 2 * time.Minute

func TestMain(m *testing.M) {
	level.PackageNeedsAll()
	useTestCredentials()
	os.Exit(peertest.RunTests(m))
}

func errorOf[T any](_ T, err error) error { return err }

func timeoutContext(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	t.Cleanup(cancel)
	return ctx
}

// node is a server that keeps its ports and its directory when it starts again.
type node struct {
	*peers.Server
	t                   *testing.T
	ensemble            *peertest.Ensemble
	member              *peertest.Member
	client, admin, etcd string
}

func loopback(port int) string { return fmt.Sprintf("127.0.0.1:%d", port) }

// startNodes starts an ensemble, or a standalone server if size is 1.
func startNodes(t *testing.T, size int, lines []string) (nodes []*node) {
	e := peertest.NewEmptyEnsemble(t,
		"tickTime=200", "initLimit=50", "syncLimit=20", "maxSessionTimeout=120000", "preAllocSize=64",
		"admin.enableServer=true", "admin.serverAddress=127.0.0.1", "etcd.clientPortAddress=127.0.0.1",
		"zebu.admin.anonymous=allow")
	e.Properties = []string{peertest.SuperDigest}
	e.Standalone, e.OmitClientAddrs = size == 1, true
	for range size {
		m, admin := e.AddServer(peertest.Zebu(t)), peertest.FreePort(t)
		m.EtcdPort = peertest.FreePort(t)
		m.Lines = append([]string{fmt.Sprint("admin.serverPort=", admin)}, lines...)
		nodes = append(nodes, &node{
			t:        t,
			ensemble: e,
			member:   m,
			client:   m.Addr(),
			admin:    loopback(admin),
			etcd:     m.EtcdAddr(),
		})
	}
	start(nodes...)
	return nodes
}

func startNode(t *testing.T, lines ...string) *node { return startNodes(t, 1, lines)[0] }

func startEnsemble(t *testing.T, lines ...string) []*node { return startNodes(t, 3, lines) }

func start(nodes ...*node) {
	for _, n := range nodes {
		n.ensemble.Launch(n.member.ID)
		n.Server = n.member.Server
	}
	for _, n := range nodes {
		n.ensemble.AwaitServing(n.member.ID)
	}
}

func admins(nodes []*node) string {
	var list []string
	for _, n := range nodes {
		list = append(list, n.admin)
	}
	return strings.Join(list, ",")
}

func (n *node) path(name string) string { return filepath.Join(n.member.Dir, name) }

// removeData kills the server and removes its data.
func (n *node) removeData() {
	n.Kill()
	require.NoError(n.t, os.RemoveAll(n.path("data/version-2")))
}

// restore replaces the data of the server. It does not start it.
func (n *node) restore(dir string, flags ...string) {
	n.removeData()
	zebu(n.t, 0, "Done.", append([]string{"restore", dir, "-c", n.path("zoo.cfg")}, flags...)...)
}

func (n *node) connect() *peertest.Client { return peertest.Connect(n.t, timeout, n.client) }

func (n *node) connectEtcd(user, password string) *clientv3.Client {
	c, err := clientv3.New(clientv3.Config{
		Endpoints:   []string{n.etcd},
		Username:    user,
		Password:    password,
		Logger:      zap.NewNop(),
		DialTimeout: timeout,
	})
	require.NoError(n.t, err)
	n.t.Cleanup(func() { c.Close() })
	return c
}

// create creates a znode in a new session and returns its zxid.
func (n *node) create(path string) proto.Zxid {
	c := n.connect()
	defer c.Close()
	_, stat, err := c.Exists(c.MustCreate(path, "", 0))
	require.NoError(n.t, err)
	peertest.AwaitWritten(n.t, n.path("*/version-2/log.*"), path)
	return proto.Zxid(stat.Czxid)
}

// sameData matches the report of a restore that changes no znode and no key. Sessions may differ,
// because the tests open and close some while a backup runs.
const sameData = `(same data|Differences from now[^\n]*\n  sessions:[^\n]*\n(    [^\n]*\n)*\n)`

// dump returns all znodes and keys with their metadata.
func (n *node) dump() map[string]string {
	w, err := peertest.ConnectRaw(n.client, timeout)
	require.NoError(n.t, err)
	defer w.Close()
	require.NoError(n.t, w.Auth("digest", "super:test"))
	all, err := peertest.DumpTree(w)
	require.NoError(n.t, err)
	delete(all, "/zookeeper/config")
	keys, err := n.connectEtcd("", "").Get(timeoutContext(n.t), "", clientv3.WithPrefix())
	require.NoError(n.t, err)
	for _, kv := range keys.Kvs {
		all["etcd "+string(kv.Key)] = kv.String()
	}
	return all
}

// process is a running zebu command.
type process struct {
	t    *testing.T
	cmd  *exec.Cmd
	file string
}

func launch(t *testing.T, args ...string) *process {
	return launchUntil(timeoutContext(t), t, args...)
}

func launchUntil(ctx context.Context, t *testing.T, args ...string) *process {
	binary, dir := peertest.Zebu(t).Binary, t.TempDir()
	p := &process{t, exec.CommandContext(ctx, binary, args...), filepath.Join(dir, "output")}
	f, err := os.Create(p.file)
	require.NoError(t, err)
	defer f.Close()
	p.cmd.Dir, p.cmd.Stdout, p.cmd.Stderr = dir, f, f
	require.NoError(t, p.cmd.Start())
	t.Cleanup(func() {
		p.kill()
		t.Logf("zebu %s\n%s", strings.Join(args, " "), p.output())
	})
	return p
}

func (p *process) output() string {
	b, _ := os.ReadFile(p.file)
	return string(b)
}

func (p *process) await(text string) {
	p.t.Helper()
	wait.Until(p.t, text, func() bool { return strings.Contains(p.output(), text) })
}

// wait waits for the exit code. It returns the submatches of a pattern in the output.
func (p *process) wait(code int, pattern string) []string {
	p.t.Helper()
	p.cmd.Wait()
	out := p.output()
	match := regexp.MustCompile("(?s)" + pattern).FindStringSubmatch(out)
	if p.cmd.ProcessState.ExitCode() != code || match == nil || strings.ContainsAny(out, "\r\x1b") {
		p.t.Fatalf("%v: %v; want exit code %d and %q in\n%s", p.cmd.Args, p.cmd.ProcessState, code, pattern, out)
	}
	return match
}

func (p *process) stop() {
	p.t.Helper()
	require.NoError(p.t, p.cmd.Process.Signal(syscall.SIGTERM))
	p.wait(0, "The backup ends")
}

func (p *process) kill() {
	p.cmd.Process.Kill()
	p.cmd.Wait()
}

func zebu(t *testing.T, code int, pattern string, args ...string) []string {
	t.Helper()
	return launch(t, args...).wait(code, pattern)
}

func follow(t *testing.T, args ...string) *process {
	t.Helper()
	p := launch(t, append([]string{"backup", "--follow"}, args...)...)
	p.await("Following")
	return p
}

func backups(t *testing.T, dir string) []*backup.Backup {
	t.Helper()
	d, err := backup.Open(dir)
	require.NoError(t, err)
	return d.Backups
}

func awaitSaved(t *testing.T, dir string, z proto.Zxid) {
	t.Helper()
	wait.Until(t, "backup of "+z.String(), func() bool {
		list := backups(t, dir)
		return list[len(list)-1].Last.Zxid >= z
	})
}

// contains reports whether one of the files that match a pattern contains a text.
func contains(pattern, text string) bool {
	names, _ := filepath.Glob(pattern)
	for _, name := range names {
		if b, _ := os.ReadFile(name); strings.Contains(string(b), text) {
			return true
		}
	}
	return false
}
