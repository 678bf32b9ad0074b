package client

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/proto"
)

func TestSameACL(t *testing.T) {
	x, y := proto.ACL{Perms: 1}, proto.ACL{Perms: 2}
	for _, c := range []struct {
		a, b []proto.ACL
		want bool
	}{
		{[]proto.ACL{x, y}, []proto.ACL{y, x}, true},
		{[]proto.ACL{x, x}, []proto.ACL{x, y}, false},
		{[]proto.ACL{x, y}, []proto.ACL{x, x}, false},
		{nil, []proto.ACL{x}, false},
	} {
		assert.Equal(t, c.want, SameACL(c.a, c.b), "%v and %v", c.a, c.b)
	}
}
