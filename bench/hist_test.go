package main

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestBucketsCoverEveryValue(t *testing.T) {
	last := -1
	for _, v := range []uint64{0, 1, 63, 64, 127, 128, 129, 130, 255, 256, 1 << 20, 1<<20 + 1<<14, 1<<62 - 1, 1<<63 - 1} {
		i := bucketOf(v)
		require.GreaterOrEqual(t, i, last, "bucket of %d", v)
		require.Less(t, i, buckets, "bucket of %d", v)
		last = i
		top := bucketTop(i)
		require.GreaterOrEqual(t, top, v, "end of bucket %d", i)
		assert.LessOrEqual(t, float64(top-v), float64(v)/(1<<subBits), "error for %d", v)
		assert.Equal(t, i, bucketOf(top), "bucket of its end %d", top)
		assert.NotEqual(t, i, bucketOf(top+1), "bucket after the end %d", top)
	}
}

func TestHistogramQuantilesAgreeWithSorting(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	var whole, half Histogram
	var all []time.Duration
	for i := range 10_000 {
		d := time.Duration(rng.ExpFloat64() * float64(time.Millisecond))
		all = append(all, d)
		if i%2 == 0 {
			whole.Record(d)
		} else {
			half.Record(d)
		}
	}
	whole.Merge(&half)
	slices.Sort(all)
	for _, q := range []float64{.001, .5, .9, .99, .999, 1} {
		want := all[max(0, int(q*float64(len(all)))-1)]
		if got := whole.Quantile(q); got < want || float64(got-want) > float64(want)/(1<<subBits) {
			t.Errorf("quantile %v: %v, want %v", q, got, want)
		}
	}
	if whole.Max() != all[len(all)-1] || whole.Count() != 10_000 {
		t.Errorf("max %v count %d, want %v 10000", whole.Max(), whole.Count(), all[len(all)-1])
	}
}

func TestHistogramOfNothing(t *testing.T) {
	var h Histogram
	assert.Zero(t, h.Quantile(.99), "p99 of nothing")
	assert.Zero(t, h.Max(), "maximum of nothing")
	h.Record(-time.Second)
	assert.Zero(t, h.Quantile(1), "a negative duration")
	assert.EqualValues(t, 1, h.Count(), "count")
}
