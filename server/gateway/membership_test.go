package gateway

import (
	"math"
	"testing"

	"zebu/proto"
)

func TestNextServerID(t *testing.T) {
	type ids = []proto.ServerID
	for _, c := range []struct {
		inUse ids
		want  proto.ServerID
	}{
		{ids{1, 3}, 4},
		{ids{1001, 1002}, 1003},
		{ids{1, 253}, 254},
		{ids{1, 253, 254}, 2}, // 255 would not start with TTL nodes
		{ids{1, 2, 256}, 259}, // 257 would have the session ids of 1
		{ids{1, math.MaxInt64}, 2},
	} {
		if got := nextServerID(c.inUse); got != c.want {
			t.Errorf("after %v comes %d, expected %d", c.inUse, got, c.want)
		}
	}
}
