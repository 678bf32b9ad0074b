package suites

import (
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/test/harness/kubeload"
	"zebu/test/harness/level"
	"zebu/test/harness/peertest"
)

// kubernetesStorage returns the program that Kubernetes' tests start as etcd.
func kubernetesStorage(t *testing.T) string {
	if os.Getenv("KUBERNETES_SUITES") == "etcd" {
		return peertest.NewEtcdTool(t, "etcd").Path
	}
	program, err := peertest.Zebu(t).LinkAsEtcd(t.TempDir())
	require.NoError(t, err)
	return program
}

// TestKubernetesStorage runs the storage tests of k8s.io/apiserver, each with a server of its own.
func TestKubernetesStorage(t *testing.T) {
	level.NeedLong(t)
	const module, pkg = "k8s.io/apiserver", "pkg/storage/etcd3"
	server := kubernetesStorage(t)
	program, dir := goSuite{"../../harness/peers/kubernetes", module, pkg, "", []sourceEdit{
		{pkg + "/testserver/test_server.go", `(?s).+`, readSource(t, "testdata/testserver.go.txt")},
		{pkg + "/store_test.go", `"go.etcd.io/etcd/server/v3/embed"`, `embed "` + module + "/" + pkg + `/testserver"`},
	}}.compile(t)
	cmd := exec.CommandContext(t.Context(), program, "-test.v")
	cmd.Dir, cmd.Env = dir, append(os.Environ(), "STORAGE_SERVER="+server, "TMPDIR="+t.TempDir())
	// The suite runs one test at a time and mostly waits. So it begins at once, and goes on beside
	// the tests that follow.
	var out string
	var err error
	var suite sync.WaitGroup
	suite.Go(func() { out, err = peertest.RunSuite(t, cmd) })
	t.Parallel()
	suite.Wait()
	passed := strings.Count(out, "--- PASS")
	if err != nil || passed < 500 {
		t.Fatalf("%v, %d passed; want at least 500:\n%s", err, passed, goFailures(out))
	}
	t.Logf("%d tests passed, %d skipped themselves", passed, strings.Count(out, "--- SKIP"))
}

// TestKubernetesAPIServer kills leaders under an API server that creates objects.
func TestKubernetesAPIServer(t *testing.T) {
	level.NeedLong(t)
	ctx := t.Context()
	c, err := kubeload.Start(ctx, kubernetesStorage(t), t.TempDir())
	require.NoError(t, err)
	defer c.Stop()
	require.NoError(t, c.Create(ctx, 1000))
	for range 3 {
		gap, err := c.KillLeader(ctx)
		require.NoError(t, err)
		t.Logf("no create succeeded for %v", gap)
	}
	require.NoError(t, c.Verify(ctx))
}
