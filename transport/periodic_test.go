package transport

import (
	"context"
	"net"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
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

// exhaustedListener lacks a file descriptor for every attempt.
type exhaustedListener struct {
	attempts atomic.Int32
}

func (*exhaustedListener) Addr() net.Addr { return new(net.TCPAddr) }
func (*exhaustedListener) Close() error   { return nil }

func (l *exhaustedListener) Accept() (net.Conn, error) {
	l.attempts.Add(1)
	return nil, syscall.EMFILE
}

func TestFailedAcceptIsRetriedAtIntervals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := new(exhaustedListener)
		listen := func() net.Listener { return l }
		newLeader(t, func(o *ListenOptions) { o.Net = Net{Listen: listen} })
		time.Sleep(3*acceptDelay + time.Millisecond)
		require.EqualValues(t, 4, l.attempts.Load())
	})
}
