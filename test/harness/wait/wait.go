// Package wait lets a test wait for a state that no event announces.
package wait

import (
	"errors"
	"testing"
	"time"
)

// Limit is how long a test waits. It is generous, because only a test that fails reaches it.
const Limit = time.Minute

// The pause between two checks grows from firstPause to longestPause.
const (
	firstPause   = time.Millisecond
	longestPause = 50 * time.Millisecond
)

// Until waits until cond is true. After [Limit] the test fails with what it has waited for.
func Until(t testing.TB, what string, cond func() bool) {
	t.Helper()
	NoError(t, what, func() error {
		if cond() {
			return nil
		}
		return errors.New("it did not happen")
	})
}

// NoError waits until check returns nil. After [Limit] the test fails with the last error.
func NoError(t testing.TB, what string, check func() error) {
	t.Helper()
	Within(t, Limit, what, check)
}

// Within is [NoError] with another limit.
func Within(t testing.TB, limit time.Duration, what string, check func() error) {
	t.Helper()
	deadline := time.Now().Add(limit)
	for pause := firstPause; ; pause = min(2*pause, longestPause) {
		err := check()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("waited %v for %s: %v", limit, what, err)
		}
		time.Sleep(pause)
	}
}
