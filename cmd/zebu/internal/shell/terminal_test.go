package shell

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/creack/pty"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/client"
	"zebu/server/servertest"
	"zebu/test/harness/freeport"
)

// TestMain runs the shell instead of the tests if CLI_TEST_SERVER names a server. The tests on a
// terminal use that.
func TestMain(m *testing.M) {
	completionTimeout, outageTimeout = 10*time.Second, 10*time.Second
	if server := os.Getenv("CLI_TEST_SERVER"); server != "" {
		os.Exit(Run(context.Background(), Options{
			Server:   server,
			In:       os.Stdin,
			Out:      os.Stdout,
			Err:      os.Stderr,
			Terminal: true,
			History:  os.Getenv("CLI_TEST_HISTORY"),
		}))
	}
	os.Exit(m.Run())
}

// console is a shell on a pseudo-terminal.
type console struct {
	t      *testing.T
	cmd    *exec.Cmd
	f      *os.File
	output chan string
	seen   string // output after the last match of await, without control sequences
}

func openTerminal(t *testing.T, server, history string) *console {
	t.Helper()
	self, err := os.Executable()
	require.NoError(t, err)
	cmd := exec.Command(self)
	cmd.Env = append(os.Environ(), "CLI_TEST_SERVER="+server, "CLI_TEST_HISTORY="+history, "TERM=xterm", "HOME="+t.TempDir(), "INPUTRC=/dev/null")
	f, err := pty.StartWithSize(cmd, &pty.Winsize{Rows: 40, Cols: 120})
	if errors.Is(err, pty.ErrUnsupported) {
		t.Skip("LEFT OUT: the shell on a terminal, for want of pseudo-terminals")
	}
	require.NoError(t, err)
	x := &console{t: t, cmd: cmd, f: f, output: make(chan string)}
	go func() {
		defer close(x.output)
		b := make([]byte, 4096)
		for {
			n, err := f.Read(b)
			if n > 0 {
				x.output <- string(b[:n])
			}
			if err != nil {
				return // the shell has ended
			}
		}
	}()
	t.Cleanup(func() {
		cmd.Process.Kill() // in case it still runs
		f.Close()
		for range x.output {
		}
	})
	return x
}

// control matches the sequences that move the cursor or colour the text.
var control = regexp.MustCompile("\x1b\\[[0-9;?<>= ]*[a-zA-Z]|\x1b[=>]|\r")

// await reads until the output contains text.
func (c *console) await(text string) {
	c.t.Helper()
	limit := time.After(20 * time.Second)
	for {
		plain := control.ReplaceAllString(c.seen, "")
		if i := strings.Index(plain, text); i >= 0 {
			c.seen = plain[i+len(text):]
			return
		}
		select {
		case more, ok := <-c.output:
			require.True(c.t, ok, "the shell ended before %q:\n%s", text, plain)
			c.seen += more
		case <-limit:
			c.t.Fatalf("no %q in\n%s", text, plain)
		}
	}
}

func (c *console) send(keys string) {
	c.t.Helper()
	_, err := io.WriteString(c.f, keys)
	require.NoError(c.t, err)
}

// waitExit waits for the end of the shell and returns its exit code.
func (c *console) waitExit() int {
	c.t.Helper()
	drained := make(chan struct{})
	go func() {
		for range c.output {
		}
		close(drained)
	}()
	select {
	case <-drained:
	case <-time.After(20 * time.Second):
		c.t.Fatal("the shell does not end")
	}
	c.cmd.Wait()
	return c.cmd.ProcessState.ExitCode()
}

// TestTerminal simulates a user who types into a shell. It checks the completion of commands and
// paths, watch events above the line being edited, Ctrl-C, and the history of an earlier shell.
func TestTerminal(t *testing.T) {
	o := startWithTree(t)
	history := filepath.Join(t.TempDir(), "state", "history")
	x := openTerminal(t, o.Server, history)
	x.await("(CONNECTED) 0] ")

	x.send("ls /a\t")
	x.await("ls /app/")
	x.send("a\t")
	x.await("/app/a/")
	x.send("\r")
	x.await("[x]\n")
	x.await("(CONNECTED) 1] ")

	x.send("getE\t/app\r")
	x.await("getEphemerals /app")
	x.await("[]\n")

	x.send("get\t")
	x.await("getAllChildrenNumber")
	x.await("getEphemerals")
	x.send("\x03")
	x.await("(CONNECTED) 2] ")

	x.send("get -w /app/b\r")
	x.await("two words")
	x.await("(CONNECTED) 3] ")
	x.send("half a li")
	x.await("half a li")
	run(t, o, "set /app/b new\n")
	x.await("WatchedEvent state:SyncConnected type:NodeDataChanged path:/app/b")
	x.await("half a li")
	x.send("\x03")
	x.await("(CONNECTED) 3] ")

	x.send("watch /app\r")
	x.await("Press Ctrl-C to stop.")
	run(t, o, "set /app/a 1\n")
	x.await("changed  /app/a")
	x.send("\x03")
	x.await("(CONNECTED) 4] ")

	x.send("addauth digest u:secret\r")
	x.await("(CONNECTED) 5] ")
	x.send("redo 0\r")
	x.await("[x]")
	x.await("(CONNECTED) 6] ")
	x.send("nope\r")
	x.await("Command not found: nope")
	x.send("close\r")
	x.await("(CLOSED) 8] ")
	x.send("ls /\r")
	x.await("Not connected\n  Use connect to open a session.")
	x.send("connect\r")
	x.await("(CONNECTED) 10] ")
	x.send("\x04")
	code := x.waitExit()
	assert.Zero(t, code)

	text, err := os.ReadFile(history)
	require.NoError(t, err)
	assert.Contains(t, string(text), "get -w /app/b\n")
	assert.NotContains(t, string(text), "secret")
	st, err := os.Stat(history)
	require.NoError(t, err)
	assert.EqualValues(t, 0o600, st.Mode().Perm())
	x = openTerminal(t, o.Server, history)
	x.await("(CONNECTED) 0] ")
	x.send("\x12get -w") // Ctrl-R
	x.await("get -w /app/b")
	x.send("\r")
	x.await("new\n")
	x.send("quit\r")
	code = x.waitExit()
	assert.Zero(t, code)
}

// TestControlCharacters checks that data, names and messages cannot control the terminal, and that
// files receive them unchanged.
func TestControlCharacters(t *testing.T) {
	o := startWithTree(t)
	const data = "\x1b[31mGröße\x9b\a"
	got := run(t, o, data, "set", "-f", "-", "/app")
	require.Zero(t, got.code, got.err)
	got = run(t, o, "create /app/a\u202eb\n")
	require.Zero(t, got.code, got.err)
	got = run(t, o, "", "get", "/app")
	assert.Equal(t, data+"\n", got.out, "in a file")
	x := openTerminal(t, o.Server, "")
	x.await("(CONNECTED) 0] ")
	for command, want := range map[string]string{
		"get /app":          `\u001b[31mGröße` + "\ufffd" + `\u0007`,
		"get -o json /app":  `"base64":`,
		"ls /app":           `a\u202eb`,
		"grep -F [31m /app": "/app: binary",
		"get /\u202e":       `Node does not exist: /\u202e`,
	} {
		x.send(command + "\r")
		x.await(want)
		x.await("(CONNECTED)")
	}
}

// TestPromptWithoutServer checks that the prompt appears at once, and that a command reports why
// there is no response.
func TestPromptWithoutServer(t *testing.T) {
	port, err := freeport.Next()
	require.NoError(t, err)
	x := openTerminal(t, fmt.Sprint("127.0.0.1:", port), "")
	x.await("(CONNECTING) 0] ")
	x.send("ls /\r")
	x.await("KeeperErrorCode = ConnectionLoss for /")
	x.await("Check that the server is running")
	x.await("(CONNECTING) 1] ")
	x.send("ls /\t")
	x.await("ls /")
	x.send("\x03")
	x.await("(CONNECTING) 1] ")
	x.send("quit\r")
	code := x.waitExit()
	assert.Zero(t, code)
}

func TestHistoryFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "h")
	var b strings.Builder
	for range 3 * maxHistoryLines {
		b.WriteString("old\n")
	}
	require.NoError(t, os.WriteFile(file, []byte(b.String()), 0o600))
	h := newHistory(file)
	assert.Equal(t, maxHistoryLines, h.Len(), "lines")
	for _, line := range []string{"old", "new", " new ", "", "two\nlines"} {
		h.Write(line)
	}
	line, err := h.GetLine(maxHistoryLines)
	assert.Equal(t, "new", line)
	require.NoError(t, err)
	assert.Equal(t, maxHistoryLines+1, h.Len())
	_, err = h.GetLine(-1)
	assert.Error(t, err, "a line before the first")
	again := newHistory(file)
	assert.Equal(t, maxHistoryLines, again.Len(), "lines in the file")
	// If the history cannot be written, it lasts as long as the shell.
	lost := newHistory(filepath.Join(file, "x"))
	n, err := lost.Write("ls /")
	assert.Equal(t, 1, n)
	assert.NoError(t, err)
}

func TestCandidates(t *testing.T) {
	s := newShell(Options{})
	for text, want := range map[string]string{
		"":             strings.Join(commandNames(), " "),
		"delq":         "delquota",
		"GETE":         "getEphemerals",
		"help delq":    "delquota",
		"ls -":         "-s -w -R -o",
		"reconfig -me": "-members",
		"nope ":        "",
		"ls /":         "",
	} {
		got, _ := s.candidates(text)
		assert.Equal(t, want, strings.Join(got, " "), "%q: %v", text, got)
	}
	require.NoError(t, s.connect(servertest.Start(t)))
	defer s.close()
	for text, want := range map[string]string{
		"ls /":           "/zookeeper/",
		"ls ":            "/zookeeper/",
		"ls /zookeeper/": "/zookeeper/config /zookeeper/quota",
		"get -s /zoo":    "/zookeeper/",
		"ls /none/":      "",
		"whoami ":        "",
	} {
		got, _ := s.candidates(text)
		assert.Equal(t, want, strings.Join(got, " "), "%q: %v", text, got)
	}
	assert.Equal(t, client.Connected, s.client().State())
}

func TestCdAndEditOnTerminal(t *testing.T) {
	t.Setenv("VISUAL", "echo editing; head -n 1 >")
	x := openTerminal(t, startWithTree(t).Server, "")
	x.await("(CONNECTED) 0] ")
	x.send("cd /app/a/\r")
	x.await(" 1 /app/a] ")
	x.send("edit ../a/\t")
	x.await("../a/x")
	x.send("\r")
	x.await("editing")
	x.send("hi\r")
	x.await(" 2 /app/a] ")
	x.send("get -b x\r")
	x.await("aGk=")
}
