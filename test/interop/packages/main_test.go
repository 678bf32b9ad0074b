package packages

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/freeport"
	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
	"zebu/test/harness/wait"
)

const (
	source   = "../../.."
	deadline = 2 * time.Minute
)

func TestMain(m *testing.M) { os.Exit(peertest.RunTests(m)) }

// needInstalled skips the test unless it was asked for and the programs exist. "root" means the
// user.
func needInstalled(t *testing.T, programs ...string) {
	t.Helper()
	if os.Getenv("TEST_PACKAGES") == "" {
		t.Skip("make test-packages runs the tests of packages")
	}
	for _, name := range programs {
		if name == "root" {
			if os.Geteuid() != 0 {
				peertest.RequirePeer(t, &peers.Missing{What: name, Why: "the test must run as root"})
			}
		} else if _, err := exec.LookPath(name); err != nil {
			peertest.RequirePeer(t, &peers.Missing{What: name, Why: "it is not in PATH"})
		}
	}
}

// output runs a command that must succeed, and returns its standard output.
func output(t *testing.T, cmd *exec.Cmd) string {
	t.Helper()
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%v failed: %v\n%s%s", cmd, err, out, &stderr)
	}
	return string(out)
}

func run(t *testing.T, name string, args ...string) string {
	t.Helper()
	return output(t, exec.Command(name, args...))
}

func contains(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		assert.Contains(t, text, part)
	}
}

func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	return string(text)
}

func write(t *testing.T, path, text string) {
	t.Helper()
	require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o755))
	require.NoError(t, os.WriteFile(path, []byte(text), 0o644))
}

func port(t *testing.T) string {
	t.Helper()
	n, err := freeport.Next()
	require.NoError(t, err)
	return fmt.Sprint(n)
}

// await repeats a command until it succeeds.
func await(t *testing.T, command func() *exec.Cmd) {
	t.Helper()
	wait.Within(t, deadline, "the success of a command", func() error {
		cmd := command()
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("%v: %w\n%s", cmd, err, out)
		}
		return nil
	})
}

// process is a command in the background. It ends with the test.
type process struct {
	t   *testing.T
	cmd *exec.Cmd
	log string // file with its output
}

func start(t *testing.T, cmd *exec.Cmd) *process {
	t.Helper()
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	require.NoError(t, err)
	defer log.Close()
	cmd.Stdout, cmd.Stderr = log, log
	require.NoError(t, cmd.Start())
	t.Cleanup(func() {
		cmd.Process.Kill()
		cmd.Wait()
		if text := read(t, log.Name()); t.Failed() && text != "" {
			t.Logf("output of a process ends:\n%s", text[max(0, len(text)-3000):])
		}
	})
	return &process{t, cmd, log.Name()}
}

// wait requires that the process ends with exit code 0.
func (p *process) wait() {
	p.t.Helper()
	defer time.AfterFunc(deadline, func() { p.cmd.Process.Kill() }).Stop()
	require.NoError(p.t, p.cmd.Wait())
}

func (p *process) stop() {
	p.t.Helper()
	require.NoError(p.t, p.cmd.Process.Signal(syscall.SIGTERM))
	p.wait()
}

// makePackages returns the command that builds packages for this machine in dir.
func makePackages(dir string, variables ...string) *exec.Cmd {
	args := []string{"-C", source, "packages", "PLATFORMS=linux/" + runtime.GOARCH, "OUT=" + dir}
	return exec.Command("make", append(args, variables...)...)
}

var buildOnce = sync.OnceValues(func() (string, error) {
	dir, err := os.MkdirTemp("", "zebu-packages-")
	if err != nil {
		return "", err
	}
	peertest.AtExit(func() { os.RemoveAll(dir) })
	if out, err := makePackages(dir).CombinedOutput(); err != nil {
		return "", errors.Join(err, errors.New(string(out)))
	}
	return dir, nil
})

// built returns the path of a result of "make packages".
func built(t *testing.T, pattern string) string {
	t.Helper()
	needInstalled(t, "apt-get")
	dir, err := buildOnce()
	require.NoError(t, err)
	return only(t, filepath.Join(dir, pattern))
}

// version returns the version in the name of the archive.
func version(t *testing.T) string {
	t.Helper()
	return strings.Split(filepath.Base(built(t, "*.tar.gz")), "_")[1]
}

func only(t *testing.T, pattern string) string {
	t.Helper()
	names, err := filepath.Glob(pattern)
	require.NoError(t, err, pattern)
	require.Len(t, names, 1, pattern)
	return names[0]
}
