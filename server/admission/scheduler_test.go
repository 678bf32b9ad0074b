package admission

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const large = 1 << 20

// start starts a write in the background, and returns when it waits or has its turn.
func start(ctx context.Context, s *Scheduler, c *Client, cost int64, started chan<- Write) {
	go func() {
		w, ok := s.TryWrite(c, cost)
		if !ok {
			w, _ = s.AwaitWrite(ctx, c, cost)
		}
		if w.client != nil {
			started <- w
		}
	}()
	synctest.Wait()
}

func TestWritesTakeTurnsByCost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, started := New(2), make(chan Write, 100)
		var big, small, light Client
		for range 10 {
			start(t.Context(), s, &big, large, started)
		}
		for range 40 {
			start(t.Context(), s, &small, large/4, started)
		}
		require.Equal(t, 1, len(started), "writes are in flight")
		if _, ok := s.TryWrite(&light, RequestCost); !ok {
			t.Error("a light client must wait")
		}
		if _, ok := s.TryWrite(&big, 0); !ok {
			t.Error("a request without a cost must wait")
		}
		s.EndWrite(<-started, false)
		cost := map[*Client]int64{}
		for range 30 {
			w := <-started
			cost[w.client] += w.cost
			if d := cost[&big] - cost[&small]; max(d, -d) > 2*large {
				t.Fatalf("the clients got %d and %d", cost[&big], cost[&small])
			}
			s.EndWrite(w, false)
			synctest.Wait()
		}
	})
}

func TestWaitingWritesAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, started := New(2), make(chan Write, 1)
		var flood, other Client
		ctx, cancel := context.WithCancel(t.Context())
		for range 1 + maxWaiting/2/large {
			start(ctx, s, &flood, large, started)
		}
		_, err := s.AwaitWrite(ctx, &flood, large)
		assert.ErrorIs(t, err, ErrTooMany, "one more write of the flood")
		reads := make(chan struct{}, 1)
		go func() {
			flood.AwaitFewWaiting()
			reads <- struct{}{}
		}()
		start(t.Context(), s, &other, large, started)
		assert.LessOrEqual(t, len(reads), 0, "the flood's connection is still read")
		cancel()
		<-reads
		synctest.Wait()
		s.EndWrite(<-started, false)
		s.EndWrite(<-started, false)
		if g := &s.writes; g.waiting != 0 || g.inFlight != 0 {
			t.Errorf("%d are waiting and %d in flight, want none", g.waiting, g.inFlight)
		}
	})
}

func TestLightClientStaysLightDuringAPause(t *testing.T) {
	s := New(2)
	var c Client
	for range 100 {
		s.TryWrite(&c, RequestCost)
	}
	assert.False(t, s.IsBusy(&c), "busy after 100 small writes")
	s.TryWrite(&c, large)
	assert.True(t, s.IsBusy(&c), "not busy after a large write")
}

func TestOnlyAnotherLightClientTightensTheLimits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(2)
		var a, b Client
		s.Served(&a)
		s.MarkBusy(&a)
		s.Served(&a)
		assert.False(t, s.HasLightClient(), "tight for one busy client")
		s.Served(&b)
		s.MarkBusy(&a)
		assert.True(t, s.HasLightClient(), "not tight beside a light client")
		time.Sleep(memory)
		assert.False(t, s.HasLightClient(), "still tight when the light client is idle")
	})
}

// TestReadsShareTimeByClient lets one client read with eight goroutines and long steps, and another
// with one goroutine and short steps.
func TestReadsShareTimeByClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(2)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		s.Served(new(Client))
		used := make(chan time.Duration)
		read := func(c *Client, step time.Duration, result chan<- time.Duration) {
			r, sum := s.NewReading(c), time.Duration(0)
			for ; ctx.Err() == nil && r.Continue(ctx) == nil; sum += step {
				time.Sleep(step)
			}
			r.Pause()
			result <- sum
		}
		var greedy, modest Client
		others := make(chan time.Duration)
		for range 8 {
			go read(&greedy, 5*time.Millisecond, others)
		}
		go read(&modest, 100*time.Microsecond, used)
		share := <-used
		all := share
		for range 8 {
			all += <-others
		}
		if share < 450*time.Millisecond || all > 1100*time.Millisecond {
			t.Errorf("the modest client got %v of %v in a second, "+
				"want at least 450 ms of at most 1100", share, all)
		}
	})
}

func TestHangingReadHoldsUpNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(1)
		s.Served(new(Client))
		hanging, next := s.NewReading(new(Client)), s.NewReading(new(Client))
		begin := time.Now()
		require.NoError(t, errors.Join(hanging.Continue(t.Context()), next.Continue(t.Context())))
		waited := time.Since(begin)
		assert.Equal(t, patience, waited)
		hanging.Pause()
		next.Pause()
		assert.Zero(t, s.reads.running, "turns are left")
	})
}

func TestConnectionsAreNotReadWhileManyWritesWaitInAll(t *testing.T) {
	var g writeGate
	g.manyWaiting = 8 * large
	clients := make([]Client, 10)
	for range 2 {
		for i := range clients {
			g.addWaiting(&clients[i], large)
			assert.Equal(t, i >= 8, clients[i].fewer.Load() != nil, "client %d waits", i)
		}
		for i := range clients {
			g.addWaiting(&clients[i], -large)
			assert.Nil(t, clients[i].fewer.Load(), "client %d waits without a write", i)
		}
	}
}
