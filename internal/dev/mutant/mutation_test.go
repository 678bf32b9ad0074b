package mutant

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A small function has exactly the expected mutations, and each gets a switch of its own.
func TestDraw(t *testing.T) {
	const source = `package p

func f(a, b []byte, n int) []byte {
	const isBig = 2 > 1
	c := a
	if n < 3 && isBig {
		c = slices.Clone(b)
	}
	panic(c)
}
`
	root := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(root, "p.go"), []byte(source), 0o600))
	mutations, err := Draw(root, []string{"."}, 1, 100)
	require.NoError(t, err)
	var got []string
	for _, m := range mutations {
		got = append(got, m.Change)
	}
	slices.Sort(got)
	want := []string{
		"`c = slices.Clone(b)` is dropped",
		"`isBig` is true",
		"`n < 3 && isBig` is false",
		"`n < 3` has <=",
		"`n < 3` is true",
		"`slices.Clone(b)` does not copy",
	}
	require.Equal(t, want, got, "mutations")

	dir := t.TempDir()
	_, err = WriteMutations(root, dir, mutations)
	require.NoError(t, err)
	patched, err := os.ReadFile(filepath.Join(dir, ".-p.go"))
	require.NoError(t, err)
	assert.Contains(t, string(patched), "slices.Clone, b)",
		"got a file that does not pass the argument of Clone on once")
	for _, number := range "012345" {
		assert.Contains(t, string(patched), "mutant.On("+string(number)+")")
	}
}
