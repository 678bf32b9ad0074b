package ensemble

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"zebu/test/harness/level"
	"zebu/test/harness/must"
	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
	"zebu/test/harness/wait"
)

// TestApplications replaces ZooKeeper and kills the leader, under each application in the folder
// applications. The work must advance, with the same sessions and the same active server. Then the
// sessions must outlive their timeout, and no work may fail meanwhile. Last, the test kills the
// active server. The standby must take over, and have all acknowledged work.
//
// With INTEROP_ONLY=apache, the same steps run on ZooKeeper alone.
func TestApplications(t *testing.T) {
	level.NeedLong(t)
	peertest.Apache39(t) // nothing can be downloaded after Isolate
	peertest.Program(t, "javac", "default-jdk-headless")
	for _, pom := range must.Get(filepath.Glob("applications/*/pom.xml"))(t) {
		dir := filepath.Dir(pom)
		t.Run(filepath.Base(dir), func(t *testing.T) {
			jars, err := peers.JarsOf(t.Context(), dir)
			peertest.RequirePeer(t, err)
			if peertest.Isolate(t) {
				a := startApplication(t, dir, jars)
				a.EarlyCommit = slices.Contains(withEarlyCommit, filepath.Base(dir))
				testApplication(a)
			}
		})
	}
}

// withEarlyCommit has the applications that run with zebu.earlyCommit=true. The others have the
// default.
var withEarlyCommit = []string{"hbase", "pulsar"}

// applicationSession is SESSION_MILLIS in Application.java.
const applicationSession = 20 * time.Second

func testApplication(a *application) {
	t := a.T
	a.awaitWork()
	sessions, active := a.sessions(), a.ask("active")
	t.Logf("server %s is active; the sessions are %v", active, sessions)
	check := func() {
		a.requireSessions(sessions)
		a.awaitWork()
		a.requireSessions(sessions)
		require.Equal(t, active, a.ask("active"), "the active server")
	}
	if os.Getenv("INTEROP_ONLY") == "apache" {
		a.replaceAll("3.9", check)
	} else {
		a.replaceAll("zebu", check)
		if a.EarlyCommit {
			require.Positive(t, a.earlyCommits(), "early commits")
		}
	}
	a.killLeader(check)

	// A new leader gives each session a whole timeout, so only now does it show that it renews them.
	failures := a.ask("failures")
	t.Logf("%s attempts at work have failed while servers restarted", failures)
	for began := time.Now(); time.Since(began) < applicationSession*3/2; {
		check()
	}
	require.Equal(t, failures, a.ask("failures"), "failed attempts, after a time without faults")

	a.ask("kill " + active)
	wait.Within(t, javaPatience, "the takeover", func() error {
		now := askDriver(t, a.driver, "active")
		if _, err := strconv.Atoi(now); err != nil || now == active {
			return fmt.Errorf("the active server is %s", now)
		}
		return nil
	})
	a.awaitWork()
	require.Equal(t, "[]", a.ask("lost"), "acknowledged units of work that are lost")
	t.Logf("server %s has all %d acknowledged units of work", a.ask("active"), a.acknowledged())
}

// application runs on an ensemble. applications/Application.java describes its driver.
type application struct {
	*replacement
	driver peertest.Driver
}

// openedPackages are those that the applications' start scripts open for reflection.
var openedPackages = []string{
	"java.base/java.io", "java.base/java.lang", "java.base/java.lang.reflect", "java.base/java.nio",
	"java.base/java.util", "java.base/java.util.zip", "java.base/jdk.internal.misc",
	"java.base/jdk.internal.platform", "java.base/sun.net", "java.base/sun.nio.ch",
	"java.management/sun.management",
}

func startApplication(t *testing.T, dir, jars string) *application {
	// A wildcard would have the order of the file system, and some jars have the same classes.
	libraries := append(must.Get(filepath.Glob(filepath.Join(jars, "*.jar")))(t), "applications")
	source := filepath.Join(dir, "Driver.java")
	classPath := peertest.CompileJava(t, source, strings.Join(libraries, ":"))
	a := &application{replacement: startReplacement(t)}

	home := t.TempDir()
	t.Cleanup(func() { logTails(t, home) })
	hosts, own := filepath.Join(home, "hosts"), must.Get(os.Hostname())(t)
	require.NoError(t, os.WriteFile(hosts, []byte("127.0.0.1 localhost "+own+"\n"), 0o644))
	args := []string{
		"-Djdk.net.hosts.file=" + hosts, "-Djava.net.preferIPv4Stack=true", "-Djava.io.tmpdir=" + home,
		"-Dorg.apache.logging.log4j.level=INFO", "-XX:-UsePerfData",
	}
	for _, name := range openedPackages {
		args = append(args, "--add-opens="+name+"=ALL-UNNAMED")
	}
	args = append(args, "-cp", home+":"+classPath, "Application", strings.Join(a.Addrs(), ","))
	cmd := lightJava(args...)
	cmd.Dir = home
	a.driver = peertest.StartSlowProcess(t, javaPatience, cmd)
	a.ask("start")
	return a
}

// logTails logs the ends of the log files in dir, if the test has failed.
func logTails(t *testing.T, dir string) {
	files, _ := filepath.Glob(filepath.Join(dir, "*.log"))
	for _, file := range files {
		if text, err := os.ReadFile(file); err == nil && t.Failed() {
			t.Logf("%s ends:\n%s", filepath.Base(file), peertest.LogTail(string(text), 30))
		}
	}
}

func (a *application) ask(line string) string {
	a.T.Helper()
	response := askDriver(a.T, a.driver, line)
	require.NotRegexp(a.T, "^error ", response, line)
	return response
}

func (a *application) acknowledged() int {
	return must.Get(strconv.Atoi(a.ask("acknowledged")))(a.T)
}

// awaitWork waits until the application has acknowledged more work, and has written znodes.
func (a *application) awaitWork() {
	a.T.Helper()
	leader := a.Member(a.Leader()).Addr()
	zxid := func() string { return peertest.WordField(leader, "srvr", "Zxid: ") }
	want, before := a.acknowledged()+5, zxid()
	wait.Within(a.T, javaPatience, "more work", func() error {
		if got, now := a.acknowledged(), zxid(); got < want || now == before {
			return fmt.Errorf("%d of %d units are acknowledged; the zxid went from %s to %s",
				got, want, before, now)
		}
		return nil
	})
}

var dumpedSession = regexp.MustCompile(`(?m)^\t(0x[0-9a-f]+)$`)

// sessions returns the ids of all sessions in the leader's dump, sorted.
func (a *application) sessions() (ids []string) {
	dump := must.Get(peers.FourLetterWord(a.Member(a.Leader()).Addr(), "dump"))(a.T)
	dump, _, _ = strings.Cut(dump, "ephemeral nodes dump")
	for _, match := range dumpedSession.FindAllStringSubmatch(dump, -1) {
		ids = append(ids, match[1])
	}
	require.NotEmpty(a.T, ids, "sessions in the dump:\n%s", dump)
	slices.Sort(ids)
	return slices.Compact(ids)
}

// requireSessions waits until the ensemble has exactly these sessions. The test's own short ones
// may have to expire first.
func (a *application) requireSessions(want []string) {
	a.T.Helper()
	wait.Within(a.T, javaPatience, "the same sessions", func() error {
		got := a.sessions()
		require.Subset(a.T, got, want, "the sessions")
		if len(got) > len(want) {
			return fmt.Errorf("the sessions are %v, not only %v", got, want)
		}
		return nil
	})
}

// earlyCommits returns the number of early commits of all members.
func (a *application) earlyCommits() (sum int) {
	for _, m := range a.Members {
		n, _ := strconv.Atoi(peertest.WordField(m.Addr(), "mntr", "zk_zebu_early_commit_count"))
		sum += n
	}
	return sum
}
