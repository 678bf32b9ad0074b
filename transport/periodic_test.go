package transport

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestDialsBeginAtIntervalsWhileAllHang(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 3*redialAfter+time.Millisecond)
		defer cancel()
		var attempts atomic.Int32
		_, err := dialRepeatedly(ctx, func(ctx context.Context, _, _ string) (net.Conn, error) {
			attempts.Add(1)
			<-ctx.Done()
			return nil, ctx.Err()
		}, "")
		if got := attempts.Load(); got != 4 || err == nil {
			t.Errorf("got %d attempts and the error %v, want 4 and an error", got, err)
		}
	})
}
