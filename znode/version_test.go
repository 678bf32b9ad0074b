package znode

import (
	"math"
	"testing"

	"zebu/proto"
)

// TestVersionSkipsMinusOne checks that no node gets the version that means "any".
func TestVersionSkipsMinusOne(t *testing.T) {
	for current, want := range map[int32]int32{0: 1, math.MaxInt32: math.MinInt32, -3: -2, -2: 0, -1: 0} {
		if got, err := nextVersion(current, current); got != want || err != proto.OK {
			t.Errorf("after %d: %d, %v, want %d", current, got, err, want)
		}
	}
}
