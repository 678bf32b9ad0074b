package budget

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

func TestWhatMakesWaitingCallsTooHeavy(t *testing.T) {
	begun := func(r *Reservation) { r.ForStreamedCall(minWeight).NeverRefuse() }
	for name, row := range map[string]struct {
		prepare   func(*Reservation)
		response  int
		isRefused bool
	}{
		"nothing":       {func(r *Reservation) { r.ForCall(0) }, poolBytes, false},
		"the request":   {func(r *Reservation) { r.ForCall(minWeight) }, poolBytes, true},
		"for a stream":  {func(r *Reservation) { r.ForStreamedCall(minWeight) }, poolBytes, true},
		"selected keys": {func(r *Reservation) { r.AddWeight(minWeight) }, poolBytes, true},
		"the response":  {func(r *Reservation) { r.ForCall(0) }, minWeight, true},
		"it has begun":  {begun, poolBytes, false},
	} {
		withClients(t, poolBytes, 1, func(t *testing.T, c []*Conn) {
			call := func() request {
				r := request{c[0].NewReservation(), make(chan error, 1)}
				row.prepare(r.Reservation)
				go func() { r.result <- r.Settle(t.Context(), row.response) }()
				return r
			}
			large(t, c[0], poolBytes)
			require.True(t, call().waits(), "%s: a connection's only call", name)
			second := call()
			require.Equal(t, row.isRefused, !second.waits(), name)
			if row.isRefused {
				require.Equal(t, rpctypes.ErrGRPCRequestTooManyRequests, <-second.result, name)
			}
		})
	}
}

func TestNextRequestIsServedWhenTheFirstLeaves(t *testing.T) {
	withClients(t, 1000, 3, func(t *testing.T, c []*Conn) {
		large(t, c[0], 600)
		ctx, cancel := context.WithCancel(t.Context())
		for _, leave := range []func(){cancel, func() { c[1].Close() }} {
			ask(ctx, &Reservation{conn: c[1]}, 900)
			next := large(t, c[2], 300)
			require.True(t, next.waits())
			leave()
			require.False(t, next.waits())
			next.Done()
			ctx = t.Context()
		}
	})
}

func TestFreedReserveIsPassedOnAtOnce(t *testing.T) {
	withClients(t, 1000, 3, func(t *testing.T, c []*Conn) {
		large(t, c[0], 1000)
		first, second := large(t, c[1], 60), large(t, c[2], 60)
		require.True(t, second.waits())
		first.Done()
		require.False(t, second.waits())
	})
}

func TestClientInsideTheProcessNeverWaits(t *testing.T) {
	r := (*Reservation)(nil).Another(Responses)
	require.NoError(t, r.Take(t.Context(), poolBytes))
	require.True(t, r.GrowInSteps(poolBytes))
}
