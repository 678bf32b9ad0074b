package gateway

import (
	"context"
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"zebu/mvcc"
	"zebu/server/gateway/internal/budget"
)

// completeResponse reads the values for the response of a write that has been applied. The limits
// are those of a range.
func (s *Server) completeResponse(
	ctx context.Context, result *mvcc.Result, values *mvcc.Values,
) error {
	_, err := makeAnswer(ctx, s, func(grow func(int) error) (struct{}, error) {
		if r, _ := ctx.Value(reservationKey{}).(*budget.Reservation); r.IsJSON() {
			grow = s.allowLargeJSON(grow)
		}
		if err := grow(result.Response.Size()); err != nil {
			return struct{}{}, err
		}
		return struct{}{}, values.Fill(grow)
	})
	if err == nil {
		return nil
	}
	if ctx.Err() == nil {
		err = s.failed(err)
	}
	return &appliedError{*result, err}
}

// allowLargeJSON lets a JSON response count for the whole limit until it has twice the usual size.
// That still fits into memory if it is the only response, and a write cannot be repeated in parts.
func (s *Server) allowLargeJSON(grow func(int) error) func(int) error {
	usual, total := int((s.MaxUnread-budget.Overhead)/budget.JSONCost), 0
	return func(size int) error {
		counted := min(size, max(0, usual-total))
		total += size
		if total > 2*usual {
			return status.Errorf(codes.ResourceExhausted,
				"the response is larger than %d MiB, the limit for JSON", 2*usual>>20)
		}
		return grow(counted)
	}
}

// appliedError replaces the response of a write that has been applied.
type appliedError struct {
	result mvcc.Result
	cause  error
}

// Error implements error.
func (e *appliedError) Error() string {
	outcome := fmt.Sprintf("at revision %d", e.result.Revision)
	if txn, ok := e.result.Response.(*pb.TxnResponse); ok {
		outcome += fmt.Sprintf(" with succeeded=%t", txn.Succeeded)
	}
	return fmt.Sprintf("zebu: the write was applied %s, so do not retry it; only its response "+
		"failed: %s", outcome, status.Convert(e.cause).Message())
}

// GRPCStatus returns a code that no client retries. Some retry ResourceExhausted and Unavailable.
func (e *appliedError) GRPCStatus() *status.Status {
	return status.New(codes.FailedPrecondition, e.Error())
}
