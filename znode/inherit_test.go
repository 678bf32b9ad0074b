package znode

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
)

const (
	marker  = "2:ip:255.255.255.255"
	teamACL = "31:ip:10.0.0.1," + marker
)

func startInheriting(t *testing.T, acl string) *storyRunner {
	t.Helper()
	s := &storyRunner{T: t, tree: New(Options{ExtendedTypes: true, Keeper: true, MaxBuffer: 1 << 14})}
	s.planner = NewPlanner(s.tree)
	s.plan(1, []string{"create", "/p", "acl=" + acl})
	return s
}

func TestInheritance(t *testing.T) {
	const open = "31:world:anyone"
	for name, c := range map[string]struct{ parent, request, path, want string }{
		"persistent": {teamACL, "create /p/a", "/p/a", teamACL},
		"ephemeral":  {teamACL, "create /p/a mode=3", "/p/a0000000000", teamACL},
		"container":  {teamACL, "create /p/a mode=4", "/p/a", teamACL},
		"TTL":        {teamACL, "create /p/a mode=5 ttl=9", "/p/a", teamACL},
		"multi":      {teamACL, "multi create /p/a ; create /p/a/b", "/p/a/b", teamACL},
		"duplicates": {teamACL, "create /p/a acl=" + open + "," + open, "/p/a", teamACL},
		"explicit":   {teamACL, "create /p/a acl=15:world:anyone", "/p/a", "15:world:anyone"},
		"chain ends": {
			teamACL, "multi create /p/a acl=31:ip:10.0.0.1 ; create /p/a/b", "/p/a/b", open,
		},
		"no marker":         {"31:ip:10.0.0.1", "create /p/a", "/p/a", open},
		"other permissions": {"31:ip:10.0.0.1,3:ip:255.255.255.255", "create /p/a", "/p/a", open},
	} {
		t.Run(name, func(t *testing.T) {
			s := startInheriting(t, c.parent) // the parent is only planned
			require.NotContains(t, s.plan(1, strings.Fields(c.request)), "error")
			s.run([]string{"apply"})
			assert.Equal(t, s.acl(c.want), s.tree.ACL(s.tree.Lookup(c.path)))
			assert.Zero(t, s.res.Uninherited)
		})
	}
}

func TestPlannedChildHasInheritedACL(t *testing.T) {
	s := startInheriting(t, teamACL)
	s.plan(1, []string{"create", "/p/a"})
	s.plan(1, []string{"create", "/other"}) // it reuses the planner's buffer
	assert.Contains(t, s.plan(2, []string{"set", "/p/a"}), "NOAUTH")
}

// ZooKeeper cannot start on a log with a transaction that is much larger than jute.maxbuffer.
func TestInheritanceKeepsTransactionsSmall(t *testing.T) {
	acl := teamACL
	for i := range 40 {
		acl += fmt.Sprint(",1:ip:10.0.1.", i)
	}
	multi := func(creates, checks int) (words []string) {
		text := strings.Repeat("create /p/a mode=2 ; ", creates) + strings.Repeat("check /p ; ", checks)
		return strings.Fields("multi " + strings.TrimSuffix(text, "; "))
	}
	data := func(n int) string { return "data=" + strings.Repeat("x", n) }
	for name, c := range map[string]struct {
		request []string
		refused bool
	}{
		"small multi":        {multi(15, 0), false},
		"large multi":        {multi(200, 0), true},
		"later operations":   {multi(15, 150), true},
		"room for errors":    {multi(15, 500), true},
		"large data":         {[]string{"create", "/p/a", data(15 << 10)}, false},
		"too large data":     {[]string{"create", "/p/a", data(1<<14 - 100)}, true},
		"nothing to inherit": {[]string{"create", "/a", data(1 << 15)}, false},
	} {
		t.Run(name, func(t *testing.T) {
			s := startInheriting(t, acl)
			s.plan(1, []string{"create", "/p/first"})
			got := s.plan(1, c.request)
			assert.Equal(t, c.refused, strings.Contains(got, "BADARGUMENTS"))
			if c.refused {
				assert.LessOrEqual(t, len(s.planned[2]), 1<<14+1024)
				s.run([]string{"apply"})
				assert.Equal(t, 1, s.tree.Descendants(s.tree.Lookup("/p")))
			}
		})
	}
}

func TestOpenChildOfOlderLeaderIsReported(t *testing.T) {
	s := startInheriting(t, teamACL)
	s.run([]string{"apply"})
	s.run(strings.Fields("log create /p/a version=1"))
	assert.Equal(t, Uninherited{Count: 1, Path: "/p/a"}, s.res.Uninherited)
	s.run(strings.Fields("log create /p/a version=1"))
	assert.Zero(t, s.res.Uninherited, "a fuzzy snapshot has the node already")
	assert.True(t, proto.Inherits(s.tree.ACL(s.tree.Lookup("/p"))))
}
