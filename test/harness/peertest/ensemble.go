package peertest

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"zebu/proto"
	"zebu/test/harness/freeport"
	"zebu/test/harness/peers"
	"zebu/test/harness/wait"
)

// ensembleSlots limits how many ensembles run at once. Each has three or four processes, most of
// them Java.
var ensembleSlots = make(chan struct{}, 2)

// FreePort returns a free port.
func FreePort(t *testing.T) int {
	t.Helper()
	port, err := freeport.Next()
	if err != nil {
		t.Fatal(err)
	}
	return port
}

// FreePorts returns the first of n successive free ports.
func FreePorts(t *testing.T, n int) int {
	t.Helper()
	base, err := freeport.NextRange(n)
	if err != nil {
		t.Fatal(err)
	}
	return base
}

// Member is one server of an [Ensemble].
type Member = peers.Member

// ProxyPorts are the ports of the proxies to a member.
type ProxyPorts = peers.ProxyPorts

// Ensemble is a cluster for a test. Errors fail the test, and its end kills the servers.
type Ensemble struct {
	peers.Cluster
	T       *testing.T
	Digests *digestChecker // nil unless [NewEnsemble] has created the ensemble
}

// NewEmptyEnsemble creates an ensemble without members. The lines are added to every zoo.cfg.
// In three of four tests, zebu members commit early.
func NewEmptyEnsemble(t *testing.T, lines ...string) *Ensemble {
	t.Helper()
	e := &Ensemble{T: t, Cluster: peers.Cluster{Dir: t.TempDir(), Lines: lines}}
	e.EarlyCommit = commitsEarly(t)
	t.Cleanup(e.end) // runs before the directory is removed
	return e
}

// NewEnsemble creates an ensemble of the given kinds of servers: "zebu", "3.9" or "3.8", followed
// by "+o" for an observer. Their ids are 1, 2 and so on. It does not start them. The ensemble
// compares the digests of all members from the first start to the end of the test.
func NewEnsemble(t *testing.T, kinds ...string) *Ensemble {
	t.Helper()
	ensembleSlots <- struct{}{}
	t.Cleanup(func() { <-ensembleSlots })
	e := NewEmptyEnsemble(t,
		"tickTime=200", "initLimit=50", "syncLimit=25", "minSessionTimeout=400",
		"maxSessionTimeout=60000")
	e.Properties = slices.Clone(Properties)
	e.Digests = &digestChecker{
		seen:      map[proto.Zxid]map[string]string{},
		mismatch:  map[string]string{},
		reported:  map[string]bool{},
		atStart:   map[string]string{},
		replayEnd: map[string]proto.Zxid{},
	}
	for _, kind := range kinds {
		e.Add(kind)
	}
	stop := make(chan struct{})
	var watching sync.WaitGroup
	t.Cleanup(func() {
		close(stop)
		watching.Wait()
		if !t.Skipped() { // a peer may be missing, and no member has started
			e.Digests.report(t)
		}
	})
	watching.Go(func() { e.Digests.run(stop) })
	return e
}

// Add adds a member. Members that are running already do not have it in their configuration.
func (e *Ensemble) Add(kind string) *Member {
	e.T.Helper()
	name, observer := strings.CutSuffix(kind, "+o")
	m := e.AddServer(Factory(e.T, name))
	m.Observer = observer
	return m
}

// AddServer adds a voter that f starts. The caller may change the member before its start.
func (e *Ensemble) AddServer(f peers.Factory) *Member {
	e.T.Helper()
	m, err := e.AddMember(f)
	if err != nil {
		e.T.Fatal(err)
	}
	if e.Digests != nil {
		e.Digests.addTarget(strconv.Itoa(m.ID), m.Addr())
	}
	return m
}

// ProxyQuorumPort makes the other members dial port instead of the quorum port of a member.
func (e *Ensemble) ProxyQuorumPort(id, port int) {
	for _, m := range e.Members {
		if m.ID != id {
			m.Proxies[id] = ProxyPorts{Quorum: port}
		}
	}
}

// Factory returns the factory of a kind of server.
func Factory(t *testing.T, name string) peers.Factory {
	t.Helper()
	switch name {
	case "zebu":
		return Zebu(t)
	case "3.8":
		return Apache38(t)
	case "3.9":
		return Apache39(t)
	}
	t.Fatalf("unknown kind of server %q", name)
	return nil
}

// Member returns the member with an id.
func (e *Ensemble) Member(id int) *Member { return e.Members[id-1] }

// Launch starts members. It does not wait until they serve.
func (e *Ensemble) Launch(ids ...int) {
	e.T.Helper()
	for _, id := range ids {
		m := e.Member(id)
		e.logEvent("start", m)
		if e.Digests != nil {
			e.Digests.processStarted(strconv.Itoa(m.ID), m.Factory)
		}
		if err := e.LaunchMember(m); err != nil {
			e.T.Fatal(err)
		}
	}
}

// Start starts members and waits until they serve. If a new ensemble would wait for its other
// voters, it calls [Ensemble.SkipFirstStart].
func (e *Ensemble) Start(ids ...int) {
	e.T.Helper()
	if e.mayWaitAtFirstStart(ids) {
		e.SkipFirstStart(ids...)
	}
	e.Launch(ids...)
	e.AwaitServing(ids...)
}

// logEvent logs an event with the time, in the format of the servers' logs.
func (e *Ensemble) logEvent(what string, m *Member) {
	e.T.Helper()
	e.T.Logf("%s %s %v", time.Now().UTC().Format(LogTimeFormat), what, m)
}

// LogTimeFormat is the format of the time in the servers' logs.
const LogTimeFormat = "15:04:05.000"

// AwaitServing waits until members serve.
func (e *Ensemble) AwaitServing(ids ...int) {
	e.T.Helper()
	for _, id := range ids {
		if err := e.Member(id).Server.AwaitServing(e.T.Context()); err != nil {
			e.T.Fatalf("member %v: %v", e.Member(id), err)
		}
		e.logEvent("serving:", e.Member(id))
	}
}

// StartWithLeader starts all members so that the given one leads. Its id must be greater than that
// of at least one other voter. These two start first, so that it wins their election.
func (e *Ensemble) StartWithLeader(leader int) {
	e.T.Helper()
	other := slices.IndexFunc(e.Members, func(m *Member) bool { return !m.Observer }) + 1
	e.Start(leader, other)
	var rest []int
	for _, m := range e.Members {
		if m.ID != leader && m.ID != other {
			rest = append(rest, m.ID)
		}
	}
	e.Start(rest...)
	if got := e.Leader(); got != leader {
		e.T.Fatalf("member %d leads, not %d", got, leader)
	}
}

// Leader waits for a leader and returns its id.
func (e *Ensemble) Leader() int {
	e.T.Helper()
	return e.AwaitLeader(30 * time.Second).ID
}

// AwaitLeader waits for a leader among the given members, or among all.
func (e *Ensemble) AwaitLeader(limit time.Duration, among ...*Member) (leader *Member) {
	e.T.Helper()
	if len(among) == 0 {
		among = e.Members
	}
	wait.Within(e.T, limit, "a leader", func() error {
		for _, m := range among {
			if m.Server != nil && m.Mode() == "leader" {
				leader = m
				return nil
			}
		}
		return fmt.Errorf("none of %v leads", among)
	})
	return leader
}

// WordField sends a four-letter word and returns the rest of the line that begins with key, or "".
func WordField(addr, word, key string) string {
	text, err := peers.FourLetterWord(addr, word)
	if err != nil {
		return ""
	}
	return Field(text, key)
}

// Field returns the rest of the line that begins with key, or "".
func Field(text, key string) string {
	for line := range strings.Lines(text) {
		if v, ok := strings.CutPrefix(line, key); ok {
			return strings.TrimSpace(v)
		}
	}
	return ""
}

// Stop stops a member with SIGTERM.
func (e *Ensemble) Stop(id int) {
	e.T.Helper()
	m := e.Member(id)
	e.logEvent("stop", m)
	if err := m.Server.Stop(); err != nil {
		e.T.Fatal(err)
	}
	m.Server = nil
}

// Kill stops a member with SIGKILL.
func (e *Ensemble) Kill(id int) {
	m := e.Member(id)
	e.logEvent("kill", m)
	m.Server.Kill()
	m.Server = nil
}

// end kills all running members. If the test has failed, it logs the end of their logs.
func (e *Ensemble) end() {
	for _, m := range e.Members {
		if m.Server == nil {
			continue
		}
		m.Server.Kill()
		if e.T.Failed() {
			e.T.Logf("log of member %v ends:\n%s", m, LogTail(m.Server.Log(), 60))
		}
		m.Server = nil
	}
}

// LogTail returns the last n lines of a log, without the lines about four-letter words.
func LogTail(log string, n int) string {
	lines := slices.DeleteFunc(strings.Split(log, "\n"), func(l string) bool {
		return strings.Contains(l, "Processing ")
	})
	return strings.Join(lines[max(0, len(lines)-n):], "\n")
}

// Running returns the ids of the members whose process runs.
func (e *Ensemble) Running() (ids []int) {
	for _, m := range e.Members {
		if m.Server != nil {
			ids = append(ids, m.ID)
		}
	}
	return ids
}

// AwaitSameZxid waits until all running members have applied the same last transaction.
func (e *Ensemble) AwaitSameZxid() {
	e.T.Helper()
	// If all zxids stay equal for this time, no transaction is in progress.
	const quiet = 10 * time.Millisecond
	var last string
	var since time.Time
	wait.NoError(e.T, "a common zxid", func() error {
		asked := time.Now()
		zxids := map[string]bool{}
		for _, id := range e.Running() {
			zxids[WordField(e.Member(id).Addr(), "srvr", "Zxid: ")] = true
		}
		seen := fmt.Sprintf("%q", slices.Sorted(maps.Keys(zxids)))
		if seen != last {
			last, since = seen, time.Now()
		}
		if len(zxids) != 1 || zxids[""] || asked.Sub(since) < quiet {
			return errors.New("the members have " + seen)
		}
		return nil
	})
}

// RequireSameData waits until all running members have applied the same transactions. Then it
// compares every node, with data, stat and ACL.
func (e *Ensemble) RequireSameData() {
	e.T.Helper()
	e.AwaitSameZxid()
	var want map[string]string
	var first *Member
	for _, id := range e.Running() {
		m := e.Member(id)
		e.logEvent("dump", m)
		got := e.dump(m)
		if first == nil {
			first, want = m, got
			continue
		}
		RequireSameTree(e.T, fmt.Sprintf("member %v after member %v", m, first), want, got)
	}
	if e.Digests != nil {
		e.Digests.Poll()
	}
}

// dump reads a member's tree. It leaves out /zookeeper/config, which each server writes when it
// starts.
func (e *Ensemble) dump(m *Member) (all map[string]string) {
	e.T.Helper()
	err := WithSession(m, func(w *RawClient) (err error) {
		if err = w.Auth("digest", "super:test"); err == nil {
			all, err = DumpTree(w)
		}
		return err
	})
	if err != nil {
		e.T.Fatalf("member %v: %v", m, err)
	}
	delete(all, "/zookeeper/config")
	is34 := func(m *Member) bool { return strings.HasPrefix(m.Factory.Name(), "apache-3.4.") }
	if slices.ContainsFunc(e.Members, is34) {
		delete(all, "/zookeeper") // 3.4 does not create that child
	}
	return all
}

// WithSession calls f with a new session at the member.
func WithSession(m *Member, f func(*RawClient) error) error {
	stop := make(chan struct{})
	var pinging sync.WaitGroup
	defer pinging.Wait()
	defer close(stop)
	if m.Factory.Name() == "apache-3.8.0" {
		pinging.Go(func() { pingUntil(m, stop) })
	}
	w, err := ConnectRaw(m.Addr(), 10*time.Second)
	if err != nil {
		return err
	}
	defer w.Close()
	if err := f(w); err != nil {
		return err
	}
	_, err = w.Call(proto.OpCloseSession, nil)
	return err
}

// pingUntil pings a member until stop is closed. Followers of ZooKeeper 3.8.0 sometimes leave a
// request unanswered until another one arrives.
func pingUntil(m *Member, stop <-chan struct{}) {
	w, err := ConnectRaw(m.Addr(), 10*time.Second)
	if err != nil {
		return // ConnectRaw in WithSession reports the same problem
	}
	defer w.Close()
	tick := time.NewTicker(200 * time.Millisecond)
	defer tick.Stop()
	for err == nil {
		select {
		case <-tick.C:
			err = w.SendFrame(EncodeRequest(proto.XidPing, proto.OpPing, nil))
		case <-stop:
			_, _ = w.Send(proto.OpCloseSession, nil) // otherwise the session expires later
			return
		}
	}
}

// AwaitMode waits until a member has a mode, such as "follower".
func (e *Ensemble) AwaitMode(id int, mode string) {
	e.T.Helper()
	what := fmt.Sprintf("member %v as a %s", e.Member(id), mode)
	wait.Until(e.T, what, func() bool { return e.Member(id).Mode() == mode })
}
