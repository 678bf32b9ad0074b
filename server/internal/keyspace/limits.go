package keyspace

import (
	"context"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"zebu/mvcc"
)

// RequestTimeout is how long a call waits for the ensemble. It is the timeout of etcd with default
// settings.
const RequestTimeout = 7 * time.Second

// Admit waits until the committer has few waiting batches, so that a client of this server may
// propose a mutation. It returns an error if the disk is too full, or if the wait is too long.
func (s *Service) Admit(ctx context.Context, request mvcc.Message) error {
	if err := s.requireSpace(request); err != nil {
		return err
	}
	if s.queue.isShort() {
		return nil
	}
	bounded, cancel := context.WithTimeout(ctx, RequestTimeout)
	defer cancel()
	err := s.queue.waitUntilShort(bounded)
	if err != nil && ctx.Err() == nil {
		return rpctypes.ErrGRPCRequestTooManyRequests
	}
	return err
}
