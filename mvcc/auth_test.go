package mvcc

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// Each grant writes the whole role. A batch with all these versions would grow with the square of
// their number.
func TestBatchHasLastVersionOfARole(t *testing.T) {
	s, err := Open(&Memory{}, Options{})
	require.NoError(t, err)
	for range 2 {
		for size := range 101 {
			s.SetAuth("r", make([]byte, size))
		}
		if n, bytes := s.BatchSize(); n != 1 || bytes != 102 {
			t.Errorf("got %d operations of %d bytes, want 1 of 102", n, bytes)
		}
		if op := s.TakeBatch().Ops[0]; op.Delete || len(op.Value) != 100 {
			t.Errorf("got %+v, want a value of 100 bytes", op)
		}
	}
}
