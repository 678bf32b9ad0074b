package wait

import (
	"errors"
	"fmt"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
)

// recorder is a test that keeps the message of its failure.
type recorder struct {
	testing.TB
	failure string
}

func (r *recorder) Fatalf(format string, args ...any) {
	r.failure = fmt.Sprintf(format, args...)
	runtime.Goexit()
}

// run calls f with a virtual clock. It returns how f has failed, and how long it took.
func run(t *testing.T, f func(testing.TB)) (failure string, took time.Duration) {
	synctest.Test(t, func(t *testing.T) {
		r, start, done := &recorder{TB: t}, time.Now(), make(chan struct{})
		go func() {
			defer close(done)
			f(r)
		}()
		<-done
		failure, took = r.failure, time.Since(start)
	})
	return failure, took
}

func TestUntilReturnsSoon(t *testing.T) {
	for _, after := range []time.Duration{0, 5 * time.Millisecond, 10 * time.Second, Limit} {
		failure, took := run(t, func(t testing.TB) {
			start := time.Now()
			Until(t, "the time", func() bool { return time.Since(start) >= after })
		})
		if failure != "" || took < after || took > after+min(after, longestPause) {
			t.Errorf("true after %v: returned after %v with %q, want no failure, within one pause",
				after, took, failure)
		}
	}
}

func TestUntilFails(t *testing.T) {
	failure, took := run(t, func(t testing.TB) {
		Until(t, "a leader", func() bool { return false })
	})
	assert.Equal(t, "waited 1m0s for a leader: it did not happen", failure)
	assert.GreaterOrEqual(t, took, Limit)
}

func TestWithinReportsTheLastError(t *testing.T) {
	failure, took := run(t, func(t testing.TB) {
		err := errors.New("first")
		Within(t, time.Second, "an answer", func() error {
			defer func() { err = errors.New("later") }()
			return err
		})
	})
	assert.Equal(t, "waited 1s for an answer: later", failure)
	assert.LessOrEqual(t, took, time.Second+longestPause)
}
