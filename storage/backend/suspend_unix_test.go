//go:build unix

package backend

import (
	"syscall"

	"github.com/stretchr/testify/require"
)

// files stops the process at any point and reads the directory.
func (p *process) files() dirContents {
	p.t.Helper()
	require.NoError(p.t, p.cmd.Process.Signal(syscall.SIGSTOP))
	var status syscall.WaitStatus
	_, err := syscall.Wait4(p.cmd.Process.Pid, &status, syscall.WUNTRACED, nil)
	require.NoError(p.t, err)
	require.True(p.t, status.Stopped())
	now := readFiles(p.t, p.dir)
	require.NoError(p.t, p.cmd.Process.Signal(syscall.SIGCONT))
	return now
}
