package budget

import (
	"runtime"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestSettleReleasesWhatTheResponseDoesNotNeed(t *testing.T) {
	withClients(t, poolBytes, 1, func(t *testing.T, c []*Conn) {
		require.NoError(t, large(t, c[0], poolBytes).Settle(t.Context(), 100))
		assert.EqualValues(t, 100+Overhead, c[0].limit.Unread())
	})
}

func TestAnswerForAClientThatHasLeftIsReleased(t *testing.T) {
	withClients(t, 1000, 2, func(t *testing.T, c []*Conn) {
		call := &JSONCall{Conn: c[0]}
		late := []request{ask(t.Context(), call.NewReservation(), 100), large(t, c[1], 100)}
		call.End()
		c[1].Close()
		for _, r := range late {
			r.Attach(nil)
		}
		assert.NoError(t, c[0].limit.CheckBudgets())
	})
}

func TestConnectionForgetsDroppedAnswersAndEndedWatches(t *testing.T) {
	withClients(t, 1000, 1, func(t *testing.T, c []*Conn) {
		c[0].AddWatches(heavyWatches{})()
		assert.Empty(t, c[0].watches)
		large(t, c[0], 100).Attach(nil)
		for range 3 {
			c[0].limit.check()
			runtime.GC()
		}
		assert.Empty(t, c[0].unsent, "it would count as output that the client does not read")
	})
}
