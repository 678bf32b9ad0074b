package server

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/proto"
	"zebu/test/harness/zktest"
)

func TestOperationCounters(t *testing.T) {
	cfg := zktest.Config(t)
	cfg.Tree.ExtendedTypes = true
	s, _ := startServer(t, cfg)
	c := newClient(t, s)
	c.Must(1, proto.OpCreate, zktest.Create("/a", 0))
	c.Call(2, proto.OpCreate, zktest.Create("/a", 0)) // a failed write does not count
	for _, path := range []string{"/ttl1", "/ttl2"} {
		c.Must(3, proto.OpCreateTTL, &proto.CreateTTLRequest{
			Path:  path,
			ACL:   zktest.OpenACL,
			Flags: proto.PersistentTTL,
			TTL:   3_600_000,
		})
	}
	c.Must(4, proto.OpDelete, &proto.PathVersion{Path: "/ttl1", Version: -1})
	c.Must(5, proto.OpDelete, &proto.PathVersion{Path: "/a", Version: -1})
	c.Call(6, proto.OpGetData, zktest.Read("/a", false)) // a failed read does
	c.Must(7, proto.OpGetChildren, zktest.Read("/", false))
	c.Must(8, proto.OpGetChildren2, zktest.Read("/", false))
	c.Must(proto.XidPing, proto.OpPing, nil)
	got := word(t, s, "mntr")
	for _, want := range []string{
		"op_count_create_session\t1", "op_count_create\t3", "op_count_delete\t2",
		"op_count_get_data\t1", "op_count_get_children\t2", "op_count_ping\t1", "op_count_total\t10",
		"ttl_node_created_count\t2", "ttl_node_deleted_count\t1",
	} {
		assert.Contains(t, got, "zk_"+want+"\n", "mntr has no %q", want)
	}
	assert.Equal(t, 24, strings.Count(got, "zk_op_count_"), "counters of operations")
	word(t, s, "srst")
	assert.Contains(t, word(t, s, "mntr"), "zk_op_count_total\t0\n", "srst does not reset the sum")
}
