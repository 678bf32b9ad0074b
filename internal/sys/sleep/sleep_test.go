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
			t.Errorf("the wait ended after %v", time.Since(start))
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		start = time.Now()
		if sleep.For(ctx, time.Minute) || time.Since(start) != time.Second {
			t.Errorf("the cancelled wait ended after %v", time.Since(start))
		}
	})
}
