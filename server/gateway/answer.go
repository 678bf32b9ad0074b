package gateway

import (
	"context"
	"errors"

	"google.golang.org/grpc"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/peer"
	"google.golang.org/protobuf/proto"

	"zebu/server/gateway/internal/budget"
)

type reservationKey struct{}

// newReservation returns an empty reservation for the answer to a call.
func (s *Server) newReservation(ctx context.Context) *budget.Reservation {
	if p, ok := peer.FromContext(ctx); ok {
		if c := budget.ConnOf(p.Addr); c != nil {
			return c.NewReservation()
		}
	}
	if c, ok := ctx.Value(connKey{}).(*budget.Conn); ok { // gRPC through the web server
		return c.NewReservation()
	}
	if call := s.jsonCalls.find(ctx); call != nil { // a connection inside the process
		return call.NewReservation()
	}
	return nil
}

// errNoMemory stops the reading of an answer that needs more memory than is free.
var errNoMemory = errors.New("not enough memory for the response")

// makeAnswer calls read to make an answer. For each part that read adds, it calls grow with the
// part's size in bytes.
//
// The total size may be known only at the end. If grow cannot reserve enough memory, makeAnswer
// drops the partial answer, waits until it can reserve twice that size and the next part, and
// starts again.
func makeAnswer[T any](
	ctx context.Context, s *Server, read func(grow func(int) error) (T, error),
) (answer T, err error) {
	r, _ := ctx.Value(reservationKey{}).(*budget.Reservation)
	if r == nil {
		return read(func(int) error { return nil })
	}
	for {
		before, size := int64(0), int64(budget.Overhead)
		made, err := inTurns(ctx, s, read, func(n int) error {
			before, size = size, size+r.Cost(n)
			if size > s.MaxUnread || !r.GrowInSteps(size) {
				return errNoMemory
			}
			return nil
		})
		if !errors.Is(err, errNoMemory) {
			return made, err
		}
		if size > s.MaxUnread {
			return answer, s.tooLarge(size, before <= budget.MaxSmall)
		}
		// The guess stays below the limit, because the whole budget may never be free.
		guess := min(before-budget.Overhead+size, (size+s.MaxUnread)/2)
		if size <= budget.MaxSmall {
			guess = min(guess, budget.MaxSmall) // it may still be small
		}
		if err := r.Take(ctx, guess); err != nil {
			return answer, err
		}
	}
}

// sizeOf returns the encoded size of a message.
func sizeOf(m any) int {
	switch m := m.(type) {
	case interface{ Size() int }:
		return m.Size()
	case proto.Message:
		return proto.Size(m)
	}
	return 0
}

// answer is a message with its reservation.
type answer struct {
	message  any
	reserved *budget.Reservation
}

// buffers implements selfEncoding.
func (a *answer) buffers() (mem.BufferSlice, error) {
	b, err := codec{}.Marshal(a.message)
	if err != nil {
		a.reserved.Done()
		return nil, err
	}
	return a.reserved.Attach(b), nil
}

// sendPlain turns off compression for the answers to a call. By default gRPC compresses them if the
// request was compressed, but it does not report when a compressed answer has been sent.
func sendPlain(ctx context.Context) {
	s, ok := grpc.ServerTransportStreamFromContext(ctx).(interface{ RecvCompress() string })
	if ok && s.RecvCompress() != "" {
		_ = grpc.SetSendCompressor(ctx, "identity") // fails only if the client has disconnected
	}
}

// sendUnary combines the response to a call with its reservation, for which it waits if makeAnswer
// has not made it.
func sendUnary(ctx context.Context, r *budget.Reservation, response any) (any, error) {
	if err := r.Settle(ctx, sizeOf(response)); err != nil {
		return nil, err
	}
	sendPlain(ctx)
	return &answer{response, r}, nil
}
