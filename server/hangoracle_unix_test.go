//go:build unix

package server

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/test/harness/wait"
)

// TestHangingOracle replaces the oracle's file by a pipe, whose reader waits for data.
func TestHangingOracle(t *testing.T) {
	t.Parallel()
	oracle := filepath.Join(t.TempDir(), "oracle")
	grant := func() {
		err := os.WriteFile(oracle+".new", []byte("1"), 0o600)
		require.NoError(t, errors.Join(err, os.Rename(oracle+".new", oracle)))
	}
	grant()
	s := startHanging(t, afterFirstStart(t, hangingConfigs(t, 2, shortTicks, "oraclePath="+oracle)[0])[0]).Server
	awaitServing(t, s)

	err := syscall.Mkfifo(oracle+".new", 0o600)
	pipe, openErr := os.OpenFile(oracle+".new", os.O_RDWR, 0)
	require.NoError(t, errors.Join(err, openErr, os.Rename(oracle+".new", oracle)))
	defer pipe.Close()
	wait.Until(t, "the end of the role", func() bool { return !s.loop.role.Load().serving })

	grant()
	pipe.Close()
	awaitServing(t, s)
}
