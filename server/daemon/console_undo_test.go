package daemon

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/peertest"
	"zebu/test/harness/wait"
)

// postUntil sends a request as super until its response contains a text.
func postUntil(t *testing.T, port int, path, body, want string) (got string) {
	t.Helper()
	wait.NoError(t, path, func() error {
		r, _ := http.NewRequestWithContext(t.Context(), "POST",
			fmt.Sprint("http://127.0.0.1:", port, path), strings.NewReader(body))
		if strings.HasPrefix(path, "/console/") {
			r.Header.Set("Authorization", asSuper)
		}
		resp, err := http.DefaultClient.Do(r)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		text, _ := io.ReadAll(resp.Body)
		got = string(text)
		if !strings.Contains(got, want) {
			return fmt.Errorf("want %s in %s", want, got)
		}
		return nil
	})
	return got
}

// Member 3 gets the keys with a snapshot, so its logs cannot show the effect of a later deletion.
func TestConsoleUndoesDeletionAfterSnapshotSync(t *testing.T) {
	base := peertest.FreePorts(t, 15)
	etcdPort := func(i int) int { return base + 12 + i }
	dirs := []string{t.TempDir(), t.TempDir(), t.TempDir()}
	launch := func(i int) (stop func()) {
		return startInDir(t, dirs[i], base, i, fmt.Sprintf("etcd.clientPort=%d\n"+
			"etcd.clientPortAddress=127.0.0.1\nforceSnapshotSync=true\naudit.enable=true\n"+
			"zebu.audit.file=%s\n", etcdPort(i), filepath.Join(dirs[i], "audit.log")))
	}
	launch(0)
	launch(1)
	stop := launch(2)
	const key = `{"key":"aw==","value":"dg=="}` // k=v
	postUntil(t, etcdPort(2), "/v3/kv/put", key, "revision")
	for i := range 2 { // a member that is still empty would not vote without the third
		postUntil(t, etcdPort(i), "/v3/kv/range", `{"key":"aw=="}`, "dg==")
	}
	stop()
	postUntil(t, etcdPort(0), "/v3/kv/put", key, "revision")
	launch(2)
	postUntil(t, etcdPort(2), "/v3/kv/range", `{"key":"aw=="}`, "dg==")
	deleted := postUntil(t, etcdPort(0), "/v3/kv/deleterange", `{"key":"aw=="}`, "revision")
	_, rest, _ := strings.Cut(deleted, `"revision":"`)
	revision, _, _ := strings.Cut(rest, `"`)

	postUntil(t, base, "/console/api/etcd/history", "{}", `"addresses":["127.0.0.1"]`)
	// A line of its own audit log must not be taken for a request that another member has received.
	lines, err := os.ReadFile(filepath.Join(dirs[0], "audit.log"))
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(filepath.Join(dirs[2], "audit.log.1"), lines, 0o600))
	history := postUntil(t, base+2, "/console/api/etcd/history", "{}", `"last":"`+revision+`"`)
	assert.NotContains(t, history, "addresses")
	assert.Contains(t, history, "Only the server that received a request")

	undo := fmt.Sprintf(`{"root":"aw==","revisions":"%s..%[1]s"}`, revision)
	postUntil(t, base+2, "/console/api/etcd/restore", undo, `"created":1`)
	postUntil(t, etcdPort(1), "/v3/kv/range", `{"key":"aw=="}`, "dg==")
}
