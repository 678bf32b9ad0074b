package watch

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// TestIndexCollisions adds many items with only a few different hashes.
func TestIndexCollisions(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	var x index
	in := map[uint32]uint32{} // item to hash
	for range 20000 {
		i := 1 + rng.Uint32N(300)
		if _, ok := in[i]; ok {
			x.remove(i)
			delete(in, i)
		} else {
			in[i] = rng.Uint32N(40) << (8 * rng.Uint32N(3))
			x.insert(i, in[i])
		}
		hash := rng.Uint32N(40) << (8 * rng.Uint32N(3))
		found := map[uint32]bool{}
		for i := x.first(hash); i != 0; i = x.next(i) {
			found[i] = true
		}
		for i, h := range in {
			require.Equal(t, found[i], h == hash,
				"member %d of hash %#x: found under %#x", i, h, hash)
		}
	}
}

// TestPathsOfEqualHash checks that different paths with the same hash are not confused.
func TestPathsOfEqualHash(t *testing.T) {
	var tab table
	tab.reset(nil)
	for i := range 50 {
		tab.add(fmt.Sprint("/", i), 7, ConnID(i), Standard)
	}
	for i := range 50 {
		path := fmt.Sprint("/", i)
		if tab.get(path, 7, ConnID(i)) != Standard || tab.get(path, 7, ConnID(i+1)) != 0 {
			t.Errorf("%s is not watched by %d alone", path, i)
		}
		assert.True(t, tab.remove(path, 7, ConnID(i), Standard), "%s: nothing to remove", path)
	}
}
