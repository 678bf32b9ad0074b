package doctor

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"zebu/cmd/zebu/internal/connect"
	"zebu/internal/client"
	"zebu/internal/client/connlist"
	"zebu/internal/client/fourletter"
	"zebu/internal/monitor/memberinfo"
	"zebu/internal/monitor/status"
	"zebu/proto"
	"zebu/quorum"
)

// maxListedWatches limits the listing of watches, which blocks writes on ZooKeeper.
const maxListedWatches = 10_000

// Collector reads the state of servers.
type Collector struct {
	Dial     client.DialFunc
	Timeout  time.Duration // limits each request
	Auth     []connect.Auth
	Login    client.Login
	MaxNodes int             // 0 skips the tree
	Progress func(nodes int) // called while the tree is read
	// Production makes warnings of the rows of the checklist. Otherwise they are notes, because
	// they would fail the scripts that examine an ensemble for tests.
	Production bool
}

// Collect fills in the unexported fields of state. It connects only to state.Servers and
// state.Members. [Check] reports what could not be read.
func (c *Collector) Collect(ctx context.Context, state *State) {
	var group sync.WaitGroup
	for _, s := range state.Servers { // first, so that the rosters count no session of this command
		group.Go(func() { s.clock = c.askRoster(ctx, s) })
	}
	group.Wait()
	for _, s := range state.Servers {
		group.Go(func() { c.collectServer(ctx, state, s) })
	}
	group.Go(func() { state.collectEvents(ctx) })
	group.Wait()
	// The leader has the most work, so the tree is read from another server if possible.
	var source *Server
	for _, s := range state.Servers {
		if s.failures["session"] == nil && (source == nil || source.Mode == status.Leader) {
			source = s
		}
	}
	if source != nil && c.MaxNodes > 0 {
		state.tree, state.treeErr = c.readTree(ctx, source.Addr)
	}
	c.collectOlderVoters(ctx, state)
}

// These keys of a server's failures say which checks are missing.
const (
	clientChecks = "connections per client"
	watchChecks  = "watched paths"
)

func (c *Collector) collectServer(ctx context.Context, state *State, s *Server) {
	s.failures = map[string]error{}
	s.metrics = fourletter.ParseMonitor(c.ask(ctx, s, "mntr"))
	s.settings = fourletter.ParseConfig(c.ask(ctx, s, "conf"))
	member := connect.MemberAt(state.Members, s.Addr)
	s.collectWatches(ctx, state.Target, member)
	before := time.Now()
	session, err := c.connect(ctx, s.Addr)
	after := time.Now()
	conns := s.collectConnections(ctx, state.Target, member)
	if err != nil {
		s.failures["session"] = err
		return
	}
	defer c.close(ctx, session)
	// ZooKeeper has no command that returns the time. But it says when it accepted this connection.
	isOwn := func(c connlist.Conn) bool { return c.Session == int64(session.SessionID()) }
	if i := slices.IndexFunc(conns, isOwn); i >= 0 {
		s.clock = offsetOf(conns[i].Established, before, after)
	}
	if s.clock == nil {
		s.failures["clock"] = cmp.Or(s.failures[clientChecks],
			errors.New("the server does not list this command's session"))
	}
	limited, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	s.keeperFlags = session.KeeperFlags(limited)
	acl, _, err := session.ACL(limited, "/")
	if err != nil && !errors.Is(err, proto.ErrNoAuth) {
		s.failures["the ACL of /"] = err
	}
	s.rootIsOpen = grantsAnyone(acl, proto.PermAdmin)
	for _, path := range []string{proto.SystemPath, proto.QuotaPath} {
		acl, _, _ := session.ACL(limited, path) // an ACL that cannot be read is not open
		if grantsAnyone(acl, proto.PermCreate|proto.PermDelete|proto.PermAdmin) {
			s.openQuotas = path
		}
	}
	text, _, err := session.Config(limited, false)
	if err == nil && len(text) > 0 {
		s.members, err = quorum.ParseConfig(string(text))
	}
	if err != nil && !errors.Is(err, proto.ErrNoNode) { // ZooKeeper 3.4 has none
		s.failures[proto.ConfigPath] = err
	}
}

// askRoster reads the roster of a zebu server, which needs no credentials, and returns the offset
// of its clock, or nil.
func (c *Collector) askRoster(ctx context.Context, s *Server) *clockOffset {
	if !s.isZebu() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	before := time.Now()
	text, err := fourletter.Ask(ctx, c.Dial, s.Addr, memberinfo.Word)
	var r memberinfo.Roster
	if err != nil || json.Unmarshal([]byte(text), &r) != nil || r.Time == 0 {
		return nil
	}
	s.roster = &r
	return offsetOf(r.Time, before, time.Now())
}

// offsetOf compares a server's time, in milliseconds, with the interval in which it was read.
func offsetOf(millis int64, before, after time.Time) *clockOffset {
	at := time.UnixMilli(millis)
	return &clockOffset{at.Sub(after), at.Add(time.Millisecond).Sub(before)}
}

func (s *Server) collectWatches(ctx context.Context, t *connect.Target, m *connect.Member) {
	switch n := s.metric("watch_count"); {
	case n > maxListedWatches:
		s.failures[watchChecks] = fmt.Errorf("listing %d watches would slow the server down", n)
	case n >= maxWatchers:
		if watches, err := t.Watches(ctx, m); err != nil {
			s.failures[watchChecks] = err
		} else {
			s.watchers = watches.Sessions
		}
	}
}

func (s *Server) collectConnections(
	ctx context.Context, t *connect.Target, m *connect.Member,
) []connlist.Conn {
	r, err := t.Connections(ctx, m)
	if err != nil {
		s.failures[clientChecks] = err
		return nil
	}
	conns := r.All()
	s.connections = countByAddress(conns)
	return conns
}

func countByAddress(conns []connlist.Conn) map[string]int {
	counts := map[string]int{}
	for _, c := range conns {
		counts[c.Client[:max(0, strings.LastIndex(c.Client, ":"))]]++
	}
	return counts
}

// ask returns the answer to a four-letter word, or records the error and returns "".
func (c *Collector) ask(ctx context.Context, s *Server, word string) string {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	answer, err := fourletter.Ask(ctx, c.Dial, s.Addr, word)
	if err != nil {
		s.failures[word] = err
		return ""
	}
	return answer
}

func (c *Collector) connect(ctx context.Context, addr string) (*client.Client, error) {
	o := client.Options{Servers: addr, Dial: c.Dial, Login: c.Login, ReadOnly: true}
	session, err := client.New(o)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	err = session.Connected(ctx)
	for _, a := range c.Auth {
		if err == nil {
			err = session.AddAuth(ctx, a.Scheme, []byte(a.Credentials))
		}
	}
	if err != nil {
		c.close(ctx, session)
		return nil, err
	}
	return session, nil
}

func (c *Collector) close(ctx context.Context, session *client.Client) {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	_ = session.Close(ctx) // otherwise the session expires
}

// metric returns the first of the named metrics that the server has, or 0. ZooKeeper uses other
// names for summaries if its Prometheus provider is on.
func (s *Server) metric(names ...string) int64 {
	for _, name := range names {
		if n, ok := s.metrics.Int(name); ok {
			return n
		}
	}
	return 0
}
