package idset

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/quorum"
)

func TestOperations(t *testing.T) {
	a, b, empty := quorum.NewSet(1, 2, 3), quorum.NewSet(2, 3, 4), quorum.Set{}

	assert.Equal(t, "1", Minus(a, b).String())
	assert.Equal(t, "1,2,3", Minus(a, empty).String())
	assert.Equal(t, "2,3", Intersect(a, b).String())
	assert.Zero(t, Intersect(a, empty).Len())

	assert.True(t, IsSubset(a, a))
	assert.True(t, IsSubset(empty, a))
	assert.False(t, IsSubset(a, b))
	assert.False(t, IsSubset(a, empty))

	assert.Equal(t, "1,2,3 2,3,4", a.String()+" "+b.String(), "the arguments have changed")
}
