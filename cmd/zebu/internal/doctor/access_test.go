package doctor

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/monitor/memberinfo"
	"zebu/internal/monitor/status"
	"zebu/proto"
)

func TestGuessablePasswordsAreCountedWithTheirCause(t *testing.T) {
	report := &memberinfo.RecoveryReport{LackSessionKeys: []proto.ServerID{4}}
	leader := &Server{Version: "zebu 1", Mode: status.Leader}
	leader.roster = &memberinfo.Roster{Remains: report}
	follower := &Server{Version: "zebu 1", roster: &memberinfo.Roster{}}
	check := func(servers ...*Server) (all findings) {
		all.checkPasswords(&State{Servers: servers})
		return all
	}
	assert.Empty(t, check(leader, follower), "without sessions")

	leader.roster.Guessable, follower.roster.Guessable = 2, 3
	details := check(leader, follower)[0].Details
	require.Len(t, details, 2)
	assert.Equal(t, "3 sessions with a guessable password", details[0])
	assert.Contains(t, details[1], "server 4 prevents secret passwords")

	report.LackSessionKeys, report.AwaitedForKeys = nil, []proto.ServerID{5}
	assert.Regexp(t, "server 5 .* until it has connected", check(leader)[0].Details[1])
	old := &Server{Addr: "zk1", Version: "3.9.5", Mode: status.Leader}
	assert.Regexp(t, "zk1 .* ZooKeeper", check(old, follower)[0].Details[1])
}
