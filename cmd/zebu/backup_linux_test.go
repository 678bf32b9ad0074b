package main

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/wait"
	"zebu/zebutest"
)

func expectAt(t *testing.T, server string, wantCode int, want string, args ...string) {
	t.Helper()
	out, code := run(t, append(args, "--timeout=1m", "--server", server)...)
	assert.Equal(t, wantCode, code, "%v: %s", args, out)
	assert.Contains(t, out, want, args)
}

func TestToolsNeedNoAdminServer(t *testing.T) {
	log := filepath.Join(t.TempDir(), "audit.log")
	s := zebutest.Start(t, "audit.enable=true", "zebu.audit.file="+log)
	for _, server := range []string{s.ConnectString(), "http://" + s.EtcdEndpoints()[0]} {
		expectAt(t, server, 0, "Saved the state", "backup", t.TempDir())
		expectAt(t, server, 0, "started at zxid", "events")
		expectAt(t, server, 0, "", "top", "--once")
		s.Restart()
	}
	lines, err := os.ReadFile(log)
	require.NoError(t, err)
	assert.Regexp(t, `user=unix:\S+\soperation=backup`, string(lines))
}

func TestSettingsRestrictTheSocket(t *testing.T) {
	for setting, want := range map[string]string{
		"zebu.admin.socket=false":      "it has no AdminServer",
		"admin.snapshot.enabled=false": "admin.snapshot.enabled is false",
	} {
		expectAt(t, zebutest.Start(t, setting).ConnectString(), 1, want, "backup", t.TempDir())
	}
}

func TestCredentialsChooseTheAdminServer(t *testing.T) {
	s := zebutest.Start(t, "admin.enableServer=true", "admin.serverPort=0")
	expectAt(t, s.ConnectString(), 0, "Saved the state", "backup", t.TempDir())
	expectAt(t, s.ConnectString(), 0, "Saved the state", "backup", t.TempDir(), "--etcd-user=a:b")
	expectAt(t, s.ConnectString(), 1, "access denied", "backup", t.TempDir(), "--auth=digest:a:b")
}

func TestMoveLeaderThroughSockets(t *testing.T) {
	e := zebutest.StartEnsemble(t, 3)
	leader := e.Leader().ID()
	follower := e.Member(leader%3 + 1)
	advice := fmt.Sprint("run this command on the host of the leader, server ", leader)
	expectAt(t, follower.ConnectString(), 1, advice, "move-leader", "--only")
	wait.Until(t, "the transfer", func() bool { // the follower must hear the leader's ports first
		to := fmt.Sprint("--to=", follower.ID())
		_, code := run(t, "move-leader", "--server", follower.ConnectString(), to)
		return code == 0
	})
	assert.Equal(t, follower.ID(), e.Leader().ID())
}
