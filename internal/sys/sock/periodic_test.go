package sock

import (
	"context"
	"net/netip"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
)

func TestUnusedNameIsLookedUpAtIntervals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var lookups atomic.Int64
		r := NewResolver(func(context.Context, string, string) ([]netip.Addr, error) {
			lookups.Add(1)
			return []netip.Addr{netip.IPv6Loopback()}, nil
		}, zap.NewNop())
		defer r.Close()
		r.SetHosts([]string{"a"})
		for want := int64(1); want <= 4; want++ {
			synctest.Wait()
			require.Equal(t, want, lookups.Load(), "lookups")
			time.Sleep(refreshInterval)
		}
	})
}
