package doctor

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/proto"
)

func TestClickHouse(t *testing.T) {
	for _, n := range []node{
		{path: "/clickhouse/task_queue", children: []string{"ddl", "replicas"}},
		{path: "/ch/tables/01/t", children: []string{"block_numbers", "blocks", "log", "replicas"}},
		{path: "/maps/m/metadata", children: []string{"tables"}},
	} {
		state := healthy(t)
		state.tree.add(node{path: "/other", children: []string{"log", "metadata"}})
		assert.Empty(t, Check(state), "without ClickHouse")
		state.tree.add(n)
		requireFinding(t, state, clickHouseFound, n.path+" is a ClickHouse node")
		for _, s := range state.Servers {
			s.keeperFlags = proto.AllKeeperFlags
		}
		assert.Empty(t, Check(state), "with the key")
		state.Servers[1].keeperFlags &^= proto.KeeperWriteFlags
		requireFinding(t, state, clickHouseFound, "b offers only")
		state.Servers[0].keeperFlags = 0
		state.tree.add(node{path: "/keeper"})
		requireFinding(t, state, keeperPathTaken, "/keeper")
	}
}
