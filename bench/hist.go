package main

import (
	"math"
	"math/bits"
	"time"
)

// subBits is the precision of the histogram. There are 1<<subBits buckets for each power of two, so
// the error is at most 1.6 %.
const subBits = 6

// buckets is the number of buckets for all values of int64. Values below 1<<(subBits+1) have their
// own buckets.
const buckets = (64-subBits-1)<<subBits + 1<<(subBits+1)

// Histogram counts durations in log-linear buckets. Recording takes a few nanoseconds and does not
// allocate. The zero value is ready to use. It is not safe for concurrent use.
type Histogram struct {
	counts [buckets]uint64
	n      uint64
	max    uint64
}

func bucketOf(v uint64) int {
	shift := bits.Len64(v>>subBits) - 1
	if shift <= 0 {
		return int(v)
	}
	return shift<<subBits + int(v>>shift)
}

// bucketTop returns the largest value in bucket i.
func bucketTop(i int) uint64 {
	if i < 1<<(subBits+1) {
		return uint64(i)
	}
	shift := i>>subBits - 1
	return uint64(i-shift<<subBits+1)<<shift - 1
}

// Record counts a duration. Negative durations count as 0.
func (h *Histogram) Record(d time.Duration) {
	v := uint64(max(d, 0))
	h.counts[bucketOf(v)]++
	h.n++
	h.max = max(h.max, v)
}

// Merge adds the counts of o.
func (h *Histogram) Merge(o *Histogram) {
	for i, c := range o.counts {
		h.counts[i] += c
	}
	h.n += o.n
	h.max = max(h.max, o.max)
}

// Count returns the number of recorded durations.
func (h *Histogram) Count() uint64 { return h.n }

// Max returns the longest recorded duration. It is exact.
func (h *Histogram) Max() time.Duration { return time.Duration(h.max) }

// Quantile returns the duration that a fraction q of all durations does not exceed. It is rounded
// up by at most 1.6 %. It is 0 if nothing was recorded.
func (h *Histogram) Quantile(q float64) time.Duration {
	rank := uint64(math.Ceil(q * float64(h.n)))
	var seen uint64
	for i, c := range h.counts {
		seen += c
		if c > 0 && seen >= rank {
			return time.Duration(min(bucketTop(i), h.max))
		}
	}
	return 0
}
