package doctor

import (
	"path"
	"slices"

	"zebu/proto"
)

var (
	clickHouseFound = rule{Note, "clickhouse",
		"With zebu.keeper=true on all servers, zebu offers the ClickHouse Keeper extensions. " +
			"They save requests, and some features need them. See docs/clickhouse.md."}
	keeperPathTaken = rule{Warning, "clickhouse",
		"Move that node away before you set zebu.keeper=true. A server with this setting does " +
			"not start while the node exists. See docs/clickhouse.md#the-path-keeper."}
)

// clickHouseLayouts are the children by which ClickHouse's nodes are recognised.
var clickHouseLayouts = [][]string{
	{"block_numbers", "log", "replicas"},       // a replicated table
	{"counter", "log", "metadata", "replicas"}, // a Replicated database
	{"metadata", "processed", "processing"},    // S3Queue and AzureQueue
}

// isClickHouse reports whether a node belongs to ClickHouse.
func isClickHouse(n *node) bool {
	has := func(names []string) bool {
		lacks := func(name string) bool { return !slices.Contains(n.children, name) }
		return !slices.ContainsFunc(names, lacks)
	}
	name := path.Base(n.path)
	isQueue := name == "task_queue" && has([]string{"ddl"})
	isKeeperMap := name == "metadata" && slices.Equal(n.children, []string{"tables"})
	return isQueue || isKeeperMap || slices.ContainsFunc(clickHouseLayouts, has)
}

func (all *findings) checkClickHouse(t *tree, servers []*Server) {
	if t.clickHouse == "" {
		return
	}
	for _, s := range servers {
		switch {
		case s.failures["session"] != nil:
		case s.keeperFlags == 0:
			all.add(clickHouseFound,
				"%s is a ClickHouse node, but %s does not offer the Keeper extensions",
				t.clickHouse, s.Addr)
		case s.keeperFlags&proto.KeeperWriteFlags == 0:
			all.add(clickHouseFound, "%s offers only the read extensions, because it cannot "+
				"confirm that every voter has zebu.keeper=true", s.Addr)
		}
	}
	hasNoFlags := func(s *Server) bool { return s.keeperFlags == 0 }
	if t.hasKeeperPath && slices.ContainsFunc(servers, hasNoFlags) {
		all.add(keeperPathTaken, "a client has created %s", proto.KeeperPath)
	}
}
