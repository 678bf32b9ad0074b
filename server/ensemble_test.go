package server

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/conf"
	"zebu/proto"
	"zebu/test/harness/level"
	"zebu/test/harness/memnet"
	"zebu/test/harness/wait"
	"zebu/test/harness/zktest"
	"zebu/test/harness/zoocfg"
)

// startOnlyMember starts an ensemble of one server.
func startOnlyMember(t *testing.T, id int) *Server {
	t.Helper()
	port := memnet.Ports(t, 3)
	dir := t.TempDir()
	text := fmt.Sprintf("dataDir=%s\ninitLimit=10\nsyncLimit=5\nstandaloneEnabled=false\n"+
		"server.%d=127.0.0.1:%d:%d;127.0.0.1:%d\n", dir, id, port, port+1, port+2)
	s, _ := startServer(t, zoocfg.LoadMember(t, dir, id, text))
	wait.Until(t, "a leader", func() bool { _, leader := s.Term(); return leader == proto.ServerID(id) })
	return s
}

func TestMemberWithLargeID(t *testing.T) {
	newClient(t, startOnlyMember(t, 300)).Must(1, proto.OpCreate, zktest.Create("/e", proto.Ephemeral))
}

func TestMemberRejectsRestore(t *testing.T) {
	_, err := startOnlyMember(t, 1).RestoreSnapshot(strings.NewReader(""))
	assert.ErrorContains(t, err, "standalone")
}

// The data directory has a committed configuration and a proposal that zoo.cfg lacks. The server
// starts with the former, and must listen where that says, because the others connect there.
func TestStartsOnPortsOfKeptConfig(t *testing.T) {
	port := memnet.Ports(t, 8)
	members := func(first int) string {
		return fmt.Sprintf("server.1=127.0.0.1:%d:%d;127.0.0.1:%d\nserver.2=127.0.0.1:%d:%d\n",
			first, first+1, first+2, port+6, port+7)
	}
	dir := t.TempDir()
	require.NoError(t, os.Mkdir(filepath.Join(dir, "version-2"), 0o700))
	settings := "dataDir=" + dir + "\ninitLimit=10\nsyncLimit=5\nreconfigEnabled=true\n"
	for name, text := range map[string]string{
		"zoo.cfg":                   settings + members(port),
		"myid":                      "1",
		"version-2/committedConfig": members(port+3) + "version=100000002",
		"version-2/lastSeenConfig":  members(port+3) + "version=100000004",
	} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	cfg, err := conf.Load(conf.Options{File: filepath.Join(dir, "zoo.cfg")})
	require.NoError(t, err)
	oldElectionPort, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", port+1))
	require.NoError(t, err)
	defer oldElectionPort.Close() // another program may have it by now
	startServer(t, cfg)
	newPorts := map[string]int{"the election port": port + 4, "the client port": port + 5}
	for what, moved := range newPorts {
		wait.Until(t, what, func() bool {
			c, err := net.Dial("tcp", fmt.Sprint("127.0.0.1:", moved))
			return err == nil && c.Close() == nil
		})
	}
}

// Writes through any member must reach all of them, even if the leader has the smallest
// jute.maxbuffer, or a member was down at the time.
func TestUnequalMaxBuffers(t *testing.T) {
	level.NeedAll(t)
	memnet.Test(t, func(t *testing.T) {
		all := newRestorables(t, "4lw.commands.whitelist=*")
		a, small, c := all[0], all[1], all[2]
		for i, limit := range []int{8 << 20, 1 << 20, 8 << 20} {
			all[i].cfg.Limits.MaxBuffer = limit
		}
		write := func(path string, members ...*restorable) {
			create := &proto.CreateRequest{
				Path: path,
				Data: make([]byte, 6<<20),
				ACL:  zktest.OpenACL,
			}
			newClient(t, c.Server).Must(1, proto.OpCreate, create)
			for _, m := range members {
				wait.Until(t, path, func() bool { return m.has(path) })
			}
		}
		afterFirstStart(t, a.cfg, small.cfg)
		restartAll(a, small)
		restartAll(c)
		require.True(t, small.leads())
		write("/through-a-follower", all...)
		small.awaitProblem("1048576 on this server, but 8388608 on server 1, 8388608 on server 3")
		c.awaitProblem("is 8388608 on this server, but 1048576 on server 2")
		assert.Contains(t, word(t, c.Server, "srvr"), "\nProblems: jute.maxbuffer is ")

		small.stop()
		wait.Until(t, "the next leader", c.leads)
		write("/through-the-leader", a, c)
		restartAll(small)
		write("/with-all", all...)
		assert.True(t, small.has("/through-the-leader"))
		assert.EqualValues(t, 1, small.env.Metrics.LookingCount.Count(),
			"elections since its restart")
	})
}
