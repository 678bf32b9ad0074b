package process

import (
	"context"
	"math"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/KimMachineGun/automemlimit/memlimit"
	"github.com/stretchr/testify/require"
)

func TestMemoryLimitFollowsTheContainer(t *testing.T) {
	t.Setenv("GOGC", "100") // the collector's percentage is left alone
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(math.MaxInt64))
	defer func(before memlimit.Provider) { cgroupLimit = before }(cgroupLimit)
	var container atomic.Uint64
	cgroupLimit = func() (uint64, error) { return container.Load(), nil }
	synctest.Test(t, func(t *testing.T) {
		ctx, stop := context.WithCancel(t.Context())
		var task sync.WaitGroup
		defer task.Wait()
		defer stop()
		task.Go(func() { adjustGC(ctx, minGarbage) })
		for _, size := range []uint64{10 << 30, 20 << 30} {
			container.Store(size)
			time.Sleep(31 * time.Second)
			require.Equal(t, int64(size/10*9), debug.SetMemoryLimit(-1), "the limit")
		}
	})
}
