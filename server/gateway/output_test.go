package gateway

import (
	"context"
	"net"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"

	"zebu/server/gateway/internal/budget"
)

// slowOutput is a stream and an HTTP response, whose client needs a delay to read anything.
type slowOutput struct {
	grpc.ServerStream
	http.ResponseWriter
	ctx   context.Context
	delay time.Duration
}

func (o slowOutput) Context() context.Context    { return o.ctx }
func (o slowOutput) Flush()                      { time.Sleep(o.delay) }
func (o slowOutput) SendMsg(any) error           { o.Flush(); return nil }
func (o slowOutput) Write(b []byte) (int, error) { o.Flush(); return len(b), nil }

func TestConnectionStallsOnlyDuringOutput(t *testing.T) {
	for _, kind := range []string{"message", "write", "flush"} {
		for _, delay := range []time.Duration{0, 10 * time.Second} {
			synctest.Test(t, func(t *testing.T) {
				s, _ := startIdle(t)
				pipe, _ := net.Pipe()
				c, out := s.unread.Open(pipe), slowOutput{delay: delay}
				require.NoError(t, c.NewReservation().Take(t.Context(), s.MaxUnread))
				other := s.unread.Open(nil).NewReservation()
				go func() { _ = other.Take(t.Context(), s.MaxUnread) }()
				w := &jsonWriter{out, &jsonCall{JSONCall: budget.JSONCall{Conn: c}}}
				switch kind {
				case "message":
					stream := &openStream{ServerStream: out, reserved: c.NewReservation()}
					_ = stream.SendMsg(&answer{})
				case "write":
					_, _ = w.Write(nil)
				case "flush":
					_ = w.FlushError()
				}
				time.Sleep(10 * time.Second)
				isClosed := pipe.SetDeadline(time.Time{}) != nil
				require.Equal(t, delay > 0, isClosed, "a %s of %v", kind, delay)
			})
		}
	}
}

func TestKeepalivesPassResponsesThatWaitUntilTheServerStops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := startIdle(t)
		defer s.unread.OccupyMemory(s.MaxUnread)()
		c := s.unread.Open(nil)
		for c.NewReservation().GrowInSteps(budget.Overhead) {
		}
		out := slowOutput{ctx: context.WithValue(t.Context(), connKey{}, c)}
		send := func(_ any, to grpc.ServerStream) error { return to.SendMsg(&pb.ResponseHeader{}) }
		time.AfterFunc(time.Minute, func() { s.Stop(t.Context()) })
		require.NoError(t, s.handleStream(&leaseServer{}, out, send))
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		require.Equal(t, rpctypes.ErrGRPCStopped, c.NewReservation().Take(ctx, budget.Overhead))
	})
}
