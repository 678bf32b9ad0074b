package zebutest

import (
	"errors"
	"fmt"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"zebu/internal/monitor/status"
	"zebu/server"
)

const (
	// waitLimit is generous, because only a test that fails reaches it.
	waitLimit    = time.Minute
	pollInterval = 2 * time.Millisecond
)

// group is all that one call of Start or StartEnsemble has made: one standalone server, or the
// members of an ensemble.
type group struct {
	t          testing.TB
	log        *testLog
	servers    []*Server // in the order of their ids
	network    *network  // nil for a standalone server
	properties []string  // Java system properties, as "name=value"
	ended      atomic.Bool
}

func newGroup(t testing.TB) *group { return &group{t: t, log: &testLog{t: t}} }

// check fails the test if a call of the API has an error.
func (g *group) check(call string, err error) {
	g.t.Helper()
	if err != nil {
		g.t.Fatalf("zebutest: %s: %v", call, err)
	}
}

// start makes n servers, and waits until they serve clients.
func (g *group) start(n int, settings []string) error {
	lines, properties, err := parseSettings(settings)
	if err != nil {
		return err
	}
	g.properties = properties
	// Cleanups run in reverse order: the servers stop before their directory and ports go.
	dir := g.t.TempDir()
	var ports reservedPorts
	g.t.Cleanup(ports.release)
	g.t.Cleanup(g.close)
	for id := 1; id <= n; id++ {
		if err := g.addServer(id, dir, &ports); err != nil {
			return err
		}
	}
	for _, s := range g.servers {
		if err := s.writeConfig(lines); err != nil {
			return err
		}
		if err := s.restart(); err != nil {
			return err
		}
	}
	_, err = g.awaitLeader()
	return err
}

func (g *group) addServer(id int, dir string, ports *reservedPorts) (err error) {
	s := &Server{group: g, id: id, name: "the server", dir: filepath.Join(dir, fmt.Sprint(id))}
	if s.clientAddr, err = ports.reserve(); err != nil {
		return err
	}
	if s.etcdAddr, err = ports.reserve(); err != nil {
		return err
	}
	g.servers = append(g.servers, s)
	if g.network == nil {
		s.log = g.log.logger("zebu")
		return nil
	}
	s.name, s.log = fmt.Sprint("member ", id), g.log.logger(fmt.Sprint("zebu", id))
	s.peerPort, err = g.network.add(id, s.log)
	return err
}

// close stops everything at the end of the test.
func (g *group) close() {
	g.ended.Store(true)
	for _, s := range g.servers {
		s.changing.Lock()
		if err := s.stop(); err != nil {
			g.log.fail(err)
		}
		s.changing.Unlock()
	}
	if g.network != nil {
		g.network.close()
	}
	g.log.close()
}

// activeServer is a server that is running and not cut off.
type activeServer struct {
	*Server
	inner *server.Server
}

var errNoQuorum = errors.New("there is no quorum")

// active returns the servers that can serve clients together.
func (g *group) active() (list []activeServer, err error) {
	for _, s := range g.servers {
		isCutOff := g.network != nil && g.network.isCutOff(s.id)
		if inner := s.running(); inner != nil && !isCutOff {
			list = append(list, activeServer{s, inner})
		}
	}
	n := len(g.servers)
	if len(list) > n/2 {
		return list, nil
	}
	if g.network == nil {
		return nil, errors.New("the server is not running")
	}
	return nil, fmt.Errorf("%w: %d of %d members are running and not partitioned",
		errNoQuorum, len(list), n)
}

// awaitLeader waits until all active servers serve clients under one leader, and returns that
// leader. A standalone server is its own.
func (g *group) awaitLeader() (leader *Server, err error) {
	err = await(func() (done bool, err error) {
		active, err := g.active()
		if err != nil {
			return true, err
		}
		leader, err = commonLeader(active)
		return err == nil, err
	})
	return leader, err
}

// settle is like awaitLeader, but without a quorum it has nothing to wait for.
func (g *group) settle() error {
	if _, err := g.awaitLeader(); !errors.Is(err, errNoQuorum) {
		return err
	}
	return nil
}

// commonLeader returns the server that leads all servers now, or why there is none.
func commonLeader(servers []activeServer) (leader *Server, err error) {
	epoch, leaderID := servers[0].inner.Term()
	for _, s := range servers {
		st := s.inner.Server()
		if !st.Serving || st.Mode == status.ReadOnly {
			return nil, fmt.Errorf("%s does not serve clients", s.name)
		}
		if e, id := s.inner.Term(); e != epoch || id != leaderID {
			return nil, fmt.Errorf("%s and %s have different leaders", servers[0].name, s.name)
		}
		if st.Mode == status.Leader || st.Mode == status.Standalone {
			leader = s.Server
		}
	}
	if leader == nil {
		return nil, errors.New("the members follow a leader that is gone")
	}
	return leader, nil
}

// await calls try until it is done, and returns its error. While try is not done, its error says
// what is missing.
func await(try func() (done bool, err error)) error {
	deadline := time.Now().Add(waitLimit)
	for {
		done, err := try()
		if done {
			return err
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("after %v: %w", waitLimit, err)
		}
		time.Sleep(pollInterval)
	}
}
