package shell

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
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
