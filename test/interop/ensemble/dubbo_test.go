package ensemble

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/level"
	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
	"zebu/test/harness/wait"
)

// TestReplacementUnderDubbo replaces ZooKeeper, kills the leader and rolls back, while consumers
// call providers. No call may fail, and no provider may disappear. Consumers cache their
// providers, so they must also find a new one after each phase.
func TestReplacementUnderDubbo(t *testing.T) {
	level.NeedLong(t)
	jars, err := peers.DubboJars(t.Context())
	peertest.RequirePeer(t, err)
	classPath := peertest.CompileJava(t, "../discovery/DubboDriver.java", peers.ClassPath(jars))
	r := startReplacement(t)
	services := []*dubboService{
		startDubbo(r, classPath, "interface", "org.example.Orders", "/dubbo/org.example.Orders/providers"),
		startDubbo(r, classPath, "instance", "org.example.Payments", "/services/shop"),
	}
	check := func() {
		for _, s := range services {
			s.check()
		}
	}
	for _, phase := range []func(){
		func() { r.replaceAll("zebu", check) },
		func() { r.killLeader(check) },
		func() { r.replaceAll("3.9", check) },
	} {
		phase()
		for _, s := range services {
			s.addProvider()
			s.check()
		}
	}
}

// dubboService is a process with providers, and one with a consumer that calls them.
type dubboService struct {
	r          *replacement
	providers  peertest.Driver
	ports      []string
	parent     string // of the registrations
	registered registrations
	sessions   []int64 // of the providers
	// recreates is set for registration by application. Curator deletes and recreates that znode
	// after each reconnect, also on ZooKeeper. So only these consumers keep the default retries.
	recreates bool

	mu     sync.Mutex
	rounds int      // of 100 calls
	called []string // the ports that have responded in the last round
}

func startDubbo(r *replacement, classPath, mode, name, parent string) *dubboService {
	t := r.T
	home := t.TempDir()
	hosts := filepath.Join(home, "hosts")
	own, _ := os.Hostname()
	// Dubbo registers a loopback address only by a name.
	require.NoError(t, os.WriteFile(hosts, []byte("127.0.0.1 localhost provider.test "+own+"\n"), 0o644))
	s := &dubboService{r: r, parent: parent, recreates: mode == "instance"}
	retries := "0"
	if s.recreates {
		retries = "2"
	}
	start := func() peertest.Driver {
		return startJavaDriver(t, "-Djdk.net.hosts.file="+hosts, "-Duser.home="+home,
			"-Ddubbo.consumer.retries="+retries, "-cp", classPath, "DubboDriver",
			strings.Join(r.Addrs(), ","), "provider.test", name, mode)
	}
	s.providers = start()
	for range 3 {
		s.addProvider()
	}
	consumer := start()
	askDriver(t, consumer, "call version=1") // starts Dubbo
	wait.Until(t, "the first calls", func() bool { return askDriver(t, consumer, "call version=1") != "" })
	var calling sync.WaitGroup
	calling.Go(func() { s.call(consumer) })
	t.Cleanup(calling.Wait)
	s.check()
	return s
}

func (s *dubboService) addProvider() {
	t := s.r.T
	port := strconv.Itoa(peertest.FreePort(t))
	askDriver(t, s.providers, "provide "+port+" version=1")
	s.ports = append(s.ports, port)
	before := s.sessions
	s.sessions = s.awaitSessions()
	require.Subset(t, s.sessions, before, "a provider has lost its session")
	s.registered = s.r.registrations(s.parent)
}

// awaitSessions returns the owners of the registrations, sorted.
func (s *dubboService) awaitSessions() (sessions []int64) {
	var names []string
	wait.Until(s.r.T, "all registrations in "+s.parent, func() bool {
		names, _, _ = s.r.client.Children(s.parent)
		return len(names) == len(s.ports)
	})
	for _, name := range names {
		_, stat := s.r.get(s.parent + "/" + name)
		sessions = append(sessions, stat.EphemeralOwner)
	}
	slices.Sort(sessions)
	return sessions
}

// call makes calls until the test ends. The driver names no provider if a call fails.
func (s *dubboService) call(consumer peertest.Driver) {
	t := s.r.T
	for tick := time.Tick(200 * time.Millisecond); t.Context().Err() == nil && !t.Failed(); <-tick {
		answer, err := consumer.Do("call version=1")
		assert.NoError(t, err)
		assert.NotEmpty(t, answer, "a call of %s has failed", s.parent)
		s.mu.Lock()
		if !s.recreates {
			assert.Subset(t, strings.Fields(answer), s.called, "the consumer has lost a provider")
		}
		s.called, s.rounds = strings.Fields(answer), s.rounds+1
		s.mu.Unlock()
	}
	t.Logf("%s: %d calls", s.parent, 100*s.rounds)
}

// check waits for further calls that reach all providers, and checks the registrations.
func (s *dubboService) check() {
	t := s.r.T
	s.mu.Lock()
	want := s.rounds + 5
	s.mu.Unlock()
	wait.Within(t, javaPatience, "calls of all providers", func() error {
		require.False(t, t.Failed())
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.rounds < want || !slices.Equal(s.called, slices.Sorted(slices.Values(s.ports))) {
			return fmt.Errorf("round %d has reached %v of %v", s.rounds, s.called, s.ports)
		}
		return nil
	})
	require.Equal(t, s.sessions, s.awaitSessions(), s.parent)
	if !s.recreates {
		require.Equal(t, s.registered, s.r.registrations(s.parent), s.parent)
	}
}
