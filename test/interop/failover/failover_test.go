package failover

import (
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"zebu/test/harness/level"
	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
	"zebu/test/harness/wait"
)

// Each library has a driver, with a worker for each zebu server. A worker is a client that knows
// only that server and never retries. It does two things without end:
//
//   - It increments the version of /LIBRARY-counter, without a condition. So a request that the
//     servers apply twice shows in the version.
//   - It takes the lock /LIBRARY-lock, holds it for 10 ms and releases it. A lost watch event, or a
//     node that is created twice, would stop the workers.
//
// The commands are "open ADDR", "count ADDR" and "close ADDR". The answer is the worker's
// acknowledged increments and its turns with the lock. After a problem of any worker, the answer
// describes that: an error, a change of the connection's state, or two holders of the lock.

const sessionTimeout = 30 * time.Second

func TestMain(m *testing.M) {
	level.PackageNeedsAll()
	os.Exit(peertest.RunTests(m))
}

// TestClientsStayConnected kills, suspends and stops the leader, and moves the leadership.
func TestClientsStayConnected(t *testing.T) {
	t.Parallel()
	c := startClients(t, "zebu", "zebu", "zebu")
	for range level.Rounds(25) {
		c.replaceLeader(c.kill)
		c.replaceLeader(c.suspend)
		c.replaceLeader(c.stop)
		c.moveLeader()
	}
	c.verify()
}

// TestClientsStayConnectedUnderApache kills leaders that are Apache ZooKeeper.
func TestClientsStayConnectedUnderApache(t *testing.T) {
	t.Parallel()
	c := startClients(t, "zebu", "3.9", "3.9")
	for range level.Rounds(10) {
		for c.e.Leader() == 1 { // it had the longest log
			c.replaceLeader(c.stop)
		}
		c.replaceLeader(c.kill)
	}
	c.verify()
}

// clients are the drivers of an ensemble.
type clients struct {
	t       *testing.T
	e       *peertest.Ensemble
	admins  []string // addresses of the AdminServers
	drivers map[string]peertest.Driver
	open    map[*peertest.Member]bool // members that have workers
	acked   map[string]int            // increments of closed workers, by library
}

func startClients(t *testing.T, kinds ...string) *clients {
	jars, err := peers.CuratorJars(t.Context())
	peertest.RequirePeer(t, err)
	curator := exec.Command("java", "-Xmx128m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1",
		"-Dzebu.peers.level=ERROR",
		"-cp", peertest.CompileJava(t, "Workers.java", peers.ClassPath(jars)), "Workers")
	kazoo := peertest.Kazoo(t, "workers.py")

	e := peertest.NewEmptyEnsemble(t, "tickTime=2000", "initLimit=10", "syncLimit=5")
	e.Properties = []string{peertest.SuperDigest}
	c := &clients{t: t, e: e, open: map[*peertest.Member]bool{}, acked: map[string]int{}}
	for _, kind := range kinds {
		if m := e.Add(kind); kind == "zebu" {
			port := peertest.FreePort(t)
			m.Lines = []string{
				"admin.enableServer=true", "admin.serverAddress=127.0.0.1",
				fmt.Sprint("admin.serverPort=", port),
			}
			c.admins = append(c.admins, fmt.Sprint("127.0.0.1:", port))
		}
	}
	e.Start(1, 2, 3)
	c.drivers = map[string]peertest.Driver{
		"curator": peertest.StartProcess(t, curator),
		"kazoo":   peertest.StartProcess(t, kazoo),
		"go":      &goDriver{workers: map[string]*goWorker{}},
	}
	t.Cleanup(c.drivers["go"].Close)
	setup := peertest.Connect(t, sessionTimeout, e.Member(1).Addr())
	for library := range c.drivers {
		setup.MustCreate("/"+library+"-counter", "", 0)
		setup.MustCreate("/"+library+"-lock", "", 0)
	}
	setup.Close()
	for _, m := range e.Members {
		c.openWorkers(m)
	}
	return c
}

func (c *clients) do(library, command string, m *peertest.Member) (increments, turns int) {
	c.t.Helper()
	answer, err := c.drivers[library].Do(command + " " + m.Addr())
	if err == nil {
		if _, err = fmt.Sscanf(answer, "%d %d", &increments, &turns); err != nil {
			err = fmt.Errorf("a client has noticed: %s", answer)
		}
	}
	require.NoError(c.t, err, "%s, %s at member %v", library, command, m)
	return increments, turns
}

func (c *clients) openWorkers(m *peertest.Member) {
	c.t.Helper()
	if m.Factory.Name() != "zebu" {
		return // Apache ZooKeeper disconnects its clients
	}
	c.open[m] = true
	for library := range c.drivers {
		c.do(library, "open", m)
	}
	c.awaitProgress()
}

func (c *clients) closeWorkers(m *peertest.Member) {
	c.t.Helper()
	if !c.open[m] {
		return
	}
	delete(c.open, m)
	for library := range c.drivers {
		increments, _ := c.do(library, "close", m)
		c.acked[library] += increments
	}
}

// awaitProgress waits until each worker has completed an increment and a turn that it began after
// the call.
func (c *clients) awaitProgress() {
	c.t.Helper()
	var waits []func()
	for m := range c.open {
		for library := range c.drivers {
			increments, turns := c.do(library, "count", m)
			what := fmt.Sprintf("progress of %s at member %v", library, m)
			waits = append(waits, func() {
				wait.Until(c.t, what, func() bool {
					i, t := c.do(library, "count", m)
					return i > increments+1 && t > turns+1
				})
			})
		}
	}
	for _, await := range waits {
		await()
	}
}

// replaceLeader runs a fault of the leader while the workers of the other members go on. Its own
// workers end before, because they could not know the outcome of their last requests.
func (c *clients) replaceLeader(fault func(*peertest.Member) (repair func())) {
	c.t.Helper()
	leader := c.e.Member(c.e.Leader())
	c.closeWorkers(leader)
	repair := fault(leader)
	c.awaitProgress()
	repair()
	wait.NoError(c.t, "the return of the old leader", func() error {
		return peertest.WithSession(leader, func(*peertest.RawClient) error { return nil })
	})
	c.openWorkers(leader)
}

func (c *clients) kill(m *peertest.Member) (repair func()) {
	c.e.Kill(m.ID)
	return func() { c.e.Start(m.ID) }
}

func (c *clients) stop(m *peertest.Member) (repair func()) {
	c.e.Stop(m.ID)
	return func() { c.e.Start(m.ID) }
}

func (c *clients) suspend(m *peertest.Member) (repair func()) {
	signal := func(s syscall.Signal) {
		c.t.Logf("%s %v: %v", time.Now().UTC().Format(peertest.LogTimeFormat), s, m)
		require.NoError(c.t, m.Server.Signal(s))
	}
	signal(peers.SIGSTOP)
	return func() { signal(peers.SIGCONT) }
}

// moveLeader keeps the workers of all members.
func (c *clients) moveLeader() {
	c.t.Helper()
	args := append([]string{"move-leader", "--auth", "digest:super:test"}, c.admins...)
	out, err := exec.Command(peertest.Zebu(c.t).Binary, args...).CombinedOutput()
	c.t.Logf("%s %s", time.Now().UTC().Format(peertest.LogTimeFormat), out)
	require.NoError(c.t, err)
	c.awaitProgress()
}

// verify compares the counters at each member with the acknowledgements.
func (c *clients) verify() {
	c.t.Helper()
	for _, m := range c.e.Members {
		c.closeWorkers(m)
	}
	for _, reader := range c.e.Connect(sessionTimeout) {
		reader.MustSync()
		for library, acked := range c.acked {
			_, stat, err := reader.Get("/" + library + "-counter")
			require.NoError(c.t, err)
			if int(stat.Version) != acked {
				c.t.Errorf("%s: the counter at %s is %d, but %d increments were acknowledged",
					library, reader.Server(), stat.Version, acked)
			}
		}
	}
	c.t.Logf("acknowledged increments: %v", c.acked)
}
