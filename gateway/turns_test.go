package gateway

import (
	"context"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"zebu/internal/sys/turns"
)

func TestOnlyLargeAnswersWaitForATurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &Server{turns: turns.New(1), unread: newResponseLimit(DefaultMaxUnread, nil)}
		s.turns.Served(new(turns.Client))
		other := s.turns.NewReading(new(turns.Client))
		if err := other.Continue(t.Context()); err != nil {
			t.Fatal(err)
		}
		defer other.Pause()
		r := &reservation{conn: s.unread.open(nil)}
		ctx, cancel := context.WithCancel(context.WithValue(t.Context(), reservationKey{}, r))
		cancel() // so a wait ends with an error
		answer := func(size int) error {
			_, err := makeAnswer(ctx, s, func(grow func(int) error) (int, error) {
				return 0, grow(size)
			})
			return err
		}
		if err := answer(100); err != nil {
			t.Error("a small answer:", err)
		}
		if err := answer(2 * turns.CheapRead); status.Code(err) != codes.Canceled {
			t.Error("a large answer:", err)
		}
		if err := answer(0); status.Code(err) != codes.Canceled {
			t.Error("a pause while a large answer is filled:", err)
		}
	})
}
