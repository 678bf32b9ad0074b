package main

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/creack/pty"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/cmd/zebu/internal/lockrun"
	"zebu/internal/client"
	"zebu/internal/security/certs/ca"
	"zebu/proto"
	"zebu/test/harness/freeport"
	"zebu/test/harness/must"
	"zebu/test/harness/peertest"
	"zebu/test/harness/tooltest"
	"zebu/test/harness/wait"
)

// lockTest has a server for 'zebu lock' as a process.
type lockTest struct {
	*testing.T
	addr    string
	session *client.Client
	env     []string
}

func newLockTest(t *testing.T, settings string) *lockTest {
	port := must.Get(freeport.NextRange(2))(t)
	startServer(t, 1, fmt.Sprintf("clientPortAddress=%[1]s\nclientPort=%[2]d\nminSessionTimeout=100\n"+
		"admin.serverAddress=%[1]s\nadmin.serverPort=%[3]d\n", loopback, port, port+1)+settings,
	).Await(t, "The console is at")
	addr := fmt.Sprintf("%s:%d", loopback, port)
	session := must.Get(client.New(client.Options{Servers: addr}))(t)
	t.Cleanup(func() { _ = session.Close(t.Context()) })
	return &lockTest{t, addr, session, []string{programVariable + "=1", "ZEBU_SERVER=" + addr}}
}

// lockProcess is a process with its input and output.
type lockProcess struct {
	*exec.Cmd
	*tooltest.Transcript
	input io.WriteCloser
}

func (lt *lockTest) command(program string, args ...string) *lockProcess {
	p := &lockProcess{Cmd: exec.CommandContext(lt.Context(), program, args...), Transcript: tooltest.NewTranscript()}
	p.Env = append(os.Environ(), lt.env...)
	return p
}

// start runs a script under a lock, without a terminal.
func (lt *lockTest) start(args, script string) *lockProcess {
	p := lt.command(os.Args[0], append(strings.Fields("lock "+args), "--", "sh", "-c", script)...)
	p.Stdout, p.Stderr, p.SysProcAttr = p.Transcript, p.Transcript, &syscall.SysProcAttr{Setsid: true}
	p.input, p.WaitDelay = must.Get(p.StdinPipe())(lt), wait.Limit
	require.NoError(lt, p.Start())
	return p
}

func (lt *lockTest) expectExit(p *lockProcess, code int, output string) {
	lt.Helper()
	_ = p.Wait()
	assert.Equal(lt, code, p.ProcessState.ExitCode(), p.Text())
	assert.Contains(lt, p.Text(), output)
}

func (lt *lockTest) contenders(path string) []string {
	names, _, _ := lt.session.Children(lt.Context(), path, false) // a missing znode has none
	return names
}

func (lt *lockTest) awaitContenders(path string, n int) {
	wait.Until(lt, "the contenders", func() bool { return len(lt.contenders(path)) == n })
}

func hasEnded(pid string) bool {
	stat, err := os.ReadFile("/proc/" + pid + "/stat")
	return err != nil || strings.Contains(string(stat), ") Z ")
}

// stubborn has a child, and both ignore SIGTERM.
const stubborn = `trap '' TERM; tail -f /dev/null & trap 'echo TERM' TERM; echo "child $! $ZEBU_LOCK_NODE."; wait; wait`

func TestLockRefusesBadArguments(t *testing.T) {
	for args, want := range map[string]string{
		"/a true":                        "expected PATH -- COMMAND",
		"/a --":                          "expected PATH -- COMMAND",
		"/a /b -- true":                  "expected PATH -- COMMAND",
		"/ -- true":                      "a znode of its own",
		"a -- true":                      "must start with /",
		"/a/ -- true":                    "must not end with /",
		"--wait -1s /a -- true":          "--wait -1s",
		"--session-timeout 0 /a -- true": "--session-timeout 0s",
		"--layout go /a -- true":         "curator or kazoo",
	} {
		expectUsageError(t, want, strings.Fields("lock "+args)...)
	}
	nowhere := tooltest.UnusedAddr(t)
	for program, want := range map[string]int{
		"no-such-program": lockrun.ExitNotFound,
		os.DevNull:        lockrun.ExitNotExecutable,
		"true":            lockrun.ExitFailed,
	} {
		out, code := run(t, "lock", "--server", nowhere, "--timeout", "50ms", "/a", "--", program)
		assert.Equal(t, want, code, out)
	}
}

func TestLockRunsOneCommandAtATime(t *testing.T) {
	t.Parallel()
	lt := newLockTest(t, "")
	const script = `echo "token $ZEBU_LOCK_TOKEN."; read code; exit $code`
	first := lt.start("/a/b", script)
	token := first.Await(t, `token (\d+)\.`)[1]
	lt.expectExit(lt.start("--wait 0 /a/b", "true"), lockrun.ExitBusy, "another client holds the lock /a/b")
	lt.expectExit(lt.start("--wait 200ms /a/b", "true"), lockrun.ExitBusy, "another client holds")
	lt.expectExit(lt.start("--wait 1ns --layout kazoo /free", "echo $ZEBU_LOCK_NODE"), 0, "__lock__")

	impatient := lt.start("/a/b", "true")
	lt.awaitContenders("/a/b", 2)
	require.NoError(t, impatient.Process.Signal(syscall.SIGTERM))
	lt.expectExit(impatient, 143, "")
	assert.Len(t, lt.contenders("/a/b"), 1)

	second := lt.start("/a/b", script)
	lt.awaitContenders("/a/b", 2)
	fmt.Fprintln(first.input, 7)
	lt.expectExit(first, 7, "")
	later := second.Await(t, `^token (\d+)\.`)[1]
	assert.Greater(t, must.Get(strconv.Atoi(later))(t), must.Get(strconv.Atoi(token))(t))
	require.NoError(t, second.Process.Signal(syscall.SIGUSR1))
	lt.expectExit(second, 128+int(syscall.SIGUSR1), "")
	assert.Empty(t, lt.contenders("/a/b"))
}

func TestLockIsHeldUntilTheGroupIsGone(t *testing.T) {
	t.Parallel()
	lt := newLockTest(t, "")
	p := lt.start("/a", "tail -f /dev/null & exit 3")
	p.Await(t, "waiting for the rest of process group")
	assert.Len(t, lt.contenders("/a"), 1)
	require.NoError(t, p.Process.Signal(syscall.SIGTERM))
	lt.expectExit(p, 3, "")
}

func TestKilledLockKillsTheGroup(t *testing.T) {
	t.Parallel()
	p := newLockTest(t, "").start("/a", stubborn)
	child := p.Await(t, `child (\d+) `)[1]
	require.NoError(t, p.Process.Kill())
	wait.Until(t, "the child's end", func() bool { return hasEnded(child) })
	assert.Error(t, p.Wait())
}

func TestLostLockKillsTheGroup(t *testing.T) {
	t.Parallel()
	lt := newLockTest(t, "")
	p := lt.start("--session-timeout 4s /a", stubborn)
	found := p.Await(t, `child (\d+) (.*)\.`)
	require.NoError(t, lt.session.Delete(t.Context(), found[2], -1))
	lt.expectExit(p, lockrun.ExitLost, "lost the lock /a")
	assert.True(t, hasEnded(found[1]))
}

func TestLockInAProtectedSubtree(t *testing.T) {
	t.Parallel()
	lt := newLockTest(t, "")
	require.NoError(t, lt.session.AddAuth(t.Context(), "digest", []byte("team:secret")))
	for path, perms := range map[string]int32{"/team": proto.PermAll, "/masked": proto.PermAll &^ proto.PermAdmin} {
		acl := []proto.ACL{{Perms: perms, ID: proto.ID{Scheme: "auth"}}}
		_, _, err := lt.session.Create(t.Context(), client.Create{Path: path, ACL: acl})
		require.NoError(t, err)
	}
	const auth = "--auth digest:other:x --auth digest:team:secret "
	lt.expectExit(lt.start("/team/locks/a", "true"), lockrun.ExitFailed, "permission denied for /team")
	lt.expectExit(lt.start(auth+"/masked/a", "true"), lockrun.ExitFailed, "add 'inherit'")
	p := lt.start(auth+"/team/locks/a", `echo "$ZEBU_LOCK_NODE."; cat`)
	node := p.Await(t, `(/team.*)\.`)[1]
	want, _, err := lt.session.ACL(t.Context(), "/team")
	require.NoError(t, err)
	for _, path := range []string{"/team/locks", "/team/locks/a", node} {
		acl, _, err := lt.session.ACL(t.Context(), path)
		require.NoError(t, err)
		assert.Equal(t, want, acl, path)
	}
	p.input.Close()
	lt.expectExit(p, 0, "")
}

func TestLockLogsInWithSASL(t *testing.T) {
	jaas := filepath.Join(t.TempDir(), "jaas.conf")
	const module = "org.apache.zookeeper.server.auth.DigestLoginModule required"
	writeAt(t, jaas, `Server { `+module+` user_team="secret"; }; Client { `+module+` username="team" password="secret"; };`)
	t.Setenv("JVMFLAGS", "-Djava.security.auth.login.config="+jaas)
	lt := newLockTest(t, "authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider\n")
	acl := []proto.ACL{{Perms: proto.PermAll, ID: proto.ID{Scheme: "sasl", ID: "team"}}}
	_, _, err := lt.session.Create(t.Context(), client.Create{Path: "/team", ACL: acl})
	require.NoError(t, err)
	lt.expectExit(lt.start("/team/a", "echo ran"), 0, "ran")
}

func TestLockAtATerminal(t *testing.T) {
	t.Parallel()
	lt := newLockTest(t, "")
	start := func(script string) *lockProcess {
		p := lt.command("bash", "-c", script, os.Args[0])
		keyboard := must.Get(pty.Start(p.Cmd))(t)
		t.Cleanup(func() { keyboard.Close() })
		go func() { _, _ = io.Copy(p.Transcript, keyboard) }()
		p.input = keyboard
		return p
	}
	const (
		lock   = `"$0" lock /a -- sh -c 'while read line; do echo "got $line"; done'`
		then   = `; read line; echo "then $line"`
		reader = lock + then
	)
	for _, script := range []string{reader, lock + " > >(cat)" + then} {
		p := start(script)
		fmt.Fprint(p.input, "one\n")
		p.Await(t, "got one")
		fmt.Fprint(p.input, "\x1a") // Ctrl-Z
		p.Await(t, `\^Z`)
		fmt.Fprint(p.input, "two\n")
		p.Await(t, "got two")
		fmt.Fprint(p.input, "\x04three\n") // after Ctrl-D
		p.Await(t, "then three")
		lt.expectExit(p, 0, "")
	}

	// Programs like top need the terminal from the start. The fields are the group and the foreground.
	p := start(`"$0" lock /a -- cut -d ' ' -f 5,8 /proc/self/stat; true`)
	groups := p.Await(t, `(\d+) (\d+)\s`)
	lt.expectExit(p, 0, "")
	assert.Equal(t, groups[1], groups[2])

	// Ctrl-C also ends the script, whether or not the command has the terminal.
	for _, script := range []string{reader, `"$0" lock /a -- sh -c 'echo got one; exec tail -f /dev/null' </dev/null; echo then`} {
		p := start(script)
		fmt.Fprint(p.input, "one\n")
		p.Await(t, "got one")
		fmt.Fprint(p.input, "\x03")
		assert.EqualError(t, p.Wait(), "signal: interrupt", script)
		lt.awaitContenders("/a", 0)
	}
}

func TestLockWithTLS(t *testing.T) {
	t.Parallel()
	addr, files := startTLSServer(t)
	lt := &lockTest{T: t, env: []string{programVariable + "=1", "ZEBU_SERVER=" + addr}}
	lt.env = append(lt.env, "ZEBU_CACERT="+filepath.Join(files, ca.TrustFile))
	lt.expectExit(lt.start("--cert "+files+" /a", "echo ran"), 0, "ran")
}

func TestPartitionedLockKillsTheGroupBeforeTheNextHolderStarts(t *testing.T) {
	t.Parallel()
	lt := newLockTest(t, "tickTime=100\nmaxSessionTimeout=3000\n")
	proxy := peertest.NewProxy(t, lt.addr)
	p := lt.start("--only --server "+proxy.Addr()+" /a", stubborn)
	child := p.Await(t, `child (\d+) `)[1]
	next := lt.start("/a", "! test -e /proc/"+child)
	lt.awaitContenders("/a", 2)
	proxy.Set(lt.addr, true)
	lt.expectExit(next, 0, "")
	lt.expectExit(p, lockrun.ExitLost, "TERM\n")
}

func TestLockWaitThatEndsWithoutAConnection(t *testing.T) {
	t.Parallel()
	lt := newLockTest(t, "")
	holder := lt.start("/a", "cat")
	lt.awaitContenders("/a", 1)
	proxy := peertest.NewProxy(t, lt.addr)
	p := lt.start("--only --server "+proxy.Addr()+" --wait 3s --session-timeout 1s /a", "true")
	lt.awaitContenders("/a", 2)
	proxy.Set(lt.addr, true)
	lt.expectExit(p, lockrun.ExitFailed, "--wait is over")
	holder.input.Close()
	lt.expectExit(holder, 0, "")
}
