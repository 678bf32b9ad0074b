package zebutest

import (
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"runtime/pprof"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"zebu/internal/monitor/status"
	"zebu/internal/sys/sock"
	"zebu/test/harness/wait"
)

var openACL = zk.WorldACL(zk.PermAll)

// connect returns a client that has a session.
func connect(t *testing.T, connectString string, timeout time.Duration) *zk.Conn {
	t.Helper()
	c, _, err := zk.Connect(strings.Split(connectString, ","), timeout,
		zk.WithLogger(log.New(io.Discard, "", 0)))
	require.NoError(t, err)
	t.Cleanup(c.Close)
	wait.Until(t, "a session", func() bool { return c.SessionID() != 0 })
	return c
}

func create(t *testing.T, c *zk.Conn, path string, flags int32) {
	t.Helper()
	_, err := c.Create(path, nil, flags, openACL)
	require.NoError(t, err)
}

// exists asks a server in a new session.
func exists(t *testing.T, s *Server, path string) bool {
	t.Helper()
	c := connect(t, s.ConnectString(), time.Minute)
	defer c.Close()
	found, _, err := c.Exists(path)
	require.NoError(t, err)
	return found
}

// etcdDo makes one call with a new client.
func etcdDo(t *testing.T, s *Server, op clientv3.Op) clientv3.OpResponse {
	t.Helper()
	c, err := clientv3.New(clientv3.Config{Endpoints: s.EtcdEndpoints(), Logger: zap.NewNop()})
	require.NoError(t, err)
	defer c.Close()
	ctx, cancel := context.WithTimeout(t.Context(), wait.Limit)
	defer cancel()
	response, err := c.Do(ctx, op)
	require.NoError(t, err)
	return response
}

// write stores name through both APIs.
func write(t *testing.T, s *Server, name string) {
	t.Helper()
	c := connect(t, s.ConnectString(), time.Minute)
	defer c.Close()
	create(t, c, "/"+name, 0)
	etcdDo(t, s, clientv3.OpPut(name, ""))
}

// checkWritten checks that both APIs have name.
func checkWritten(t *testing.T, s *Server, name string) {
	t.Helper()
	if keys := etcdDo(t, s, clientv3.OpGet(name)).Get().Count; keys != 1 {
		t.Errorf("%s has no key %s", s.name, name)
	}
	assert.True(t, exists(t, s, "/"+name), "%s has no znode /%s", s.name, name)
}

func TestRestartKeepsPortsDataAndSessions(t *testing.T) {
	t.Parallel()
	s := Start(t)
	write(t, s, "a")
	c := connect(t, s.ConnectString(), time.Minute)
	create(t, c, "/ephemeral", zk.FlagEphemeral)
	s.Stop()
	for _, addr := range append(s.EtcdEndpoints(), s.ConnectString()) {
		if _, err := net.Dial("tcp", addr); !sock.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("a connection to the stopped server: %v, want a refusal", err)
		}
	}
	for range 2 { // the second time it is running
		s.Restart()
		checkWritten(t, s, "a")
		assert.True(t, exists(t, s, "/ephemeral"), "the session has ended")
	}
}

func TestFailover(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ lose, regain func(*Member) }{
		"stop": {(*Member).Stop, (*Member).Restart},
		"cut":  {(*Member).CutOff, (*Member).Reconnect},
		"restart while cut off": {
			func(m *Member) { m.CutOff(); m.Restart() },
			(*Member).Reconnect,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			e := StartEnsemble(t, 3)
			for round := range 2 {
				old := e.Leader()
				c.lose(old)
				if s := old.running(); s != nil && s.Server().Serving {
					t.Fatal("the old leader still serves")
				}
				leader := e.Leader()
				if leader == old {
					t.Fatal("the leader has not changed")
				}
				name := fmt.Sprint("round", round)
				write(t, leader.Server, name)
				c.regain(old)
				checkWritten(t, old.Server, name)
			}
		})
	}
}

func TestReadOnlyMemberIsNoLeader(t *testing.T) {
	t.Parallel()
	e := StartEnsemble(t, 3, "-Dreadonlymode.enabled=true")
	old := e.Leader()
	old.CutOff()
	wait.Until(t, "read-only mode", func() bool {
		return old.running().Server().Mode == status.ReadOnly
	})
	old.Reconnect()
	write(t, old.Server, "a")
}

func TestWholeEnsembleRestarts(t *testing.T) {
	t.Parallel()
	for _, n := range []int{1, 2, 5} {
		e := StartEnsemble(t, n)
		write(t, e.Member(n).Server, "a")
		for _, m := range e.Members() {
			m.Stop()
		}
		for _, m := range e.Members() {
			m.Restart()
		}
		checkWritten(t, e.Member(1).Server, "a")
		require.Len(t, e.EtcdEndpoints(), n)
		assert.Equal(t, n-1, strings.Count(e.ConnectString(), ","))
	}
}

func TestExpireSession(t *testing.T) {
	t.Parallel()
	expire := func(t *testing.T, at, through *Server, before func()) {
		c := connect(t, at.ConnectString(), time.Minute)
		create(t, c, "/ephemeral", zk.FlagEphemeral)
		id := c.SessionID()
		before()
		through.ExpireSession(id)
		assert.False(t, exists(t, through, "/ephemeral"), "the ephemeral node still exists")
	}
	t.Run("standalone", func(t *testing.T) {
		s := Start(t)
		expire(t, s, s, func() {})
	})
	t.Run("at the limit of connections", func(t *testing.T) {
		s := Start(t, "maxClientCnxns=1")
		s.ExpireSession(connect(t, s.ConnectString(), time.Minute).SessionID())
		full := func(tb testing.TB) {
			s := Start(tb, "maxCnxns=1")
			s.ExpireSession(connect(t, s.ConnectString(), time.Minute).SessionID())
		}
		got := record(t, full).failure
		assert.Contains(t, got, "a free connection")
	})
	t.Run("each member", func(t *testing.T) {
		e := StartEnsemble(t, 3)
		for _, m := range e.Members() {
			expire(t, m.Server, e.Member(2).Server, func() {})
		}
		expire(t, e.Member(1).Server, e.Member(2).Server, e.Member(1).CutOff)
	})
	t.Run("clients must authenticate", func(t *testing.T) {
		s := Start(t, "enforce.auth.enabled=true", "enforce.auth.schemes=digest")
		s.ExpireSession(connect(t, s.ConnectString(), time.Minute).SessionID())
	})
	t.Run("local session", func(t *testing.T) {
		e := StartEnsemble(t, 3, "localSessionsEnabled=true")
		c := connect(t, e.Member(2).ConnectString(), time.Minute)
		id := c.SessionID()
		e.ExpireSession(id)
		wait.Until(t, "the end of the session", func() bool { return c.SessionID() != id })
	})
}

func TestShortSessionTimeout(t *testing.T) {
	t.Parallel()
	s := Start(t)
	connect(t, s.ConnectString(), 200*time.Millisecond)
	for _, session := range s.running().Sessions() {
		if session.Timeout != 200 {
			t.Errorf("the timeout is %d ms", session.Timeout)
		}
	}
}

func TestSettings(t *testing.T) {
	t.Setenv("JVMFLAGS", "-Dzookeeper.snapCount=many")
	t.Setenv("SERVER_JVMFLAGS", "-Dzookeeper.snapCount=many")
	t.Run("größe ☃", func(t *testing.T) { // the name becomes a part of dataDir
		s := Start(t, "tickTime = 50", "-Djute.maxbuffer=4194304", "-Dzookeeper.forceSync=yes")
		cfg, err := s.loadConfig()
		require.NoError(t, err)
		assert.EqualValues(t, 50, cfg.TickTime)
		assert.True(t, cfg.Log.ForceSync)
		assert.Equal(t, filepath.ToSlash(s.dir), cfg.DataDir)
		c := connect(t, s.ConnectString(), time.Minute)
		_, err = c.Create("/large", make([]byte, 1200<<10), 0, openACL)
		assert.NoError(t, err)
	})
}

// recorder is a test whose failures and log can be checked.
type recorder struct {
	testing.TB
	cleanups []func()

	mu      sync.Mutex
	failure string
	lines   []string
}

func (r *recorder) Cleanup(f func()) { r.cleanups = append(r.cleanups, f) }

func (r *recorder) Log(args ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lines = append(r.lines, fmt.Sprint(args...))
}

func (r *recorder) Fatalf(format string, args ...any) {
	r.failure = fmt.Sprintf(format, args...)
	runtime.Goexit()
}

// record runs test and its cleanups.
func record(t testing.TB, test func(testing.TB)) *recorder {
	r := &recorder{TB: t}
	var running sync.WaitGroup
	running.Go(func() { test(r) })
	running.Wait()
	for _, cleanup := range slices.Backward(r.cleanups) {
		cleanup()
	}
	return r
}

func TestMisuse(t *testing.T) {
	t.Parallel()
	setting := func(s string) func(testing.TB) { return func(t testing.TB) { Start(t, s) } }
	withServer := func(f func(*Server)) func(testing.TB) {
		return func(t testing.TB) { f(Start(t)) }
	}
	withEnsemble := func(n int, f func(*Ensemble)) func(testing.TB) {
		return func(t testing.TB) { f(StartEnsemble(t, n)) }
	}
	for want, test := range map[string]func(testing.TB){
		`"tickTime": expected key=value`: setting("tickTime"),
		`"a=1\nb=2": expected key=value`: setting("a=1\nb=2"),
		"tickTime=soon":                  setting("tickTime=soon"),
		"did you mean tickTime?":         setting("tikTime=50"),
		"pass -Djute.maxbuffer":          setting("jute.maxbuffer=5000000"),
		`"clientPort=1": zebutest choo`:  setting("clientPort=1"),
		"0 members: expected 1 to":       withEnsemble(0, nil),

		"Stop: the server is not running": withServer(func(s *Server) { s.Stop(); s.Stop() }),
		"there is no session 0x7:":        withServer(func(s *Server) { s.ExpireSession(7) }),
		"ExpireSession: the server is not running": withServer(func(s *Server) {
			s.Stop()
			s.ExpireSession(7)
		}),

		"there is no member 0":        withEnsemble(1, func(e *Ensemble) { e.Member(0) }),
		"there is no member 2":        withEnsemble(1, func(e *Ensemble) { e.Member(2) }),
		"has no other members":        withEnsemble(1, func(e *Ensemble) { e.Member(1).CutOff() }),
		"member 1 is not partitioned": withEnsemble(1, func(e *Ensemble) { e.Member(1).Reconnect() }),
		"member 1 is already partitioned": withEnsemble(2, func(e *Ensemble) {
			e.Member(1).CutOff()
			e.Member(1).CutOff()
		}),
		"Leader: there is no quorum: 1 of 3 members": withEnsemble(3, func(e *Ensemble) {
			e.Member(1).Stop()
			e.Member(2).CutOff()
			e.Leader()
		}),
	} {
		assert.Contains(t, record(t, test).failure, want)
	}
}

func TestLogEndsWithTheTest(t *testing.T) {
	t.Parallel()
	var s *Server
	r := record(t, func(t testing.TB) { s = Start(t) })
	s.log.Info("too late")
	text := strings.Join(r.lines, "\n")
	assert.Contains(t, text, s.ConnectString(), "the log is")
	assert.NotContains(t, text, "too late", "the log is")
	assert.Error(t, s.restart(), "the server has started after the end of its test")
}

// processState describes what a server could leave behind or change in its process.
func processState() string {
	var files []os.DirEntry
	if runtime.GOOS == "linux" {
		files, _ = os.ReadDir("/proc/self/fd")
	}
	percent := debug.SetGCPercent(100)
	debug.SetGCPercent(percent)
	return fmt.Sprintf("%d goroutines, %d files, GOGC=%d GOMEMLIMIT=%d GOMAXPROCS=%d",
		runtime.NumGoroutine(), len(files), percent, debug.SetMemoryLimit(-1), runtime.GOMAXPROCS(0))
}

// TestNothingIsLeft needs a process of its own, without the goroutines of other tests' clients.
func TestNothingIsLeft(t *testing.T) {
	if !inOwnProcess(t) {
		return
	}
	defer debug.SetGCPercent(debug.SetGCPercent(-1)) // finalizers would close forgotten files
	l, err := net.Listen("tcp", "127.0.0.1:0")       // makes Go open the files of its poller
	require.NoError(t, err)
	defer l.Close()
	before := processState()
	var dir string
	t.Run("servers", func(t *testing.T) {
		s := Start(t)
		dir = s.dir
		write(t, s, "a")
		s.Restart()
		e := StartEnsemble(t, 3)
		write(t, e.Leader().Server, "a")
		e.Leader().CutOff()
		e.Leader().Stop()
	})
	_, err = os.Stat(dir)
	assert.Error(t, err, "%s still exists", dir)
	wait.Within(t, 5*time.Second, before, func() error {
		if now := processState(); now != before {
			var stacks strings.Builder
			_ = pprof.Lookup("goroutine").WriteTo(&stacks, 1)
			return fmt.Errorf("%s\n%s", now, &stacks)
		}
		return nil
	})
}

// inOwnProcess reports whether t runs alone in its process. If not, it runs t in another one.
func inOwnProcess(t *testing.T) bool {
	const variable = "ZEBUTEST_OWN_PROCESS"
	if os.Getenv(variable) != "" {
		return true
	}
	t.Parallel()
	child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
	child.Env = append(os.Environ(), variable+"=1")
	out, err := child.CombinedOutput()
	assert.NoError(t, err, "out: %s", out)
	return false
}

// BenchmarkStart measures the time until a server, or an ensemble of three, serves clients.
func BenchmarkStart(b *testing.B) {
	for name, start := range map[string]func(testing.TB){
		"standalone": func(t testing.TB) { Start(t) },
		"ensemble":   func(t testing.TB) { StartEnsemble(t, 3) },
	} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				record(b, func(t testing.TB) {
					defer b.StopTimer()
					start(t)
				})
				b.StartTimer()
			}
		})
	}
}
