package fault

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/peertest"
)

// startBackup runs "zebu backup --follow". verify stops it, and compares a restore with the
// ensemble, which must have no clients by then.
func (s *chaosRun) startBackup(seed uint64) (verify func()) {
	root, binary := s.T.TempDir(), peertest.Zebu(s.T).Binary
	dir := filepath.Join(root, "backups")
	log, err := os.Create(filepath.Join(root, "job.log"))
	require.NoError(s.T, err)
	defer log.Close()
	output := func() string {
		text, _ := os.ReadFile(log.Name())
		return string(text)
	}
	const auth = "--auth=digest:super:test"
	servers := "--server=" + strings.Join(s.Addrs(), ",")
	job := exec.CommandContext(s.T.Context(), binary, "backup", dir, servers, auth, "--follow",
		"--snapshot-every", []string{"7s", "0", "0"}[seed%3])
	job.Stdout, job.Stderr = log, log
	require.NoError(s.T, job.Start())
	s.T.Cleanup(func() {
		_ = job.Wait()
		s.logf("the output of the backup job:\n%s", output())
		if logs := os.Getenv("CHAOS_LOGS"); logs != "" && s.T.Failed() {
			kept := filepath.Join(logs, filepath.Base(s.T.Name())+"-backup")
			assert.NoError(s.T, os.RemoveAll(kept))
			assert.NoError(s.T, os.CopyFS(kept, os.DirFS(root)))
		}
	})
	s.await("the first backup", func(context.Context) error {
		if got := output(); !strings.Contains(got, "Following") {
			return fmt.Errorf("got %q, want a job that follows the log", got)
		}
		return nil
	})
	return func() {
		require.NoError(s.T, job.Process.Signal(syscall.SIGTERM))
		require.NoError(s.T, job.Wait(), "the backup job")
		assert.NoError(s.T, checkLog(output()), "the backup job")
		var report []byte
		s.await("a comparison of the backup with the ensemble", func(ctx context.Context) error {
			restore := exec.CommandContext(ctx, binary, "restore", dir, servers, auth, "--dry-run")
			restore.Dir = root
			report, err = restore.CombinedOutput()
			if err != nil || strings.Contains(string(report), "cannot compare") {
				return fmt.Errorf("got %v and %q, want a comparison", restore.ProcessState, report)
			}
			return nil
		})
		assert.Contains(s.T, string(report), "has the same data now")
		assert.NotContains(s.T, string(report), "the znode digest")
	}
}
