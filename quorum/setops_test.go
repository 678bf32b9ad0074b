package quorum

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestSetOperations(t *testing.T) {
	a, b, empty := NewSet(1, 2, 3), NewSet(2, 3, 4), Set{}

	assert.Equal(t, "1", a.Minus(b).String())
	assert.Equal(t, "1,2,3", a.Minus(empty).String())
	assert.Equal(t, "2,3", a.Intersect(b).String())
	assert.Zero(t, a.Intersect(empty).Len())

	assert.True(t, a.IsSubsetOf(a))
	assert.True(t, empty.IsSubsetOf(a))
	assert.False(t, a.IsSubsetOf(b))
	assert.False(t, a.IsSubsetOf(empty))

	assert.Equal(t, "1,2,3 2,3,4", a.String()+" "+b.String(), "the arguments have changed")
}
