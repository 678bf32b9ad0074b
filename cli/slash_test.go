package cli

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/proto"
)

// TestWithoutSlash checks that only paths lose the slash that completion appends.
func TestWithoutSlash(t *testing.T) {
	for _, c := range []struct {
		name       string
		args, want []string
	}{
		{"set", []string{"/a/", "/var/data/"}, []string{"/a", "/var/data/"}},
		{"diff", []string{"/a/", "/b/"}, []string{"/a", "/b"}},
		{"grep", []string{"/x/", "/a/"}, []string{"/x/", "/a"}},
		{"ls", []string{"/"}, []string{"/"}},
		{"create", []string{"/a/", "/x/"}, []string{"/a/", "/x/"}},
	} {
		assert.Equal(t, c.want, withoutSlash(commands[c.name], slices.Clone(c.args)),
			"%s %q", c.name, c.args)
	}
}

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
		assert.Equal(t, c.want, sameACL(c.a, c.b), "%v and %v", c.a, c.b)
	}
}
