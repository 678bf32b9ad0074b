package budget

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// poolBytes is a limit under which large responses do not fit into a lane.
const poolBytes = 4 * laneBytes

func TestFullLaneHoldsUpOnlyItsOwnKind(t *testing.T) {
	kinds := []struct {
		lane    string
		prepare func(*Reservation)
	}{
		{"calls", func(r *Reservation) { r.ForCall(0) }},
		{"keepalives", (*Reservation).UseKeepaliveLane},
		{"streams", func(*Reservation) {}},
		{"streams", func(r *Reservation) { r.ForStreamedCall(0) }},
	}
	for _, full := range kinds {
		withClients(t, poolBytes, 1, func(t *testing.T, c []*Conn) {
			small := func(prepare func(*Reservation)) request {
				r := c[0].NewReservation()
				prepare(r)
				return ask(t.Context(), r, Overhead)
			}
			large(t, c[0], poolBytes)
			first, last := small(full.prepare), small(full.prepare)
			for !last.waits() {
				last = small(full.prepare)
			}
			for _, k := range kinds {
				waits := small(k.prepare).waits()
				require.Equal(t, k.lane == full.lane, waits, "%s behind %s", k.lane, full.lane)
			}
			first.Done()
			require.False(t, last.waits(), "its lane has room, although the pool has none")
			last = small(full.prepare)
			c[0].Close()
			require.Equal(t, errClosed, <-last.result)
		})
	}
}

func TestResponseGrowsInItsLaneAndThenAsFarAsThePoolAllows(t *testing.T) {
	withClients(t, poolBytes, 2, func(t *testing.T, c []*Conn) {
		const free = poolBytes * 3 / 4
		large(t, c[0], poolBytes-free)
		r := c[1].NewReservation()
		for size := int64(3 << 10); size <= free; size += 1 << 10 {
			require.True(t, r.GrowInSteps(size), size)
			require.GreaterOrEqual(t, r.held, size)
			require.Equal(t, size <= MaxSmall, r.account == r.lane, size)
		}
		require.False(t, r.GrowInSteps(free+1))
	})
}

func TestSmallResponseReturnsToItsLaneIfThePoolIsFull(t *testing.T) {
	withClients(t, poolBytes, 2, func(t *testing.T, c []*Conn) {
		inLane := ask(t.Context(), c[0].NewReservation(), MaxSmall)
		inPool := ask(t.Context(), c[0].NewReservation(), MaxSmall-1)
		large(t, c[1], poolBytes-inPool.held)
		inLane.Done()
		require.False(t, ask(t.Context(), inPool.Reservation, MaxSmall).waits())
	})
}
