package suites

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/level"
	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
)

// TestGoClientSuite runs the integration tests of go-zookeeper/zk with zebu. They start servers
// with zkServer.sh.
func TestGoClientSuite(t *testing.T) {
	// This test is not parallel, because the suite has short timeouts, which fail on a busy
	// machine.
	dist, err := filepath.Abs("../../../dist")
	require.NoError(t, err)
	// Tests that need an ensemble are left out; see TestGoClientEnsembleSuite.
	const needEnsemble = "BasicCluster|RecurringReAuth|ClusterFailover|NoQuorum|Reconfig|" +
		"DNSHostProviderReconnect"
	// SlowServer has a race on any server. It sends a request as soon as the one before has failed,
	// and the client may then still be failing all requests in its queue.
	const hasRace = "SlowServer"
	cmd := exec.CommandContext(t.Context(), "go", "test", "github.com/go-zookeeper/zk",
		"-count=1", "-v", "-run=Integration", "-skip="+needEnsemble+"|"+hasRace)
	cmd.Env = append(os.Environ(), "ZOOKEEPER_BIN_PATH="+dist, "ZEBU="+peertest.Zebu(t).Binary, "ZOO_LOG_DIR="+t.TempDir())
	out, err := cmd.CombinedOutput()
	passed := strings.Count(string(out), "\n--- PASS: TestIntegration")
	if err != nil || passed < 20 {
		failures := regexp.MustCompile(`(?m)^\s*--- FAIL.*|^panic.*|\S+_test\.go:\d+: [^\[].*`).FindAllString(string(out), 40)
		t.Fatalf("%v, %d passed; want at least 20:\n%s", err, passed, strings.Join(failures, "\n"))
	}
	t.Logf("%d integration tests passed", passed)
}

// TestCuratorRecipes runs Apache Curator's recipes on both servers. Many Java programs use them.
func TestCuratorRecipes(t *testing.T) {
	level.NeedLong(t)
	jars, err := peers.CuratorJars(t.Context())
	peertest.RequirePeer(t, err)
	classPath := peertest.CompileJava(t, "Recipes.java", peers.ClassPath(jars))
	t.Parallel()
	run := func(name, addr string) string {
		cmd := exec.CommandContext(t.Context(), "java", "-Xmx128m", "-XX:+UseSerialGC", "-Dzebu.peers.level=ERROR",
			"-cp", classPath, "Recipes", addr)
		var log strings.Builder
		cmd.Stderr = &log
		out, err := cmd.Output()
		if err != nil {
			t.Fatalf("%s: the recipes failed: %v\n%s%s", name, err, out, log.String())
		}
		return string(out)
	}
	var printed [2]string
	for i, m := range peertest.BothFactories(t) {
		s := peertest.StartServer(t, m, peers.Config{Dir: t.TempDir(), Properties: peertest.Properties})
		printed[i] = run(m.Name(), s.Addr)
	}
	assert.Equal(t, printed[0], printed[1], "want zebu to print what ZooKeeper does")
	t.Log(printed[1])

	e := peertest.NewEmptyEnsemble(t, "initLimit=20", "syncLimit=10", peers.EarlyCommitLine(true))
	e.Properties, e.OmitClientAddrs = peertest.Properties, true // so Curator stays at one member
	for range 3 {
		e.AddServer(peertest.Zebu(t))
	}
	e.Start(1, 2, 3)
	follower := e.Member(e.Leader()%3 + 1)
	members := regexp.MustCompile(`ok configuration: \w+ '[^']*'`)
	got := members.ReplaceAllString(run("a follower", follower.Addr()), "")
	assert.Equal(t, members.ReplaceAllString(printed[0], ""), got, "at a follower with early commit")
}
