package budget

import (
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.uber.org/zap"
)

// withClients runs a test in virtual time, with n connections whose answers share limit bytes.
func withClients(t *testing.T, limit int64, n int, test func(*testing.T, []*Conn)) {
	synctest.Test(t, func(t *testing.T) {
		l := New(limit, zap.NewNop())
		var list []*Conn
		for range n {
			near, far := net.Pipe()
			go func() { _, _ = io.Copy(io.Discard, near) }()
			list = append(list, l.Open(far))
			defer far.Close()
		}
		test(t, list)
	})
}

// request is a reservation and the result of its wait.
type request struct {
	*Reservation
	result chan error
}

func (r request) waits() bool {
	synctest.Wait()
	return len(r.result) == 0
}

func ask(ctx context.Context, r *Reservation, size int64) request {
	result := make(chan error, 1)
	go func() { result <- r.Take(ctx, size) }()
	synctest.Wait()
	return request{r, result}
}

// large asks for memory without a lane.
func large(t *testing.T, c *Conn, size int64) request {
	return ask(t.Context(), &Reservation{conn: c}, size)
}

func TestConnectionLeavesMemoryForOthers(t *testing.T) {
	withClients(t, 1000, 3, func(t *testing.T, c []*Conn) {
		for i, want := range []int64{500, 250, 130} {
			for (&Reservation{conn: c[i]}).grow(10) {
			}
			assert.Equal(t, want, c[i].accounts[Responses][mainPool].held)
		}
	})
}

func TestLargeResponsesDoNotHoldUpTheirConnection(t *testing.T) {
	withClients(t, 1000, 1, func(t *testing.T, c []*Conn) {
		for _, waits := range []bool{false, false, true} {
			require.Equal(t, waits, large(t, c[0], 330).waits())
		}
		first, second := large(t, c[0], 50), large(t, c[0], 50)
		require.False(t, first.waits())
		require.True(t, second.waits())
		first.Done()
		c[0].limit.check()
		require.False(t, second.waits())
	})
}

func TestRequestsPassIfTheyLeaveRoomForTheFirst(t *testing.T) {
	withClients(t, 1000, 4, func(t *testing.T, c []*Conn) {
		slow, first := large(t, c[0], 600), large(t, c[1], 700)
		require.False(t, large(t, c[2], 200).waits())
		require.True(t, large(t, c[3], 150).waits())
		slow.Done()
		require.False(t, first.waits())
	})
}

func TestFreedMemoryGoesToTheSmallestRequestFirst(t *testing.T) {
	withClients(t, 1000, 5, func(t *testing.T, c []*Conn) {
		first := large(t, c[0], 500)
		large(t, c[1], 500)
		earlier, smaller := large(t, c[2], 500), large(t, c[3], 100)
		first.Done()
		require.False(t, smaller.waits())
		smaller.Done()
		require.False(t, earlier.waits())
	})
}

func TestConnectionDoesNotStarveItsOwnLargeRequest(t *testing.T) {
	withClients(t, 1000, 1, func(t *testing.T, c []*Conn) {
		var smaller []request
		for range 4 {
			smaller = append(smaller, large(t, c[0], 100))
		}
		big := large(t, c[0], 600)
		for i := 0; big.waits(); i++ {
			require.Less(t, i, 4, "the earlier reservations have been released")
			smaller[i].Done()
			large(t, c[0], 100)
		}
	})
}

func TestFrozenConnectionThatHasPassedIsClosed(t *testing.T) {
	withClients(t, 1000, 4, func(t *testing.T, c []*Conn) {
		large(t, c[0], 400)
		large(t, c[1], 700)
		defer large(t, c[2], 300).Attach(nil).Free()
		require.True(t, large(t, c[3], 200).waits())
		var found *Conn
		for range stallChecks {
			time.Sleep(stallInterval)
			found, _ = c[0].limit.check()
		}
		require.Same(t, c[2], found)
	})
}

func TestSmallerRequestsPassOneThatNeedsAllMemory(t *testing.T) {
	withClients(t, 1000, 6, func(t *testing.T, c []*Conn) {
		require.False(t, large(t, c[0], 100).waits())
		require.True(t, large(t, c[1], 1000).waits())
		require.False(t, large(t, c[2], 60).waits())
		require.True(t, large(t, c[3], 60).waits())
		require.False(t, large(t, c[4], 10).waits())
	})
}

// gRPC would queue the refusals of a client that never reads.
func TestRefusedConnectionIsReadOnlyAsItReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		c := New(1000, zap.NewNop()).Open(far)
		defer c.Close()
		large(t, c, 1000)
		for range 3 {
			ask(t.Context(), &Reservation{conn: c, weight: minWeight / 2}, 1000)
		}
		go func() { _, _ = c.Write(make([]byte, 2*pieceBytes)) }()
		synctest.Wait()
		go func() { _, _ = io.Copy(io.Discard, c) }()
		require.NoError(t, near.SetWriteDeadline(time.Now().Add(time.Minute)))
		_, err := near.Write([]byte("more calls"))
		require.ErrorIs(t, err, os.ErrDeadlineExceeded)
		_, err = io.CopyN(io.Discard, near, pieceBytes)
		require.NoError(t, errors.Join(err, near.SetWriteDeadline(time.Now().Add(time.Minute))))
		_, err = near.Write([]byte("a keepalive"))
		require.NoError(t, err)
	})
}

func TestSmallerRequestsDoNotStarveALargeOne(t *testing.T) {
	withClients(t, 1000, 12, func(t *testing.T, c []*Conn) {
		var smaller []request
		for i := range 8 {
			smaller = append(smaller, large(t, c[i], 50))
		}
		big := large(t, c[11], 800)
		for i := 0; big.waits(); i++ {
			require.Less(t, i, 8, "the earlier reservations have been released")
			smaller = append(smaller, large(t, c[(8+i)%11], 50))
			smaller[i].Done()
		}
	})
}

func TestConnectionsTakeTurns(t *testing.T) {
	withClients(t, 1000, 2, func(t *testing.T, c []*Conn) {
		first := large(t, c[0], 600)
		second, third, other := large(t, c[0], 600), large(t, c[0], 600), large(t, c[1], 700)
		for _, next := range []request{second, other, third} {
			require.True(t, next.waits())
			first.Done()
			require.False(t, next.waits())
			first = next
		}
	})
}

func TestSmallResponsesHaveBoundedLanes(t *testing.T) {
	withClients(t, 256<<10, 1, func(t *testing.T, conns []*Conn) {
		c := conns[0]
		small := func(lane int, size int64) request {
			return ask(t.Context(), &Reservation{conn: c, lane: &c.lanes[lane]}, size)
		}
		all := large(t, c, 5<<20)
		require.False(t, all.waits(), "it counts as the limit")
		first, second := small(callLane, laneBytes/2), small(callLane, laneBytes/2)
		require.False(t, first.waits())
		require.True(t, second.waits())
		require.False(t, small(callLane, Overhead).waits(), "a smaller one")
		for !small(streamLane, Overhead).waits() {
		}
		require.LessOrEqual(t, c.lanes[streamLane].held, int64(laneBytes))
		require.False(t, small(keepaliveLane, Overhead).waits())
		all.Done()
		c.limit.check()
		require.False(t, second.waits(), "when the pool has room")
	})
}

func TestWaitsEnd(t *testing.T) {
	withClients(t, 1000, 3, func(t *testing.T, c []*Conn) {
		large(t, c[0], 1000)
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		assert.Equal(t, context.DeadlineExceeded, <-ask(ctx, &Reservation{conn: c[1]}, 100).result)
		closed, stopped := large(t, c[1], 100), large(t, c[2], 100)
		c[1].Close()
		c[1].limit.Stop()
		assert.Equal(t, errClosed, <-closed.result)
		assert.Equal(t, rpctypes.ErrGRPCStopped, <-stopped.result)
		assert.Equal(t, rpctypes.ErrGRPCStopped, <-large(t, c[2], 100).result)
		assert.Empty(t, c[0].limit.pools[Responses][mainPool].line)
	})
}

func TestOnlyTheConnectionWithTheMostWaitingCallsIsRefused(t *testing.T) {
	withClients(t, 1000, 2, func(t *testing.T, c []*Conn) {
		call := func(c *Conn) request {
			return ask(t.Context(), &Reservation{conn: c, weight: minWeight / 4}, 1000)
		}
		large(t, c[0], 1000)
		flood := []request{call(c[0]), call(c[0]), call(c[0]), call(c[0])}
		stream := large(t, c[0], 1000)
		require.Equal(t, rpctypes.ErrGRPCRequestTooManyRequests, <-call(c[0]).result)
		require.True(t, call(c[1]).waits())
		require.Equal(t, rpctypes.ErrGRPCRequestTooManyRequests, <-flood[3].result)
		require.True(t, flood[2].waits())
		require.True(t, stream.waits())
	})
}

func TestWhichConnectionIsClosed(t *testing.T) {
	type conns = []*Conn
	for name, row := range map[string]struct {
		waiter   int
		size     int64
		each     func(conns) // before each check
		isUnsent bool
		isClosed bool
	}{
		"another one needs its memory": {1, 500, func(conns) {}, true, true},
		"nobody needs its memory":      {1, 100, func(conns) {}, true, false},
		"only itself needs its memory": {0, 500, func(conns) {}, true, false},
		"its memory is not enough":     {1, 950, func(conns) {}, true, false},
		"its response is being made":   {1, 500, func(conns) {}, false, false},
		"the server does not read it":  {1, 500, func(c conns) { c[0].isHeldBack.Store(true) }, true, false},
		"it reads slowly":              {1, 500, func(c conns) { _, _ = c[0].Write(make([]byte, 1000)) }, true, false},
		"it reads only its pings":      {1, 500, func(c conns) { _, _ = c[0].Write(make([]byte, 40)) }, true, true},
	} {
		t.Run(name, func(t *testing.T) {
			withClients(t, 1000, 3, func(t *testing.T, c []*Conn) {
				holder := large(t, c[0], 600)
				if row.isUnsent {
					defer holder.Attach(nil).Free()
				}
				large(t, c[2], 100)
				large(t, c[row.waiter], row.size)
				for i := 1; i <= stallChecks; i++ {
					time.Sleep(time.Minute) // as if the server were paused
					row.each(c)
					found, _ := c[0].limit.check()
					require.Equal(t, row.isClosed && i == stallChecks, found != nil, "check %d", i)
					require.True(t, found == nil || found == c[0])
				}
			})
		})
	}
}

func TestAnswerThatGRPCDropsIsReleased(t *testing.T) {
	withClients(t, 1000, 1, func(t *testing.T, c []*Conn) {
		kept := large(t, c[0], 100).Attach(nil)
		large(t, c[0], 200).Attach(nil)
		for range 3 {
			c[0].limit.check()
			runtime.GC()
		}
		assert.EqualValues(t, 100, c[0].accounts[Responses][mainPool].held)
		kept.Free()
		assert.Zero(t, c[0].accounts[Responses][mainPool].held)
	})
}

// TestRandomRequestsAreAllServed would take long if requests could block each other.
func TestRandomRequestsAreAllServed(t *testing.T) {
	const limit = 1 << 20
	withClients(t, limit, 5, func(t *testing.T, c []*Conn) {
		l, ended := c[0].limit, make(chan struct{})
		for seed := range uint64(40) {
			go func() {
				defer func() { ended <- struct{}{} }()
				g := rand.New(rand.NewPCG(seed, 0))
				for range 50 {
					r := c[g.IntN(len(c))].NewReservation().ForCall(0)
					ctx, cancel := context.WithTimeout(t.Context(), time.Second<<g.IntN(25))
					for range 2 {
						size := g.Int64N(limit >> g.IntN(10))
						if !r.grow(size) {
							_ = r.Take(ctx, size)
						}
						time.Sleep(time.Duration(g.IntN(1000)) * time.Millisecond)
						r.shrink(size / 2)
					}
					l.mu.Lock()
					assert.LessOrEqual(t, l.pools[Responses][mainPool].used, int64(limit))
					l.mu.Unlock()
					cancel()
					r.Done()
				}
			}()
		}
		began := time.Now()
		for range 40 {
			<-ended
		}
		assert.Less(t, time.Since(began), 40*50*2*time.Second, "longer than one at a time")
		b := l.pools[Responses]
		assert.Equal(t, [4]int64{}, [4]int64{b[mainPool].used, b[reservePool].used, l.inLanes, l.weight})
	})
}

func TestSnapshotLimitHoldsAfterCancellations(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := New(1000, nil)
		for i := range maxSnapshots + 2 {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			err := l.Open(nil).NewReservation().Another(Snapshots).Take(ctx, 1)
			cancel()
			require.Equal(t, i < maxSnapshots, err == nil, "snapshot %d is admitted", i+1)
		}
	})
}
