package failover

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// The filter cannot be removed, so the test runs in a process of its own.
func TestSyncsAreDelayed(t *testing.T) {
	const variable, delay = "FAILOVER_TEST_SYNCS", 100 * time.Millisecond
	if os.Getenv(variable) == "" {
		if err := exec.Command("unshare", "-r", "true").Run(); err != nil {
			t.Skip("no user namespace:", err)
		}
		cmd := exec.CommandContext(t.Context(), "unshare", "-r", os.Args[0], "-test.run="+t.Name())
		cmd.Env = append(os.Environ(), variable+"=1")
		out, err := cmd.CombinedOutput()
		require.NoError(t, err, "out: %s", out)
		return
	}
	f, err := os.Create(filepath.Join(t.TempDir(), "file"))
	require.NoError(t, err)
	defer f.Close()
	interceptSyncs().set(Syncs{delay, 2 * delay})
	for name, sync := range map[string]func() error{
		"fsync":         f.Sync,
		"fdatasync":     func() error { return unix.Fdatasync(int(f.Fd())) },
		"other process": exec.Command("sync", f.Name()).Run,
	} {
		begin := time.Now()
		err := sync()
		assert.NoError(t, err, name)
		assert.GreaterOrEqual(t, time.Since(begin), delay, name)
	}
}
