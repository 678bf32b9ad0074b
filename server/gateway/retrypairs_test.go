package gateway

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"zebu/mvcc"
)

// putStream makes a context that of a client's call.
type putStream struct{ grpc.ServerTransportStream }

func (putStream) Method() string { return "/etcdserverpb.KV/Put" }

// isRetried has the results of an attempt. Only refusals, which have had no effect, are retried.
var isRetried = map[error]bool{
	errTryElsewhere: true,
	errStalled:      true,
	errNoState:      true,

	nil:                                    false,
	mvcc.ErrUnknown:                        false,
	mvcc.ErrFenced:                         false,
	mvcc.ErrNoLeader:                       false,
	mvcc.ErrNoSpace:                        false,
	mvcc.ErrMixedEnsemble:                  false,
	mvcc.ErrKeysDiffer:                     false,
	rpctypes.ErrGRPCTimeout:                false,
	rpctypes.ErrGRPCStopped:                false,
	rpctypes.ErrGRPCNoLeader:               false, // it has the text of errNoState
	rpctypes.ErrGRPCRequestTooManyRequests: false,
	context.Canceled:                       false,
	context.DeadlineExceeded:               false,

	status.Error(codes.Unavailable, "a reason that the gateway does not know"): false,
}

// TestRetryWithEachPairOfResults lets the first attempts of a call have one result, and all later
// ones another. The second one begins at each attempt in turn, including the last.
func TestRetryWithEachPairOfResults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const attempts = 4
		s := &Server{stopping: t.Context()}
		s.RequestTimeout = (attempts - 1) * refusalPause
		plain := grpc.NewContextWithServerTransportStream(t.Context(), putStream{})
		version := metadata.Pairs(rpctypes.MetadataClientAPIVersionKey, "3.6")
		for ctx, lastError := range map[context.Context]error{
			plain: rpctypes.ErrGRPCTimeout,
			metadata.NewIncomingContext(plain, version): errTryElsewhere,
		} {
			for first := range isRetried {
				for second := range isRetried {
					for change := 1; change < attempts; change++ {
						want, wantCalls := lastError, attempts
						switch {
						case !isRetried[first]:
							want, wantCalls = first, 1
						case !isRetried[second]:
							want, wantCalls = second, change+1
						case second == errNoState:
							want = second
						}
						calls, began := 0, time.Now()
						got := s.retryRefused(ctx, func() error {
							calls++
							if calls <= change {
								return first
							}
							return second
						})
						name := fmt.Sprintf("%d times %v, then %v", change, first, second)
						assert.Equal(t, want, got, name)
						assert.Equal(t, wantCalls, calls, name)
						assert.Equal(t, time.Duration(calls-1)*refusalPause, time.Since(began), name)
					}
				}
			}
		}
	})
}
