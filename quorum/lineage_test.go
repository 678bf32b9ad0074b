package quorum

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestLineageHasEachRuleOnce(t *testing.T) {
	const servers = "server.1=a:1:2\nserver.2=b:1:2\nserver.3=c:1:2\n"
	var l Lineage
	for _, step := range []struct {
		lines string
		rules int
	}{
		{servers, 1},
		{servers + "server.4=d:1:2:observer", 1},
		{servers + "group.1=1:2:3", 2},
		{servers + "group.1=1:2:3\nweight.1=3", 3},
		{servers, 3},
	} {
		c, err := ParseConfig(step.lines)
		require.NoError(t, err)
		l = ParseLineage(l.With(c).Encode())
		require.Len(t, l, step.rules, step.lines)
	}
	assert.True(t, l.HasQuorums(NewSet(1, 2)))
	assert.False(t, l.HasQuorums(NewSet(2, 3)), "without the heavy voter")
	assert.Nil(t, ParseLineage(`[{"voters":[1]},{"voters":"2"}]`), "a part of a lineage")
}

func TestLineageLeadsToItsOnlyRuleInAnyVersion(t *testing.T) {
	c, err := ParseConfig("server.1=a:1:2\nserver.2=b:1:2")
	require.NoError(t, err)
	assert.True(t, ParseLineage(`[{"voters":[1,2],"version":5}]`).LeadsTo(c))
	assert.False(t, ParseLineage(`[{"voters":[1,2],"version":5},{"voters":[1]}]`).LeadsTo(c))
}
