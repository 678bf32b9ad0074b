package gateway

import (
	"fmt"
	"testing"

	"go.uber.org/zap"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"zebu/mvcc"
)

// TestDamageIsUnavailable checks the code for which clients repeat a read on another member.
func TestDamageIsUnavailable(t *testing.T) {
	s := &Server{}
	s.Log = zap.NewNop()
	err := s.failed(fmt.Errorf("read change 2.0: %w", mvcc.ErrDamaged))
	if status.Code(err) != codes.Unavailable {
		t.Errorf("got %v, want Unavailable", err)
	}
	if err := s.failed(mvcc.ErrCompacted); status.Code(err) != codes.OutOfRange {
		t.Errorf("got %v, want the error itself", err)
	}
}
