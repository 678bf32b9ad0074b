package lockrun

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/proto"
	"zebu/test/harness/must"
)

func TestACLWithTheMarkerIsCopiedUnlessMasked(t *testing.T) {
	for id, entries := range map[string]int{"team:hash": 2, "team:x": 0} {
		team := proto.ACL{Perms: proto.PermAll, ID: proto.ID{Scheme: "digest", ID: id}}
		acl := []proto.ACL{team, proto.InheritMarker}
		assert.Len(t, must.Get(copyACL("/team", acl, func() bool { return true }))(t), entries, id)
		_, err := copyACL("/team", acl, func() bool { return false })
		assert.Equal(t, entries == 0, err != nil, "%s, beside a voter that ignores the marker", id)
	}
}
