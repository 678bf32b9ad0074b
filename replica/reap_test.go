package replica

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/znode"
)

// reapFixture returns a leader with empty containers that are due for removal.
func reapFixture(t *testing.T, containers int, interval proto.Millis, perMinute int) *fixture {
	t.Helper()
	f := &fixture{
		t: t,
		r: New(Options{
			ServerID:          1,
			Tick:              1000,
			MinSessionTimeout: 2000,
			MaxSessionTimeout: 20000,
			StrictDigest:      true,
			ReapInterval:      interval,
			ReapPerCheck:      1000,
			ReapPerMinute:     perMinute,
			MaxNeverUsed:      1,
			Znode:             znode.Options{ExtendedTypes: true},
		}),
	}
	f.advance(1)
	require.NoError(t, f.r.Lead())
	f.r.LendLog(&f.log)
	c := f.connect("maker")
	for i := range containers {
		f.submit(c, int32(i), proto.OpCreateContainer, create(fmt.Sprintf("/c%d", i), proto.Container))
	}
	f.commit()
	return f
}

// reap ticks every 10 ms. It returns how many nodes are left at the end of each period.
func (f *fixture) reap(periods int, period proto.Millis) []int {
	left := make([]int, periods)
	for i := range left {
		for end := f.now + period; f.now < end; {
			f.advance(10)
			f.r.LendBuffer(nil)
			f.r.Reap()
			f.commit()
		}
		left[i] = f.r.Tree().NodeCount() - empty
	}
	return left
}

var empty = New(Options{}).Tree().NodeCount()

// TestRemovalRateIsLimited checks that containers are removed one by one, as often as the limit per
// minute allows.
func TestRemovalRateIsLimited(t *testing.T) {
	for _, tt := range []struct {
		interval  proto.Millis
		perMinute int
		want      []int // nodes left after each second
	}{
		{1000, 600, []int{29, 19, 9, 0, 0}}, // the first one is removed at once
		{1000, 60, []int{29, 28, 27, 26, 25}},
		{10, 60, []int{29, 28, 27, 26, 25}}, // the number of checks does not matter
		{4000, 600, []int{30, 30, 30, 29, 19}},
		{1000, 60_000, []int{29, 0, 0, 0, 0}}, // one each ms; each tick removes those due
		{1000, 0, []int{0, 0, 0, 0, 0}},
	} {
		f := reapFixture(t, 30, tt.interval, tt.perMinute)
		if got := f.reap(5, 1000); fmt.Sprint(got) != fmt.Sprint(tt.want) {
			t.Errorf("every %d ms, %d a minute: %v left, want %v", tt.interval, tt.perMinute, got, tt.want)
		}
	}
}

// TestReapAt checks the reported times of the next check and the next removal.
func TestReapAt(t *testing.T) {
	f := reapFixture(t, 3, 500, 600)
	for _, want := range []proto.Millis{501, 601, 701, 1001} { // it has been the leader since 1
		at, ok := f.r.ReapAt()
		if !ok || at != want {
			t.Fatalf("%d, %t; want %d", at, ok, want)
		}
		f.advance(at - f.now)
		f.r.LendBuffer(nil)
		f.r.Reap()
		f.commit()
	}
	assert.Zero(t, f.r.Tree().NodeCount()-empty, "nodes are left")
}
