package main

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/cmd/zebu/internal/statusreport"
	"zebu/test/harness/certstest"
	"zebu/test/harness/freeport"
	"zebu/test/harness/wait"
)

// sameHost is an ensemble on one host whose server lines have no client ports.
type sameHost struct{ base int }

func (e sameHost) client(id int) string { return fmt.Sprint(loopback, ":", e.base+id-1) }
func (e sameHost) admin(id int) string  { return fmt.Sprint("http://", loopback, ":", e.base+2+id) }

// startSameHost starts three members, and waits until each knows the others.
func startSameHost(t *testing.T) sameHost {
	t.Helper()
	base, err := freeport.NextRange(12)
	require.NoError(t, err)
	e, lines := sameHost{base}, "initLimit=20\nsyncLimit=20\nadmin.commandURL=/zk\n"
	for id := 1; id <= 3; id++ {
		lines += fmt.Sprintf("server.%d=%s:%d:%d\n", id, loopback, base+5+id, base+8+id)
	}
	for id := 1; id <= 3; id++ {
		startServer(t, id, lines+fmt.Sprintf("clientPortAddress=%[1]s\nclientPort=%[2]d\n"+
			"admin.serverAddress=%[1]s\nadmin.serverPort=%[3]d\n", loopback, base+id-1, base+2+id),
		).Await(t, "The console is at "+e.admin(id)+"/console/\n")
	}
	for id := 1; id <= 3; id++ {
		wait.Until(t, "all members", func() bool {
			r := queryStatus(t, "--server", e.client(id))
			return r.Healthy && r.Leader != "" && len(r.Servers) == 3
		})
	}
	return e
}

func queryStatus(t *testing.T, args ...string) (r statusreport.Report) {
	t.Helper()
	out, _ := runCommand(t, append([]string{"status", "--timeout=1m", "-o", "json"}, args...)...)
	require.NoError(t, json.Unmarshal([]byte(out), &r), "out: %s", out)
	return r
}

func TestOneMemberIsEnough(t *testing.T) {
	e := startSameHost(t)
	follower := 1
	if queryStatus(t, e.client(1)).Leader == e.client(1) {
		follower = 2
	}
	for _, name := range []string{e.admin(follower), strings.TrimPrefix(e.admin(follower), "http://")} {
		r := queryStatus(t, name)
		assert.True(t, r.Healthy, "from %s", name)
		assert.Len(t, r.Servers, 3, "from %s", name)
	}
	r := queryStatus(t, e.client(follower), "--only")
	assert.True(t, r.Healthy, "--only")
	assert.Len(t, r.Servers, 1, "--only")
	backups := filepath.Join(t.TempDir(), "backups")
	t.Setenv("ZEBU_SERVER", e.client(follower))
	for _, c := range [][2]string{
		{"cli create /saved", "Created"},
		{"backup " + backups, "Saved the state"},
		{"backup -n --keep 1 " + backups, "Would remove " + backups},
		{"backup -o json " + backups, `"event":"saved"`},
		{"restore --list -o json " + backups, `"path":"` + backups + "/000001"},
		{"restore -n -o json --old " + e.client(1) + " " + backups, `"differences":{`},
		{"cli create -p /a/b/c", "Created /a/b/c"},
		{"copy /a /copy -o json", `"created":3`},
		{"doctor --timeout=1m", e.client(3)},
		{fmt.Sprint("move-leader --to ", follower), fmt.Sprintf("to server %d.", follower)},
	} {
		if out, _ := run(t, strings.Fields(c[0])...); !strings.Contains(out, c[1]) {
			t.Errorf("zebu %s: want %q in\n%s", c[0], c[1], out)
		}
	}
	saved, _ := filepath.Glob(filepath.Join(backups, "000001-*"))
	require.Len(t, saved, 1)
	name := filepath.Base(saved[0])
	for _, at := range []string{name, strings.TrimPrefix(name, "000001-")} {
		out, code := run(t, "restore", backups, "--dry-run", "--new-clients", "--time", at)
		assert.Zero(t, code, out)
	}
	out, code := run(t, "move-leader", "--cacert", certificateDir(t), "--auth=digest:a:b",
		"--server", e.admin(1))
	assert.Equal(t, 2, code, out)
	assert.Contains(t, out, "without TLS")
}

func certificateDir(t *testing.T) string {
	root := certstest.Authority(t, "root")
	return certstest.Dir(t, certstest.Client(t, root, "joe"), root)
}

func TestWatchInterval(t *testing.T) {
	for line, want := range map[string]string{
		"zk1 --watch 1s zk2": "1s [zk1 zk2]",
		"-w 500ms":           "500ms []",
		"--watch 3":          "3s []",
		"--watch zk1":        "2s [zk1]",
		"--watch=5s 1s":      "5s [1s]",
		"zk1":                "0s [zk1]",
	} {
		cmd, watch := &cobra.Command{}, watchFlag{}
		watch.add(cmd)
		err := cmd.ParseFlags(strings.Fields(line))
		args, parseErr := watch.parse(cmd.Flags().Args())
		got := fmt.Sprint(watch.every, args)
		assert.Equal(t, want, got, line)
		require.NoError(t, err, line)
		assert.NoError(t, parseErr, line)
	}
}

func TestStatusWithoutClientPort(t *testing.T) {
	base, err := freeport.NextRange(3)
	require.NoError(t, err)
	dir, url := t.TempDir(), func(n int) string { return fmt.Sprint("http://", loopback, ":", base+n) }
	writeAt(t, dir+"/zoo.cfg", fmt.Sprintf("admin.enableServer=true\nadmin.serverAddress=%s\nadmin.serverPort=%d\n", loopback, base))
	member := exec.CommandContext(t.Context(), os.Args[0], "etcd", "--data-dir", dir+"/data", "--zookeeper-config", dir+"/zoo.cfg",
		"--listen-client-urls", url(1), "--advertise-client-urls", url(1), "--listen-peer-urls", url(2),
		"--initial-advertise-peer-urls", url(2), "--initial-cluster", "default="+url(2))
	member.Env = append(os.Environ(), programVariable+"=1")
	require.NoError(t, member.Start())
	t.Cleanup(func() { _ = member.Wait() })
	wait.Until(t, "the leader", func() bool { return queryStatus(t, url(0)).Leader == url(0) })
}
