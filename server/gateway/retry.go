package gateway

import (
	"context"
	"errors"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

// A node that is cut off or hangs refuses calls early. A member of etcd lets them wait until its
// timeout, and clients rely on that:
//
//   - Patroni up to 4.1.0 tries another member after its own timeout. It demotes its primary after
//     an error in reply to a keepalive.
//   - jetcd, npm's etcd3 and APISIX make a few attempts. Early errors would use them up before a
//     short loss of the quorum is over.
//
// So the gateway repeats refused calls until the request timeout. Only etcd's Go client is sent
// away earlier, because it makes 100 attempts, each at its next endpoint. It makes only one for
// RangeStream.

var (
	// errTryElsewhere is the refusal of a [Node]. After this text, etcd's Go client repeats even a
	// write.
	errTryElsewhere = status.Error(codes.Unavailable, "there is no connection available")
	// errNoState is the refusal of a server that waits for the state of a leader.
	errNoState = status.Error(codes.Unavailable, rpctypes.ErrNoLeader.Error())
)

const (
	refusalPause = 50 * time.Millisecond
	// minGoClientPatience makes the attempts of the Go client last longer than etcd's timeout.
	minGoClientPatience = 100 * time.Millisecond
	// goClientShare makes them last until its deadline: each gets this part of the remaining time.
	goClientShare = 20
)

// mayRetry reports whether a call has had no effect, and may succeed later or at another server.
func mayRetry(err error) bool {
	return err == errNoState || errors.Is(err, errStalled) || errors.Is(err, errTryElsewhere)
}

// retryRefused calls attempt again while it is refused and the client of ctx should wait.
func (s *Server) retryRefused(ctx context.Context, attempt func() error) error {
	began := time.Since(processStart)
	err := attempt()
	if err == nil || !mayRetry(err) {
		return err
	}
	method, hasClient := grpc.Method(ctx)
	if !hasClient { // such as a health check
		return err
	}
	limit, lastError := s.RequestTimeout, rpctypes.ErrGRPCTimeout
	if isGoClient(ctx) && method != rangeStreamMethod {
		limit, lastError = s.goClientPatience(ctx, method), errTryElsewhere
	}
	for time.Since(processStart)-began < limit {
		select {
		case <-time.After(refusalPause):
		case <-ctx.Done():
			return ctx.Err()
		case <-s.stopping.Done():
			return errStopped
		}
		err = attempt()
		if !mayRetry(err) {
			return err
		}
	}
	if err == errNoState {
		return err
	}
	return lastError
}

// isGoClient reports whether a call comes from etcd's Go client, which sends its version.
func isGoClient(ctx context.Context) bool {
	return len(metadata.ValueFromIncomingContext(ctx, rpctypes.MetadataClientAPIVersionKey)) > 0
}

// goClientPatience returns how long a call of the Go client waits for this server to recover before
// it is refused. A longer wait makes the client's attempts last longer, but delays the one at the
// next endpoint.
func (s *Server) goClientPatience(ctx context.Context, method string) time.Duration {
	switch method {
	case "/etcdserverpb.Lease/LeaseKeepAlive", "/etcdserverpb.Watch/Watch":
		return minGoClientPatience // the client opens them again without a limit
	}
	deadline, ok := ctx.Deadline()
	if !ok {
		return s.RequestTimeout
	}
	return min(max(time.Until(deadline)/goClientShare, minGoClientPatience), s.RequestTimeout)
}

// callBounded is retryRefused for an attempt that has no timeout of its own.
func (s *Server) callBounded(ctx context.Context, attempt func(context.Context) error) error {
	return s.retryRefused(ctx, func() error {
		bounded, cancel := context.WithTimeout(ctx, s.RequestTimeout)
		defer cancel()
		return timedOut(ctx, attempt(bounded))
	})
}
