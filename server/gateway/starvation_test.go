package gateway_test

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"zebu/server/gateway"
	"zebu/server/gateway/gatewaytest"
	"zebu/test/harness/must"
)

// The slow readers always want more memory than there is, and each needs much less than the list.
// If freed memory went to whoever fits, the list would wait for as long as they continue.
func TestSlowReadersDoNotStarveALargeList(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const readers, small, large = 24, 100_000, 1_100_000
		o := gateway.Options{MaxUnread: guardLimit}
		s := startInside(t, newNode(t, gatewaytest.Options{}), o)
		s.fill(t, "s", 1, small)
		s.fill(t, "l", large/small, small)
		const oneRead = small * time.Second / slowRate
		var reading sync.WaitGroup
		defer reading.Wait()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		for range readers {
			c := s.dialSlow(t, slowRate)
			reading.Go(func() {
				for ctx.Err() == nil {
					if stream, err := open(ctx, c, "KV/Range", prefixOf("s")); err == nil {
						_ = receive(stream, 2*small) // until the call ends
					}
				}
			})
			time.Sleep(oneRead / readers)
		}
		soon, stop := context.WithTimeout(ctx, 3*oneRead)
		defer stop()
		list := must.Get(open(soon, s.dial(t), "KV/Range", prefixOf("l")))(t)
		require.NoError(t, receive(list, large))
	})
}
