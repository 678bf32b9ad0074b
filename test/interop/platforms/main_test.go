package platforms

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
	"zebu/test/harness/wait"
)

const (
	source = "../../.."
	// deadline is the limit for one step. Emulation on a busy machine is very slow.
	deadline = 15 * time.Minute
	// isolatedVariable is set in the process that runs in the test's own namespaces.
	isolatedVariable = "PLATFORMS_ISOLATED"
)

func TestMain(m *testing.M) { os.Exit(peertest.RunTests(m)) }

// needInstalled skips the test unless it was asked for, and installs the Debian packages.
func needInstalled(t *testing.T, packages ...string) {
	t.Helper()
	if os.Getenv("TEST_PLATFORMS") == "" {
		t.Skip("make test-platforms runs the tests of platforms")
	}
	_, err := exec.LookPath("apt-get")
	if err != nil || os.Geteuid() != 0 || runtime.GOARCH != "amd64" {
		peertest.RequirePeer(t, &peers.Missing{
			What: "root on Debian with amd64",
			Why:  "the test installs packages",
		})
	}
	installDebian(t, append(packages, "iproute2")...)
}

// isolate runs body in new namespaces, which have only loopback, and whose processes and mounts end
// with the test. For that it runs the test again in another process. So the code before the call
// runs twice, and must find its downloads and builds the second time.
func isolate(t *testing.T, body func()) {
	t.Helper()
	if os.Getenv(isolatedVariable) != "" {
		run(t, "ip", "link", "set", "lo", "up")
		body()
		return
	}
	cmd := exec.Command("unshare", "--net", "--pid", "--fork", "--kill-child", "--mount-proc",
		os.Args[0], "-test.v", "-test.run=^"+t.Name()+"$")
	cmd.Env = append(cmd.Environ(), isolatedVariable+"=1")
	cmd.Stdout = t.Output()
	cmd.Stderr = cmd.Stdout
	peers.KillWithParent(cmd)
	require.NoError(t, cmd.Run())
}

// step logs what the test does next, with the time.
func step(t *testing.T, what string) {
	t.Helper()
	t.Log(time.Now().Format(time.TimeOnly), what)
}

// try runs a command and returns its standard output. An error has all its output.
func try(cmd *exec.Cmd) (string, error) {
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%v: %w\n%s%s", cmd, err, out, &stderr)
	}
	return string(out), err
}

// output runs a command that must succeed, and returns its standard output.
func output(t *testing.T, cmd *exec.Cmd) string {
	t.Helper()
	out, err := try(cmd)
	require.NoError(t, err)
	return out
}

func run(t *testing.T, args ...string) string {
	t.Helper()
	return output(t, exec.Command(args[0], args[1:]...))
}

// poll waits until a check succeeds. It pauses between checks, because they cost processor time
// that the guest needs.
func poll(t *testing.T, what string, check func() error) {
	t.Helper()
	wait.Within(t, deadline, what, func() error {
		err := check()
		if err != nil {
			<-time.After(3 * time.Second)
		}
		return err
	})
}

// await repeats a command until it succeeds, and returns its standard output.
func await(t *testing.T, args ...string) (out string) {
	t.Helper()
	poll(t, "the success of a command", func() (err error) {
		out, err = try(exec.Command(args[0], args[1:]...))
		return err
	})
	return out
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

// process is a command in the background. It ends with the test.
type process struct {
	cmd *exec.Cmd
	log string // the file with its output
}

func start(t *testing.T, args ...string) *process {
	t.Helper()
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	require.NoError(t, err)
	defer log.Close()
	p := &process{exec.Command(args[0], args[1:]...), log.Name()}
	p.cmd.Stdout, p.cmd.Stderr = log, log
	require.NoError(t, p.cmd.Start())
	t.Cleanup(func() {
		p.kill()
		if text := read(t, p.log); t.Failed() && text != "" {
			t.Logf("the output of %.100s ends:\n%s", p.cmd, text[max(0, len(text)-2500):])
		}
	})
	return p
}

func (p *process) kill() {
	p.cmd.Process.Kill()
	p.cmd.Wait()
}

// stop sends SIGTERM, and SIGKILL after 30 seconds, as a kubelet does.
func (p *process) stop() {
	p.cmd.Process.Signal(syscall.SIGTERM)
	defer time.AfterFunc(30*time.Second, func() { p.cmd.Process.Kill() }).Stop()
	p.cmd.Wait()
}

// wait waits for the end of the process, and kills it at the deadline.
func (p *process) wait() error {
	defer time.AfterFunc(deadline, func() { p.cmd.Process.Kill() }).Stop()
	return p.cmd.Wait()
}
