package shell

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/zebutest"
)

// TestDeleteAllAtOnce checks deleteall on a server with zebu.keeper.
func TestDeleteAllAtOnce(t *testing.T) {
	o := Options{Server: zebutest.Start(t, "zebu.keeper=true").ConnectString()}
	// Batches need READ, to find the nodes. The recursive delete needs DELETE on the leaves too.
	got := run(t, o, `create /unreadable
create /unreadable/a x world:anyone:d
create /readonly
create /readonly/a x world:anyone:r
deleteall /unreadable
deleteall /readonly
ls /
`)
	assert.Zero(t, got.code, got.err)
	assert.Regexp(t, `\[zookeeper\]\n$`, got.out)
	got = run(t, o, "", "deleteall", "/none")
	assert.Equal(t, ExitNoNode, got.code, "a missing node")
}
