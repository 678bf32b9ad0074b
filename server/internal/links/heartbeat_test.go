package links

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/election"
	"zebu/proto"
	"zebu/quorum"
)

func TestObstacleNamesItsCause(t *testing.T) {
	config, err := quorum.ParseConfig("server.1=a:1:2\nserver.2=b:1:2\nserver.3=c:1:2\n" +
		"group.1=1:2:3\nweight.1=0\nweight.2=1\nweight.3=1")
	require.NoError(t, err)
	why := func(id proto.ServerID) absence { return []absence{silent, down, down}[id-1] }
	for want, o := range map[string]election.StandBackReason{
		"^servers 2 and 3 are down. Start":                              {Unreachable: quorum.NewSet(2, 3)},
		"^server 2 is down; server 1 is down or partitioned":            {Unreachable: quorum.NewSet(1, 2)},
		"^server 1 is ahead .* weight 0. A weight change":               {Ahead: quorum.NewSet(1)},
		"^server 2 is ahead .* without a quorum. .*ports are reachable": {Ahead: quorum.NewSet(2)},
	} {
		cause, advice := describeObstacle(&o, config, why)
		assert.Regexp(t, want, cause+". "+advice)
	}
}
