package gateway

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"zebu/server/admission"
	"zebu/server/gateway/internal/budget"
)

func TestOnlyLargeAnswersWaitForATurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &Server{unread: budget.New(DefaultMaxUnread, nil)}
		s.Admission = admission.New(1)
		s.Admission.Served(new(admission.Client))
		other := s.Admission.NewReading(new(admission.Client))
		require.NoError(t, other.Continue(t.Context()))
		defer other.Pause()
		s.MaxUnread = DefaultMaxUnread
		r := s.unread.Open(nil).NewReservation()
		ctx, cancel := context.WithCancel(context.WithValue(t.Context(), reservationKey{}, r))
		cancel() // so a wait ends with an error
		answer := func(size int) error {
			_, err := makeAnswer(ctx, s, func(grow func(int) error) (int, error) {
				return 0, grow(size)
			})
			return err
		}
		assert.NoError(t, answer(100), "a small answer")
		err := answer(2 * admission.CheapRead)
		assert.Equal(t, codes.Canceled, status.Code(err), "a large answer: %v", err)
		err = answer(0)
		assert.Equal(t, codes.Canceled, status.Code(err),
			"a pause while a large answer is filled: %v", err)
	})
}
