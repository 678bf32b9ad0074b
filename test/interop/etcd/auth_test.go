package etcd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
	"zebu/test/harness/wait"
)

// startEtcd starts an etcd server with one member on free ports, and waits until it serves. It
// uses existing data in dir. It returns the endpoint.
func startEtcd(t *testing.T, dir string) string {
	t.Helper()
	client := launchEtcd(t, dir, "http")
	awaitEtcd(t, peertest.Etcdctl(t, client))
	return client
}

// launchEtcd starts such a server with additional flags. It does not wait until it serves.
func launchEtcd(t *testing.T, dir, scheme string, flags ...string) string {
	t.Helper()
	etcd := peertest.NewEtcdTool(t, "etcd")
	client, peer := freeAddress(t), freeAddress(t)
	log, err := os.Create(filepath.Join(t.TempDir(), "etcd.log"))
	require.NoError(t, err)
	cmd := exec.Command(etcd.Path, "--name=default", "--data-dir="+dir, "--listen-client-urls="+scheme+"://"+client, "--advertise-client-urls="+scheme+"://"+client,
		"--listen-peer-urls=http://"+peer, "--initial-advertise-peer-urls=http://"+peer, "--initial-cluster=default=http://"+peer, "--log-level=warn")
	cmd.Args = append(cmd.Args, flags...)
	cmd.Stdout, cmd.Stderr = log, log
	require.NoError(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Process.Kill() // it may have ended already
		_ = cmd.Wait()
		_ = log.Close()
	})
	return client
}

// startZebuEtcd starts a zebu server with the etcd API, and waits until it serves. It returns the
// endpoint of the etcd API.
func startZebuEtcd(t *testing.T) string {
	t.Helper()
	endpoint := launchZebuEtcd(t)
	awaitEtcd(t, peertest.Etcdctl(t, endpoint))
	return endpoint
}

// launchZebuEtcd starts such a server with additional lines in zoo.cfg. It does not wait until the
// etcd API serves.
func launchZebuEtcd(t *testing.T, lines ...string) string {
	t.Helper()
	endpoint := freeAddress(t)
	_, port, _ := strings.Cut(endpoint, ":")
	peertest.StartServer(t, peertest.Zebu(t), peers.Config{Dir: t.TempDir(), Extra: append(lines, "etcd.clientPort="+port, "etcd.clientPortAddress=127.0.0.1")})
	return endpoint
}

func freeAddress(t *testing.T) string { return fmt.Sprint("127.0.0.1:", peertest.FreePort(t)) }

// awaitEtcd waits until a server answers etcdctl.
func awaitEtcd(t *testing.T, shell peertest.EtcdTool) {
	t.Helper()
	wait.NoError(t, "an answer to etcdctl", func() error {
		_, stderr, ok := shell.Run(t.Context(), "get", "awaited")
		// An authentication error is an answer, too.
		if ok || strings.Contains(stderr, "user name is empty") {
			return nil
		}
		return errors.New(stderr)
	})
}

// authScript has the commands of administrators and users, including some that must fail.
const authScript = `
put a 1
put foo bar
put foo/x bar
auth enable
user add root:secret
user add root:other
user grant-role nobody root
role add r
role add r
role grant-permission r readwrite foo
role grant-permission r read foo/ foo0
role grant-permission r read z a
role get r
user add u:pw
user add cert --no-password
user grant-role u r
user get u
user list
auth enable
get foo
--user u:pw get foo
--user u:pw put foo baz --prev-kv
--user u:pw put foo/x baz
--user u:pw get --prefix foo/
--user u:pw get --prefix foo
--user u:pw del foo --prev-kv
--user u:bad get foo
--user cert:x get foo
--user u:pw user list
--user u:pw user get u --detail
--user u:pw user get root
--user u:pw role get r
--user u:pw role add mine
--user u:pw compact 2
--user u:pw alarm disarm
--user u:pw alarm list
--user u:pw member add x --peer-urls=http://127.0.0.1:1
--user u:pw lease list
lease grant 100
--user u:pw lease revoke 1
--user u:pw watch a
--user root:secret user delete root
--user root:secret user revoke-role root root
--user root:secret role revoke-permission r foo
--user u:pw put foo again
--user root:secret role grant-permission r --from-key=true readwrite y
--user u:pw get --from-key y
--user root:secret user revoke-role u r
--user u:pw get --from-key y
--user root:secret role delete r
--user root:secret role delete r
--user root:secret user delete u
--user u:pw get foo
--user root:secret auth status
--user root:secret auth disable
auth status
role list
get --from-key a --keys-only
`

// TestEtcdctlAuth runs the same commands on etcd and on zebu, and compares the output.
func TestEtcdctlAuth(t *testing.T) {
	t.Parallel()
	ours, theirs := peertest.Etcdctl(t, startZebuEtcd(t)), peertest.Etcdctl(t, startEtcd(t, filepath.Join(t.TempDir(), "etcd")))
	done := 0
	for _, line := range strings.Split(strings.TrimSpace(authScript), "\n") {
		args := strings.Fields(line)
		want := make(chan string, 1)
		go func() { want <- etcdctlOutput(t.Context(), theirs, args) }()
		got := etcdctlOutput(t.Context(), ours, args)
		if want := <-want; got != want {
			t.Errorf("etcdctl %s\n-- etcd:\n%s-- zebu:\n%s", line, want, got)
		}
		if strings.HasSuffix(got, "true\n") {
			done++
		}
	}
	if done < 25 {
		t.Errorf("only %d commands of the script succeeded", done)
	}
}

// TestEtcdctlSnapshot moves data from zebu to etcd: etcdctl saves a snapshot of zebu, and etcdutl
// restores it for etcd.
func TestEtcdctlSnapshot(t *testing.T) {
	t.Parallel()
	ours := peertest.Etcdctl(t, startZebuEtcd(t))
	must := func(s peertest.EtcdTool, args ...string) string {
		t.Helper()
		out, stderr, ok := s.Run(t.Context(), args...)
		require.True(t, ok, "%v: %s", args, stderr)
		return out
	}
	for _, line := range []string{
		"put a 1", "put a 2", "put b 3", "del b", "put c 4", "compact 3", "lease grant 1000", "user add root:secret", "role add r",
		"role grant-permission r read a", "user add u:pw", "user grant-role u r", "auth enable",
	} {
		must(ours, strings.Fields(line)...)
	}
	dir := t.TempDir()
	saved, restored := filepath.Join(dir, "snapshot"), filepath.Join(dir, "etcd")
	must(ours, "--user=root:secret", "snapshot", "save", saved)
	out := must(peertest.Etcdutl(t), "snapshot", "status", saved, "-w", "fields")
	assert.Contains(t, out, `"Revision" : 6`)
	assert.Contains(t, out, `"Keys" : 2`)
	endpoint := freeAddress(t)
	must(peertest.Etcdutl(t), "snapshot", "restore", saved, "--data-dir="+restored, "--initial-cluster=default=http://"+endpoint, "--initial-advertise-peer-urls=http://"+endpoint)
	theirs := peertest.Etcdctl(t, startEtcd(t, restored))
	for _, line := range []string{
		"--user=root:secret get --from-key a --rev=3",
		"--user=root:secret get --from-key a -w fields", "--user=root:secret get a --rev=2", "--user=u:pw get a", "--user=u:pw get c",
		"--user=root:secret lease list", "--user=root:secret role get r", "--user=root:secret user get u",
	} {
		want, got := etcdctlOutput(t.Context(), ours, strings.Fields(line)), etcdctlOutput(t.Context(), theirs, strings.Fields(line))
		assert.NotContains(t, want, "fork/exec", "etcdctl %q has not started", line)
		for _, own := range []string{"MemberID", "ClusterID", "RaftTerm"} {
			want, got = withoutField(want, own), withoutField(got, own)
		}
		if got != want {
			t.Errorf("etcdctl %s\n-- zebu:\n%s-- etcd of its snapshot:\n%s", line, want, got)
		}
	}
}

// withoutField removes the line of a field from the output of etcdctl -w fields.
func withoutField(text, field string) string {
	lines := strings.Split(text, "\n")
	return strings.Join(slices.DeleteFunc(lines, func(l string) bool { return strings.HasPrefix(l, `"`+field+`"`) }), "\n")
}

// etcdctlOutput returns the output of etcdctl without its log messages.
func etcdctlOutput(ctx context.Context, s peertest.EtcdTool, args []string) string {
	ctx, cancel := context.WithTimeout(ctx, 2*peertest.EtcdctlTimeout)
	defer cancel()
	out, stderr, ok := s.Run(ctx, args...)
	var lines []string
	for _, line := range strings.Split(stderr, "\n") {
		if line != "" && !strings.HasPrefix(line, "{") {
			lines = append(lines, line)
		}
	}
	return fmt.Sprintf("%s%s\nsuccess: %v\n", out, strings.Join(lines, "\n"), ok)
}
