package sim

import (
	"errors"
	"testing"
)

func TestFailureOfSeedZeroIsKept(t *testing.T) {
	var totals Totals
	first := errors.New("seed 0 failed")
	totals.add(0, &Result{Err: first})
	totals.add(1, &Result{Err: errors.New("seed 1 failed")})
	if totals.Failed != 0 || !errors.Is(totals.Err, first) {
		t.Errorf("got seed %d with %v, want seed 0", totals.Failed, totals.Err)
	}
}
