package sleep_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"zebu/internal/sys/sleep"
)

func TestFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		if !sleep.For(t.Context(), time.Minute) || time.Since(start) != time.Minute {
			t.Errorf("the wait ended after %v, want true after a minute", time.Since(start))
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		start = time.Now()
		if sleep.For(ctx, time.Minute) || time.Since(start) != time.Second {
			t.Errorf("the cancelled wait ended after %v, want false after a second",
				time.Since(start))
		}
	})
}
