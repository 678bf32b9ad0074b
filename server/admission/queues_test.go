package admission

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The tests in this file spell out the limits of the table "Queues" in ARCHITECTURE.md.

// admitted starts writes of 1 KiB until one must wait, ends them all, and returns their cost.
func admitted(s *Scheduler, clientOf func() *Client) (cost int64) {
	for cost < 64<<20 {
		w, ok := s.TryWrite(clientOf(), 1<<10)
		if !ok {
			break
		}
		defer s.EndWrite(w, false)
		cost += 1 << 10
	}
	return cost
}

func TestBytesInFlightAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, own := New(2), new(Client)
		one, many := func() *Client { return own }, func() *Client { return new(Client) }
		expect := func(what string, clientOf func() *Client, want int64) {
			for range 2 {
				assert.Equal(t, want, admitted(s, clientOf), "%s: bytes in flight", what)
			}
		}
		expect("one client", one, 1<<20+16<<10)
		s.Served(new(Client))
		expect("one client beside a light one", one, 64<<10+16<<10)
		expect("many clients", many, 64<<10+16<<20)
	})
}

func TestWindowDoesNotGrowWithoutEnd(t *testing.T) {
	var w window
	for range 100 { // the latency does not depend on the load
		w.round.full = true
		w.endRound(boundsFor(false, 0), time.Millisecond)
	}
	for _, sync := range []time.Duration{0, time.Minute} {
		if got := w.limit(boundsFor(false, sync)); got != 16<<20 {
			t.Errorf("with syncs of %v: got a window of %d bytes, want 16 MiB", sync, got)
		}
	}
}

func TestCostlyReadsThatRunAreLimited(t *testing.T) {
	const processors = 8
	for hasLightClient, want := range map[bool]int{true: processors / 2, false: 2 * processors} {
		synctest.Test(t, func(t *testing.T) {
			s := New(processors)
			if hasLightClient {
				s.Served(new(Client))
			}
			running := make(chan *Reading, 3*want)
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			for range 3 * want {
				go func() {
					if r := s.NewReading(new(Client)); r.Continue(ctx) == nil {
						running <- &r
					}
				}()
			}
			for round := range 3 {
				synctest.Wait()
				require.Equal(t, want, len(running), "round %d: reads that run", round)
				for range want {
					(<-running).Pause()
				}
			}
		})
	}
}
