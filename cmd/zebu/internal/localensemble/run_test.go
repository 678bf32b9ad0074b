//go:build unix

package localensemble

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/conf"
	"zebu/internal/sys/exit"
	"zebu/test/harness/tooltest"
	"zebu/test/harness/wait"
)

// fakeServerVariable makes this test program run as a fake server.
const fakeServerVariable = "ZEBU_TEST_FAKE_SERVER"

// fakeCommand returns the command for a fake server, which replaces 'zebu server --config FILE'.
func fakeCommand(config string) *exec.Cmd {
	cmd := exec.Command(os.Args[0], "-test.run=^TestFakeServer$")
	cmd.Env = append(os.Environ(), fakeServerVariable+"="+config)
	return cmd
}

// TestFakeServer is the fake server, not a test. It is controlled by files. DIR/leader contains the
// id of the leader; without it, there is no quorum. With DIR/N/broken, server N ends with an error.
// With DIR/N/no-sigterm, it ignores SIGTERM.
//
// It answers srvr like ZooKeeper.
func TestFakeServer(t *testing.T) {
	config := os.Getenv(fakeServerVariable)
	if config == "" {
		return // this process runs the tests
	}
	EndWithParent()
	home := filepath.Dir(config)
	if _, err := os.Stat(filepath.Join(home, "broken")); err == nil {
		fmt.Fprintln(os.Stderr, "zebu: broken on purpose")
		os.Exit(exit.Invalid)
	}
	if _, err := os.Stat(filepath.Join(home, "no-sigterm")); err == nil {
		signal.Ignore(syscall.SIGTERM)
	}
	c, err := conf.Load(conf.Options{File: config})
	require.NoError(t, err)
	l, err := net.Listen("tcp", c.Client.Addr.String())
	require.NoError(t, err)
	for {
		conn, err := l.Accept()
		require.NoError(t, err)
		word := make([]byte, 4)
		_, _ = io.ReadFull(conn, word)
		if string(word) == "srvr" {
			_, _ = io.WriteString(conn, fakeAnswer(filepath.Join(filepath.Dir(home), "leader"), filepath.Base(home)))
		}
		conn.Close()
	}
}

func fakeAnswer(leaderFile, id string) string {
	leader, err := os.ReadFile(leaderFile)
	switch {
	case err != nil:
		return tooltest.ApacheNotServing
	case string(leader) == id:
		return tooltest.Srvr(tooltest.ZebuVersion, "leader", "0x200000001")
	}
	return tooltest.Srvr(tooltest.ZebuVersion, "follower", "0x200000001")
}

// testEnsemble is an ensemble under test.
type testEnsemble struct {
	*tooltest.Transcript
	layout   *layout
	commands io.WriteCloser
	stop     context.CancelFunc // has the effect of Ctrl-C
	done     chan error
}

// startEnsemble runs an ensemble until it is stopped or the test ends.
func startEnsemble(t *testing.T, l *layout, adjust func(*ensemble)) *testEnsemble {
	t.Helper()
	require.NoError(t, l.write())
	in, commands := io.Pipe()
	ctx, cancel := context.WithCancel(t.Context())
	r := &testEnsemble{tooltest.NewTranscript(), l, commands, cancel, make(chan error, 1)}
	e := newEnsemble(l, fakeCommand, r.Transcript)
	if adjust != nil {
		adjust(e)
	}
	finished := make(chan struct{})
	go func() {
		defer close(finished)
		r.done <- e.run(ctx, readLines(ctx, in))
	}()
	t.Cleanup(func() {
		cancel()
		<-finished
		commands.Close()
	})
	return r
}

func (e *testEnsemble) command(line string) { fmt.Fprintln(e.commands, line) }

// printStatus repeats the command status until all servers answer within its short timeout. The
// next call of Await reads that table.
func (e *testEnsemble) printStatus(t *testing.T) {
	t.Helper()
	wait.Until(t, "an answer of every server", func() bool {
		start := e.Position
		e.command("status")
		e.command("help") // marks the end of the table
		if strings.Contains(e.Await(t, `(?s)SERVER +ID .*?Commands: `)[0], "no response within") {
			return false
		}
		e.Position = start
		return true
	})
}

// setLeader makes a server the leader; with 0 there is no quorum.
func (e *testEnsemble) setLeader(t *testing.T, id int) {
	t.Helper()
	file := filepath.Join(e.layout.dir, "leader")
	if id == 0 {
		require.NoError(t, os.Remove(file))
		return
	}
	require.NoError(t, os.WriteFile(file+".new", []byte(strconv.Itoa(id)), 0o644))
	require.NoError(t, os.Rename(file+".new", file))
}

// awaitAll waits until the output contains these messages about servers, in any order.
func (e *testEnsemble) awaitAll(t *testing.T, what map[int]string) {
	t.Helper()
	start := e.Position
	end := start
	for id, role := range what {
		e.Position = start
		e.Await(t, fmt.Sprintf(`server %d  %s\n`, id, role))
		end = max(end, e.Position)
	}
	e.Position = end
}

// checkPortsClosed checks that the servers' client ports are closed.
func (e *testEnsemble) checkPortsClosed(t *testing.T) {
	t.Helper()
	for _, a := range e.layout.addresses() {
		if c, err := net.Dial("tcp", a); err == nil {
			c.Close()
			t.Errorf("a server is left at %s", a)
		}
	}
}

// TestEnsembleCommands kills, stops and starts servers, with commands and with signals. Then it
// ends the ensemble as Ctrl-C does.
func TestEnsembleCommands(t *testing.T) {
	r := startEnsemble(t, newLayout(t, 3, 1), nil)
	r.Await(t, `(?s)An ensemble of 3 servers and an observer \(of which 1 may be lost\), data in .*zebu cli --server `+regexp.QuoteMeta(r.layout.connectString())+"\n")
	pid := r.Await(t, `(?m)^3 +127.0.0.1:[0-9]+ +([0-9]+) +3/zebu.log$`)[1]
	r.Await(t, `Commands: `)
	r.awaitAll(t, map[int]string{1: "looking for a leader", 2: "looking for a leader", 3: "looking for a leader", 4: "looking for a leader"})
	r.setLeader(t, 3)
	r.awaitAll(t, map[int]string{1: "follower", 2: "follower", 3: "leader of epoch 2", 4: "follower"})
	r.printStatus(t)
	r.Await(t, regexp.QuoteMeta(r.layout.address(3))+` +- +leader +2 +0x200000001 +0 +2 `)

	n, err := strconv.Atoi(pid)
	require.NoError(t, err)
	require.NoError(t, syscall.Kill(n, syscall.SIGKILL))
	r.Await(t, `server 3  down: signal: killed. Enter 'start 3' to start it again\n`)
	r.setLeader(t, 0)
	r.awaitAll(t, map[int]string{1: "looking for a leader", 2: "looking for a leader", 4: "looking for a leader"})
	r.command("kill leader")
	r.Await(t, "there is no leader\n")
	r.setLeader(t, 2)
	r.awaitAll(t, map[int]string{1: "follower", 2: "leader of epoch 2", 4: "follower"})
	r.command("stop 3")
	r.Await(t, "server 3 is down\n")
	r.command("start 3")
	r.Await(t, `server 3  started, pid [0-9]+\n`)
	r.Await(t, `server 3  follower\n`)
	r.command("kill leader")
	r.Await(t, `server 2  down: killed. Enter 'start 2' `)
	r.command("stop 4")
	r.Await(t, `server 4  down: stopped. Enter 'start 4' `)

	r.command("start 1")
	r.Await(t, `server 1 is already running, pid [0-9]+\n`)
	r.command("start 5")
	r.Await(t, `no server 5: expected 1 to 4, or leader\n`)
	r.command("")
	r.command("restart 1")
	r.Await(t, `unknown command "restart 1". Commands: `)
	r.command("help")
	r.Await(t, "\nCommands: ")
	r.commands.Close() // the ensemble continues, because servers are running
	r.stop()
	r.Await(t, "Stopping all servers. Press Ctrl-C again to kill them.\nAll servers have stopped. Their data is in ")
	if err := <-r.done; err != nil {
		t.Errorf("ended with %v", err)
	}
	r.checkPortsClosed(t)
}

func TestExitIsLikeQuit(t *testing.T) {
	var out strings.Builder
	if e := newEnsemble(newLayout(t, 1, 0), nil, &out); !e.runCommand(t.Context(), "exit") {
		t.Errorf("the ensemble goes on, and prints %q", out.String())
	}
}

// TestEnsembleQuits checks the command quit.
func TestEnsembleQuits(t *testing.T) {
	r := startEnsemble(t, newLayout(t, 1, 0), nil)
	r.setLeader(t, 1)
	r.Await(t, `One server, data in `)
	r.Await(t, `server 1  leader of epoch 2\n`)
	r.command("quit")
	if err := <-r.done; err != nil {
		t.Errorf("ended with %v", err)
	}
	r.checkPortsClosed(t)
}

// TestEnsembleSuspended checks that a suspended server is reported and can be stopped.
func TestEnsembleSuspended(t *testing.T) {
	r := startEnsemble(t, newLayout(t, 2, 0), nil)
	pid := r.Await(t, `(?m)^1 +127.0.0.1:[0-9]+ +([0-9]+) +1/zebu.log$`)[1]
	n, err := strconv.Atoi(pid)
	require.NoError(t, err)
	r.Await(t, `server 1  looking`)
	require.NoError(t, syscall.Kill(n, syscall.SIGSTOP))
	r.Await(t, `server 1  not responding: no response within 1s\n`)
	r.stop()
	r.Await(t, "All servers have stopped")
	err = <-r.done
	require.NoError(t, err, r.Text())
	assert.NotContains(t, r.Text(), "still running; killing it")
	r.checkPortsClosed(t)
}

// TestEnsembleKillsAfterTimeout checks that a server that does not stop is killed.
func TestEnsembleKillsAfterTimeout(t *testing.T) {
	l := newLayout(t, 2, 0)
	require.NoError(t, l.write())
	require.NoError(t, os.WriteFile(filepath.Join(l.serverDir(2), "no-sigterm"), nil, 0o644))
	r := startEnsemble(t, l, func(e *ensemble) { e.stopTimeout = 200 * time.Millisecond })
	r.awaitAll(t, map[int]string{1: "looking for a leader", 2: "looking for a leader"})
	r.stop()
	r.Await(t, `server 2  still running; killing it\n`)
	if err := <-r.done; err != nil {
		t.Errorf("ended with %v", err)
	}
	r.checkPortsClosed(t)
}

// TestEnsembleFails checks that the ensemble ends when all servers have failed, or when all
// have ended and no command can start one.
func TestEnsembleFails(t *testing.T) {
	l := newLayout(t, 2, 0)
	require.NoError(t, l.write())
	for id := 1; id <= 2; id++ {
		require.NoError(t, os.WriteFile(filepath.Join(l.serverDir(id), "broken"), nil, 0o644))
	}
	r := startEnsemble(t, l, nil)
	if err := <-r.done; err != errAllEnded {
		t.Errorf("ended with %v, want errAllEnded", err)
	}
	r.Await(t, `server [12]  down: exit status 2; last line of .*/[12]/zebu.log: zebu: broken on purpose. Enter 'start [12]' `)

	r = startEnsemble(t, newLayout(t, 1, 0), nil)
	r.Await(t, `server 1  looking`)
	r.command("kill 1")
	r.Await(t, `server 1  down: killed`)
	r.commands.Close()
	if err := <-r.done; err != errAllEnded {
		t.Errorf("with closed input: ended with %v", err)
	}

	r = startEnsemble(t, newLayout(t, 1, 0), func(e *ensemble) {
		e.command = func(string) *exec.Cmd { return exec.Command(filepath.Join(t.TempDir(), "missing")) }
	})
	err := <-r.done
	assert.ErrorContains(t, err, "start server 1: ")
}
