//go:build linux && (amd64 || arm64)

package buserror

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// TestMain runs the tests. With BUSERROR_TEST_FILE it is the process that SIGBUS ends.
func TestMain(m *testing.M) {
	switch file := os.Getenv("BUSERROR_TEST_FILE"); file {
	case "":
		os.Exit(m.Run())
	case "signal":
		must(Exit(10, "not this"))
		must(unix.Kill(os.Getpid(), unix.SIGBUS))
		select {}
	default:
		must(Exit(10, "the disk is full"))
		done := make(chan struct{})
		go func() { writePastEOF(file); close(done) }()
		<-done
	}
}

func must(err error) {
	if err != nil {
		panic(err)
	}
}

// writePastEOF writes to a page that is mapped but lies after the end of the file. That causes
// the same signal as a full disk.
func writePastEOF(file string) {
	f, err := os.OpenFile(file, os.O_RDWR, 0)
	must(err)
	must(f.Truncate(1 << 20))
	b, err := unix.Mmap(int(f.Fd()), 0, 1<<20, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	must(err)
	must(f.Truncate(0))
	b[1<<19] = 1
}

// run starts a second process and returns its output.
func run(t *testing.T, file string) (string, *os.ProcessState) {
	t.Helper()
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), "BUSERROR_TEST_FILE="+file)
	var out bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &out
	err := cmd.Run()
	var exit *exec.ExitError
	if !errors.As(err, &exit) {
		t.Fatalf("the process has not failed: %v\n%s", err, out.String())
	}
	return out.String(), exit.ProcessState
}

func TestExit(t *testing.T) {
	file := filepath.Join(t.TempDir(), "f")
	require.NoError(t, os.WriteFile(file, nil, 0o600))
	out, state := run(t, file)
	assert.Equal(t, "the disk is full\n", out)
	assert.Equal(t, 10, state.ExitCode())
}

// TestSignalFromAnotherProcess checks that Exit does not apply to a SIGBUS from another process.
func TestSignalFromAnotherProcess(t *testing.T) {
	out, state := run(t, "signal")
	assert.NotContains(t, out, "not this")
	assert.NotEqual(t, 10, state.ExitCode())
	if ws, ok := state.Sys().(syscall.WaitStatus); !ok || (!ws.Signaled() && state.ExitCode() != 2) {
		t.Errorf("%v, output %q; want an end by a signal or with code 2", state, out)
	}
}
