package suites

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/test/harness/level"
	"zebu/test/harness/peertest"
)

// The test suites in this file start their own ensembles of three servers. They run "java …
// QuorumPeerMain zoo.cfg" or zkServer.sh, which dist replaces. With INTEROP_ONLY=apache, they run
// on Apache ZooKeeper 3.9. Use -parallel=1 then, because a small machine cannot run a dozen Java
// servers at the same time.

// onApache reports whether the suites run on Apache ZooKeeper.
func onApache() bool { return os.Getenv("INTEROP_ONLY") == "apache" }

// suiteEnv returns the environment for a test suite.
func suiteEnv(t *testing.T, more ...string) []string {
	t.Helper()
	env := append(os.Environ(), "ZOO_LOG_DIR="+t.TempDir(), "TMPDIR="+t.TempDir())
	if onApache() {
		shims, err := filepath.Abs("shims")
		require.NoError(t, err)
		env = append(env, "ZOOKEEPER_BIN_PATH="+shims, "ZOOKEEPER_CLASSPATH="+peertest.Apache39(t).ClassPath())
		env = append(env, "JAVA_TOOL_OPTIONS=-Dzookeeper.fips-mode=false") // permits DIGEST-MD5
	} else {
		dist, err := filepath.Abs("../../../dist")
		require.NoError(t, err)
		env = append(env, "ZOOKEEPER_BIN_PATH="+dist, "ZEBU="+peertest.Zebu(t).Binary, "ZOOKEEPER_CLASSPATH=/nowhere",
			"PATH="+dist+string(os.PathListSeparator)+os.Getenv("PATH"))
	}
	return append(env, more...)
}

// TestGoClientEnsembleSuite runs the integration tests of go-zookeeper/zk that need an ensemble.
func TestGoClientEnsembleSuite(t *testing.T) {
	t.Parallel()
	// Two tests are left out, because they can fail with any server. IncrementalReconfig sends one
	// request without retries, perhaps while there is no leader; see TestMixedReconfiguration.
	// DNSHostProviderReconnect writes right after its server was stopped, and fails if the client
	// has not noticed that yet.
	want := []string{"BasicCluster", "ClientClusterFailover", "NoQuorum", "RecurringReAuthHang", "Reconfig"}
	cmd := exec.CommandContext(t.Context(), "go", "test", ".", "-vet=off", "-count=1", "-v", "-run=^TestIntegration_("+strings.Join(want, "|")+")$")
	cmd.Dir = goClientSource(t)
	cmd.Env = suiteEnv(t, "ZK_VERSION=3.9.7") // required by the reconfiguration tests
	out, err := peertest.RunSuite(t, cmd)
	passed := strings.Count(out, "\n--- PASS: TestIntegration")
	if err != nil || passed != len(want) {
		failures := regexp.MustCompile(`(?m)^\s*--- (FAIL|SKIP).*|^panic.*|\S+_test\.go:\d+: .*`).FindAllString(out, -1)
		t.Fatalf("%v, %d passed, want %d:\n%s",
			err, passed, len(want), strings.Join(failures[max(0, len(failures)-60):], "\n"))
	}
}

// goClientSource copies the client with its tests. The client cannot parse the build time of
// ZooKeeper 3.8 and later, and so considers these servers unhealthy. For Apache ZooKeeper, the copy
// is corrected.
func goClientSource(t *testing.T) string {
	t.Helper()
	module, err := exec.CommandContext(t.Context(), "go", "list", "-m", "-f", "{{.Dir}}", "github.com/go-zookeeper/zk").Output()
	require.NoError(t, err)
	dir := filepath.Join(t.TempDir(), "zk")
	require.NoError(t, os.CopyFS(dir, os.DirFS(strings.TrimSpace(string(module)))))
	if !onApache() {
		return dir
	}
	file := filepath.Join(dir, "flw.go")
	text, err := os.ReadFile(file)
	require.NoError(t, err)
	patched := strings.Replace(string(text), `built on (\d\d/\d\d/\d\d\d\d \d\d:\d\d [A-Za-z0-9:\+\-]+)`, `built on ([-0-9]+ [0-9:]+ UTC)`, 1)
	patched = strings.Replace(patched, `"01/02/2006 15:04 MST"`, `"2006-01-02 15:04 MST"`, 1)
	require.NoError(t, os.Chmod(file, 0o644))
	require.NoError(t, os.WriteFile(file, []byte(patched), 0o644))
	return dir
}

// kazooParts has the modules of kazoo's tests. Four modules are left out. Two repeat the tests of
// client and lock with eventlet and gevent instead of threads. The other two, build and
// selectors_select, do not use a server.
var kazooParts = []struct {
	name    string
	modules []string
}{
	{"client", []string{"client", "exceptions", "hosts", "interrupt", "paths", "retry", "security", "threading_handler", "utils"}},
	{"sasl", []string{"sasl"}},
	{"connection", []string{"connection", "watchers", "barrier", "counter"}},
	{"recipes", []string{"cache", "election", "lease", "lock", "partitioner", "party", "queue"}},
}

// kazooLeftOut has single tests that are left out, with the reason. Their replacements are in
// test_kazoo_replacements.py.
var kazooLeftOut = map[string]string{
	"test_invalid_sasl_auth":    "depends on the order of two threads",
	"test_connect_sasl_auth":    "gives the other servers 0.1 s to have a node",
	"test_connect_auth":         "gives the other servers 0.1 s to have a node",
	"test_concurrent_execution": "gives a thread 0.1 s to put an item",
}

// TestKazooEnsembleSuite runs kazoo's tests. It runs the parts in parallel, because they spend
// most of the time waiting.
func TestKazooEnsembleSuite(t *testing.T) {
	level.NeedLong(t)
	python := peertest.PythonWith(t, "kazoo's own tests", "kazoo")
	t.Parallel()
	replacements, err := filepath.Abs("test_kazoo_replacements.py")
	require.NoError(t, err)
	var selected []string
	for name := range kazooLeftOut {
		selected = append(selected, "not "+name)
	}
	for _, part := range kazooParts {
		t.Run(part.name, func(t *testing.T) {
			t.Parallel()
			args := []string{"-m", "pytest", "-q", "-p", "no:cacheprovider", "--timeout=120", "-k", strings.Join(selected, " and "), "--pyargs"}
			for _, module := range part.modules {
				args = append(args, "kazoo.tests.test_"+module)
			}
			if part.name == "sasl" {
				args = append(args, replacements)
			}
			cmd := exec.CommandContext(t.Context(), python, args...)
			cmd.Dir = t.TempDir()
			cmd.Env = suiteEnv(t, "ZOOKEEPER_VERSION=3.9.7", fmt.Sprintf("ZOOKEEPER_PORT_OFFSET=%d", peertest.FreePorts(t, 30)))
			out, err := peertest.RunSuite(t, cmd)
			summary := regexp.MustCompile(`(?m)^(FAILED|ERROR) .*|^.*\d+ passed.*`).FindAllString(out, -1)
			if err != nil {
				t.Errorf("the suite failed: %v\n%s\n%s",
					err, strings.Join(summary, "\n"), out[max(0, len(out)-4000):])
			}
			t.Log(strings.Join(summary, "\n"))
		})
	}
}
