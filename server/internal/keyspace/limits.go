package keyspace

import (
	"context"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"golang.org/x/sync/semaphore"

	"zebu/mvcc"
)

// Limits for the mutations of this server's clients, in bytes: for those that have been proposed
// and are not finished, and for those that wait to be proposed. Requests above the second limit are
// refused.
const (
	maxProposedBytes = 8 << 20
	maxQueued        = 128 << 20
	// callBytes is the approximate size of a call without its request.
	callBytes = 1 << 10
)

// RequestTimeout is how long a call waits for the ensemble. It is the timeout of etcd with default
// settings.
const RequestTimeout = 7 * time.Second

// proposalLimit makes the mutations of this server's clients wait while too many are in flight.
type proposalLimit struct {
	commits  *commitQueue
	proposed *semaphore.Weighted // bytes of proposed mutations
	queued   atomic.Int64        // bytes of mutations that wait to be proposed
}

// acquire waits until the committer has few waiting batches and the proposed mutations leave room
// for n more bytes. The limit exists because the mutations that all servers have proposed must fit
// into the queues of the links between the servers. If acquire returns no error, the caller must
// call release.
func (l *proposalLimit) acquire(ctx context.Context, n int64) error {
	if l.commits.isShort() && l.proposed.TryAcquire(n) {
		return nil
	}
	queued := l.queued.Add(n)
	defer l.queued.Add(-n)
	if queued > maxQueued {
		return rpctypes.ErrGRPCRequestTooManyRequests
	}
	bounded, cancel := context.WithTimeout(ctx, RequestTimeout)
	defer cancel()
	err := l.proposed.Acquire(bounded, n)
	if err == nil {
		if err = l.commits.waitUntilShort(bounded); err != nil {
			l.proposed.Release(n)
		}
	}
	if err != nil && ctx.Err() == nil {
		return rpctypes.ErrGRPCRequestTooManyRequests
	}
	return err
}

func (l *proposalLimit) release(n int64) { l.proposed.Release(n) }

// Admit waits until a client of this server may propose a mutation. It returns an error if the disk
// or the queues are too full. Otherwise the caller must pass size to Release after the mutation.
func (s *Service) Admit(ctx context.Context, request mvcc.Message) (size int64, err error) {
	if err := s.requireSpace(request); err != nil {
		return 0, err
	}
	size = min(int64(request.Size())+callBytes, maxProposedBytes)
	return size, s.proposals.acquire(ctx, size)
}

// Release ends Admit.
func (s *Service) Release(size int64) { s.proposals.release(size) }
