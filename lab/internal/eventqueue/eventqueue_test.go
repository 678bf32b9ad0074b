package eventqueue

import (
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/assert"
)

// TestOrder schedules many events at a few times. They must run in order of time, and events of the
// same time in the order in which they were scheduled.
func TestOrder(t *testing.T) {
	var a Queue[int64]
	done := 0
	for range 200 {
		for range rand.IntN(20) {
			a.Add(rand.Int64N(50), func() { done++ })
		}
		kept := Event[int64]{At: -1}
		for n := rand.IntN(20); n > 0 && a.Due(50); n-- {
			at, _ := a.Next()
			e := a.Pop()
			if e.At != at || e.before(&kept) {
				t.Fatalf("%d, %d after %d, %d; Next returned %d; want the events in order",
					e.At, e.Seq, kept.At, kept.Seq, at)
			}
			e.Do()
			kept = e
		}
	}
	for a.Due(50) {
		a.Pop().Do()
	}
	_, ok := a.Next()
	assert.False(t, ok)
	assert.Equal(t, a.scheduled, uint64(done))
}
