package dist

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/test/harness/peers"
	"zebu/test/harness/wait"
)

// service is a program without a terminal, as a service manager starts it.
type service struct {
	*exec.Cmd
	log *os.File
}

// newService prepares a command. Its last argument is the zoo.cfg of a standalone server. If the
// program is "zebu", it is the one under test.
func newService(t *testing.T, program string, args ...string) *service {
	t.Helper()
	zebu, err := peers.BuildZebu(t.Context(), false)
	require.NoError(t, err)
	if program == "zebu" {
		program = zebu.Binary
	}
	dir := t.TempDir()
	file := filepath.Join(dir, "zoo.cfg")
	text := "dataDir=" + dir + "\nclientPortAddress=127.0.0.1\nclientPort=0\n" +
		"admin.enableServer=false\nnoSuchKey=1\n"
	require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
	log, err := os.Create(filepath.Join(dir, "log"))
	require.NoError(t, err)
	t.Cleanup(func() { log.Close() })
	cmd := exec.CommandContext(t.Context(), program, append(args, file)...)
	cmd.Env = append(os.Environ(), "ZEBU="+zebu.Binary)
	cmd.Stdout, cmd.Stderr = log, log
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Pdeathsig: syscall.SIGKILL}
	return &service{cmd, log}
}

// start returns when the server serves.
func (s *service) start(t *testing.T) {
	t.Helper()
	require.NoError(t, s.Start())
	t.Cleanup(func() { _ = s.Wait() }) // the end of the test's context kills it
	s.await(t, "--server 127.0.0.1:")
}

func (s *service) await(t *testing.T, text string) {
	t.Helper()
	wait.NoError(t, text, func() error {
		if log, _ := os.ReadFile(s.log.Name()); !strings.Contains(string(log), text) {
			return fmt.Errorf("the log is:\n%s", log)
		}
		return nil
	})
}

func TestServiceSurvivesHangup(t *testing.T) {
	s := newService(t, "zebu", "server")
	s.start(t)
	_ = s.Process.Signal(syscall.SIGHUP)
	s.await(t, "SIGHUP has no effect")
	_ = s.Process.Signal(syscall.SIGTERM)
	if err := s.Wait(); err != nil {
		t.Errorf("the server ended with %v, want exit code 0", err)
	}
}

// TestJournalPriorities names the log in JOURNAL_STREAM, as systemd does with the journal's socket.
func TestJournalPriorities(t *testing.T) {
	inJournal := func(s *service) *service {
		var st syscall.Stat_t
		require.NoError(t, syscall.Fstat(int(s.log.Fd()), &st))
		s.Env = append(s.Env, fmt.Sprintf("JOURNAL_STREAM=%d:%d", st.Dev, st.Ino))
		return s
	}
	s := inJournal(newService(t, "zebu", "server"))
	s.start(t)
	s.await(t, "<4>") // for noSuchKey
	s.await(t, "\n<6>")

	s = inJournal(newService(t, "zebu", "server", "--no-such-flag"))
	_ = s.Run()
	s.await(t, "<3>zebu: unknown flag: --no-such-flag\n<3>See")

	// A child of a service inherits the variable, although its output goes elsewhere.
	child := newService(t, "zebu", "server")
	child.Env = s.Env
	child.start(t)
	if log, _ := os.ReadFile(child.log.Name()); strings.Contains(string(log), "<4>") {
		t.Errorf("a log outside the journal has priorities, want none:\n%s", log)
	}
}

// TestJavaKeepsItsName checks what Kafka's zookeeper-server-stop.sh and many watchdogs look for.
func TestJavaKeepsItsName(t *testing.T) {
	const class = "org.apache.zookeeper.server.quorum.QuorumPeerMain"
	s := newService(t, "./java", "-Xmx512M", "-cp", "libs", class)
	s.start(t)
	line, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", s.Process.Pid))
	if want := "java " + class; !strings.HasPrefix(string(line), want) {
		t.Errorf("the command line is %q (%v), want it to begin with %q", line, err, want)
	}
}
