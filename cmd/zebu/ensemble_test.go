//go:build unix

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"zebu/internal/sys/exit"
	"zebu/internal/sys/vfs"
	"zebu/storage/inuse"
	"zebu/test/harness/peertest"
	"zebu/test/harness/tooltest"
	"zebu/test/harness/wait"
)

// ensembleProcess is a running 'zebu ensemble'.
type ensembleProcess struct {
	*tooltest.Transcript
	cmd        *exec.Cmd
	commands   io.Writer
	dir        string
	base, size int
}

// startEnsemble starts 'zebu ensemble' with size servers, of which three vote.
func startEnsemble(t *testing.T, size int, flags ...string) *ensembleProcess {
	t.Helper()
	p := &ensembleProcess{
		Transcript: tooltest.NewTranscript(),
		dir:        t.TempDir(),
		base:       peertest.FreePorts(t, 4*size),
		size:       size,
	}
	args := []string{"ensemble", "--dir", p.dir, "--base-port", strconv.Itoa(p.base)}
	args = append(args, "--observers", strconv.Itoa(size-3))
	p.cmd = exec.Command(os.Args[0], append(args, flags...)...)
	p.cmd.Env = append(os.Environ(), programVariable+"=1")
	p.cmd.Stdout, p.cmd.Stderr = p.Transcript, p.Transcript
	var err error
	p.commands, err = p.cmd.StdinPipe()
	require.NoError(t, err)
	require.NoError(t, p.cmd.Start())
	t.Cleanup(func() { _ = p.interrupt() }) // the test may have stopped it
	return p
}

// interrupt has the effect of Ctrl-C. It waits for the end of the process.
func (p *ensembleProcess) interrupt() error {
	return errors.Join(p.cmd.Process.Signal(syscall.SIGINT), p.cmd.Wait())
}

func (p *ensembleProcess) command(line string) { fmt.Fprintln(p.commands, line) }

func (p *ensembleProcess) address(id int) string {
	return net.JoinHostPort(loopback, strconv.Itoa(p.base+id-1))
}

func (p *ensembleProcess) etcdAddress(id int) string { return p.address(3*p.size + id) }

// awaitStatus repeats the command status until its table matches all patterns.
func (p *ensembleProcess) awaitStatus(t *testing.T, patterns []string) {
	t.Helper()
	wait.NoError(t, "the status", func() error {
		p.command("status")
		p.command("help") // marks the end of the table
		table := p.Await(t, `(?s)SERVER +ID .*?Commands: `)[0]
		for _, pattern := range patterns {
			if !regexp.MustCompile(pattern).MatchString(table) {
				return fmt.Errorf("no %s in\n%s", pattern, table)
			}
		}
		return nil
	})
}

// TestEnsemble runs 'zebu ensemble' with real servers. It checks that they elect a leader, that
// writes survive the loss of the leader, and that Ctrl-C stops all processes.
func TestEnsemble(t *testing.T) {
	r := startEnsemble(t, 4)
	leader := r.Await(t, `server ([123])  leader`)[1]
	r.Position = 0
	r.Await(t, `server 4  observer\n`)
	r.Position = 0
	r.Await(t, `server [123]  follower\n(?s:.*)server [123]  follower\n`)
	c := openSession(t, []string{r.address(1), r.address(2), r.address(3), r.address(4)})
	createWithRetry(t, c, "/before")
	for id := 1; id <= 4; id++ { // every server applies a transaction of this epoch
		one := openSession(t, []string{r.address(id)})
		_, err := one.Sync("/")
		require.NoError(t, err, "sync with server %d", id)
		one.Close()
	}
	var rows []string
	for id := 1; id <= 4; id++ {
		role := "follower"
		switch {
		case strconv.Itoa(id) == leader:
			role = "leader"
		case id == 4:
			role = "observer"
		}
		rows = append(rows, `(?m)^`+regexp.QuoteMeta(r.address(id))+` +[0-9-]+ +`+role+` +1 +0x1[0-9a-f]{8} `)
	}
	r.awaitStatus(t, rows)

	r.awaitEndpoints(t, 2)
	beforeKill := r.Position
	r.command("kill leader")
	r.Await(t, "server "+leader+"  down: killed. ")
	r.Position = beforeKill // the election can be reported first
	if next := r.Await(t, `server ([123])  leader of epoch`)[1]; next == leader {
		t.Errorf("server %s leads again", next)
	}
	createWithRetry(t, c, "/after")
	r.command("start " + leader)
	r.Await(t, "server "+leader+"  follower\n")
	id, err := strconv.Atoi(leader)
	require.NoError(t, err)
	late := openSession(t, []string{r.address(id)})
	for _, path := range []string{"/before", "/after"} {
		_, err := late.Sync(path)
		assert.NoError(t, err, "sync")
		data, _, err := late.Get(path)
		assert.NoError(t, err, path)
		assert.Equal(t, path, string(data), path)
	}
	late.Close()
	c.Close()
	r.awaitEndpoints(t, id)

	if err := r.interrupt(); err != nil {
		t.Errorf("ended with %v:\n%s", err, r.Text())
	}
	pids := regexp.MustCompile(`(?m)^[1-4] +127.0.0.1:[0-9]+ +([0-9]+) |started, pid ([0-9]+)$`).FindAllStringSubmatch(r.Text(), -1)
	if len(pids) != 5 {
		t.Errorf("%d pids printed, expected 5:\n%s", len(pids), r.Text())
	}
	for _, p := range pids {
		pid, err := strconv.Atoi(p[1] + p[2])
		require.NoError(t, err)
		assert.ErrorIs(t, syscall.Kill(pid, 0), syscall.ESRCH, "process %d", pid)
	}
	if t.Failed() {
		t.Log(r.Text())
	}
}

func TestServersEndWithKilledEnsemble(t *testing.T) {
	r := startEnsemble(t, 3)
	for id := 1; id <= 3; id++ {
		r.Position = 0
		r.Await(t, fmt.Sprintf(`server %d  (leader|follower)`, id))
	}
	dirs, err := filepath.Glob(r.dir + "/[123]/data")
	require.NoError(t, err)
	require.Len(t, dirs, 3)
	require.ErrorIs(t, inuse.CheckLocks(dirs...), vfs.ErrLocked)
	require.NoError(t, r.cmd.Process.Kill())
	wait.NoError(t, "the end of all servers", func() error { return inuse.CheckLocks(dirs...) })
}

// awaitEndpoints makes an etcd client that knows only server id find the others. Each server has
// its own port. A new server still has to send its address to the leader.
func (p *ensembleProcess) awaitEndpoints(t *testing.T, id int) {
	t.Helper()
	c, err := clientv3.New(clientv3.Config{Endpoints: []string{p.etcdAddress(id)}, Logger: zap.NewNop()})
	require.NoError(t, err)
	defer c.Close()
	var want []string
	for id := 1; id <= p.size; id++ {
		want = append(want, "http://"+p.etcdAddress(id))
	}
	ctx, cancel := context.WithTimeout(t.Context(), wait.Limit)
	defer cancel()
	wait.NoError(t, fmt.Sprint("the endpoints at server ", id), func() error {
		list, err := c.MemberList(ctx)
		if err != nil {
			return err
		}
		var got []string
		for _, m := range list.Members {
			got = append(got, m.ClientURLs...)
		}
		if err := c.Sync(ctx); err != nil {
			return err
		}
		if !slices.Equal(got, want) || len(c.Endpoints()) != 3 { // the client leaves out learners
			return fmt.Errorf("the members have %q, and the client uses %q", got, c.Endpoints())
		}
		return nil
	})
}

// openSession opens a session and waits until it is connected.
func openSession(t *testing.T, servers []string) *zk.Conn {
	t.Helper()
	c, events, err := zk.Connect(servers, 20*time.Second, zk.WithLogger(nopLogger{}))
	require.NoError(t, err)
	t.Cleanup(c.Close)
	limit := time.After(30 * time.Second)
	for {
		select {
		case e := <-events:
			if e.State == zk.StateHasSession {
				return c
			}
		case <-limit:
			t.Fatalf("no session with %v", servers)
		}
	}
}

type nopLogger struct{}

func (nopLogger) Printf(string, ...any) {}

// createWithRetry creates a node whose data is its own path. It tries again if the connection is
// lost.
func createWithRetry(t *testing.T, c *zk.Conn, path string) {
	t.Helper()
	wait.NoError(t, "the creation of "+path, func() error {
		_, err := c.Create(path, []byte(path), 0, zk.WorldACL(zk.PermAll))
		if errors.Is(err, zk.ErrNodeExists) {
			return nil
		}
		return err
	})
}

// TestEnsembleWithTLS runs real servers and the command that 'zebu ensemble --tls' prints.
func TestEnsembleWithTLS(t *testing.T) {
	r := startEnsemble(t, 3, "--tls")
	printed := strings.Fields(r.Await(t, `Connect with: zebu (.*)\n`)[1])
	wait.NoError(t, "three servers with TLS between them", func() error {
		out, code := runStatus(t, printed[2:]...)
		if code != 0 || strings.Count(strings.Join(strings.Fields(out), " "), " true none") != 3 {
			return errors.New(out)
		}
		return nil
	})
	out, code := run(t, append(printed, "whoami")...)
	assert.Zero(t, code, "%q: %s", printed, out)
	assert.Contains(t, out, "CN=client")
	out, code = run(t, "status", r.address(1)+","+r.address(2)+","+r.address(3))
	assert.NotZero(t, code, "the servers answer in plain text:\n%s", out)
	out, code = run(t, "config", "check", "--given", filepath.Join(r.dir, "1", "zoo.cfg"))
	assert.Zero(t, code, out)
	assert.NotContains(t, out, "Warnings")
}

func TestEnsembleUsage(t *testing.T) {
	for _, args := range [][]string{
		{"--servers", "0"}, {"--servers", "-1"}, {"--servers", "34"}, {"--servers", "3", "--observers", "31"}, {"--observers", "-1"},
		{"--base-port", "-1"}, {"--base-port", "65528"}, {"--servers", "many"}, {"3"},
	} {
		args = append([]string{"ensemble", "--dir", filepath.Join(t.TempDir(), "d")}, args...)
		out, code := run(t, args...)
		if _, err := os.Stat(args[2]); code != exit.Invalid || err == nil {
			t.Errorf("%q: exit code %d, directory made: %v; want %d and none\n%s",
				args, code, err == nil, exit.Invalid, out)
		}
	}
}

func TestEnsembleThatCannotStart(t *testing.T) {
	dir, first := t.TempDir(), peertest.FreePorts(t, 12)
	base := strconv.Itoa(first)
	lock, err := vfs.OS.Lock(filepath.Join(dir, "ensemble.lock"))
	require.NoError(t, err)
	out, code := run(t, "ensemble", "--dir", dir, "--base-port", base)
	assert.Equal(t, exit.DataDir, code, out)
	assert.Contains(t, out, "another 'zebu ensemble'")
	lock.Close()
	file := filepath.Join(dir, "file")
	require.NoError(t, os.WriteFile(file, nil, 0o644))
	out, code = run(t, "ensemble", "--dir", file, "--base-port", base)
	assert.Equal(t, exit.DataDir, code, out)
	taken, err := net.Listen("tcp", net.JoinHostPort(loopback, strconv.Itoa(first+8)))
	require.NoError(t, err)
	defer taken.Close()
	out, code = run(t, "ensemble", "--dir", dir, "--base-port", base)
	assert.Equal(t, exit.Port, code, out)
	assert.Contains(t, out, "address already in use")
}
