package main

import (
	"context"
	"errors"
	"math"
	"time"

	"zebu/internal/sys/sleep"
	"zebu/test/harness/peers"
)

// shortTurn is how long a server gets a load before the next one has its turn. The speed of a
// shared machine changes within seconds, so longer turns would make ratios less exact.
const shortTurn = 250 * time.Millisecond

// turnLength returns shortTurn, or the shortest time of a CPU profile if profiles are wanted.
func turnLength(profiles string) time.Duration {
	if profiles != "" {
		return time.Second
	}
	return shortTurn
}

func millis(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }

// medianTime calls f n times and returns the median of the durations, in milliseconds.
func medianTime(n int, f func() error) (float64, error) {
	times := make([]float64, n)
	for i := range times {
		begin := time.Now()
		if err := f(); err != nil {
			return math.NaN(), err
		}
		times[i] = millis(time.Since(begin))
	}
	return median(times), nil
}

func wait(ctx context.Context, d time.Duration) error {
	sleep.For(ctx, d)
	return ctx.Err()
}

// runAndPause lets a server run only during f. Otherwise its snapshots and merges would continue
// while another server is measured.
func runAndPause(s *peers.Server, f func() error) error {
	if err := setPaused(s, false); err != nil {
		return err
	}
	return errors.Join(f(), setPaused(s, true))
}
