package etcd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
)

// fence saves a cluster, and leaves a refused put in its log.
func fence(t *testing.T, m *peers.EtcdMember) (snapshot string) {
	t.Helper()
	dir := t.TempDir()
	awaitSuccess(t, "fence-etcd", func(context.Context) error { // an election can lose a request
		out, err := fenceInShell(t, m, dir, `"$@"`)
		if err != nil {
			awaitDisarm(t, m)
			return fmt.Errorf("%w: %s", err, out)
		}
		assert.Contains(t, out, "etcdctl alarm disarm")
		return nil
	})
	requireFenced(t, m)
	return dir + "/etcd.db"
}

// fenceInShell runs a script in which "$@" is the command that saves m in dir.
func fenceInShell(t *testing.T, m *peers.EtcdMember, dir, script string) (string, error) {
	t.Helper()
	out, err := exec.Command("sh", "-c", script, "sh", peertest.Zebu(t).Binary,
		"fence-etcd", dir+"/etcd.db", "--timeout=1m", "--endpoints", m.ClientURL).CombinedOutput()
	return string(out), err
}

func requireFenced(t *testing.T, m *peers.EtcdMember) {
	t.Helper()
	c := connectTo(t, m.ClientURL, nil)
	awaitSuccess(t, "the refusal of a put", func(ctx context.Context) error {
		_, err := c.Put(ctx, "refused", "v")
		require.Error(t, err, "a put behind the fence")
		if err == rpctypes.ErrCorrupt {
			return nil
		}
		return err
	})
}

func disarm(t *testing.T, m *peers.EtcdMember) {
	t.Helper()
	requireFenced(t, m)
	awaitDisarm(t, m)
}

func awaitDisarm(t *testing.T, m *peers.EtcdMember) {
	t.Helper()
	ctl := peertest.Etcdctl(t, m.ClientURL)
	awaitSuccess(t, "alarm disarm", func(context.Context) error {
		if _, stderr, ok := ctl.Run(t.Context(), "alarm", "disarm"); !ok {
			return errors.New(stderr)
		}
		return nil
	})
}

func TestFenceThatSavesNothing(t *testing.T) {
	t.Parallel()
	etcd, zebu := programs(t)
	for _, program := range []string{etcd, zebu} {
		m, dir := newMembers(t, "http", 1)[0], t.TempDir()
		startMembers(t, program, nil, m)
		c := connectTo(t, m.ClientURL, nil)
		putKey(t, c, "a")
		wantFailure := func(before, message string, alarms int) {
			t.Helper()
			out, err := fenceInShell(t, m, dir, before+`; exec "$@"`)
			assert.Error(t, err)
			assert.Contains(t, out, message)
			list, err := c.AlarmList(t.Context())
			require.NoError(t, err)
			assert.Len(t, list.Alarms, alarms)
			files, _ := os.ReadDir(dir)
			assert.Empty(t, files)
		}
		wantFailure("ulimit -f 1", "fence is lifted", 0)

		_, err := pb.NewMaintenanceClient(c.ActiveConnection()).Alarm(t.Context(),
			&pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, Alarm: pb.AlarmType_CORRUPT})
		require.NoError(t, err)
		wantFailure("true", "already active", 1)
	}
}

func TestUserThatPassesTheFenceStopsTheMove(t *testing.T) {
	t.Parallel()
	etcd, zebu := programs(t)
	m := newMembers(t, "http", 1)[0]
	startMembers(t, etcd, nil, m)
	fromEtcd(t, fence(t, m), filepath.Join(m.DataDir, "zebu"))
	mustRun(t, peertest.Etcdctl(t, m.ClientURL), "user", "add", "late", "--no-password")
	m.End(os.Kill)
	requireStartError(t, m, zebu, "has later writes")
}

// The certificate of --auto-tls has no CA, and often only the name 0.0.0.0.
func TestFenceWithSelfSignedCertificate(t *testing.T) {
	t.Parallel()
	etcd, _ := programs(t)
	m := newMembers(t, "https", 1)[0]
	startMembers(t, etcd, []string{"--auto-tls", "--peer-auto-tls"}, m)
	const variable = "ETCDCTL_INSECURE_SKIP_TLS_VERIFY="
	for _, tt := range []struct{ script, want string }{
		{`"$@"`, "failed to verify certificate"},
		{variable + `false "$@"`, "failed to verify certificate"},
		{variable + `maybe "$@"`, "expected true or false"},
		{variable + `true "$@"`, "refuses writes now"},
		{`"$@" --insecure-skip-tls-verify`, "already active"},
	} {
		out, _ := fenceInShell(t, m, t.TempDir(), tt.script)
		assert.Contains(t, out, tt.want, tt.script)
	}
}

func TestFenceThatCannotPrintSaysThatItStays(t *testing.T) {
	t.Parallel()
	etcd, _ := programs(t)
	m := newMembers(t, "http", 1)[0]
	startMembers(t, etcd, nil, m)
	out, err := fenceInShell(t, m, t.TempDir(), `"$@" 1</dev/null`)
	assert.Error(t, err)
	assert.Contains(t, out, "refuses writes now")
	requireFenced(t, m)
}
