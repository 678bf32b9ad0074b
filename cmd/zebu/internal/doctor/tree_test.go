package doctor

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/proto/adminaction"
)

func TestACLOfTheOrdersIsNoFinding(t *testing.T) {
	var seen tree
	seen.add(node{path: adminaction.Path, acl: adminaction.ACL()})
	assert.Empty(t, seen.findings)
	seen.add(node{path: "/app", acl: adminaction.ACL()})
	assert.NotEmpty(t, seen.findings)
}
