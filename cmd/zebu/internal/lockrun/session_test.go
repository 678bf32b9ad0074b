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
		assert.Len(t, must.Get(copyACL("/team", []proto.ACL{team, proto.InheritMarker}))(t), entries, id)
	}
}
