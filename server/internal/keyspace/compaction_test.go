package keyspace

import "testing"

// TestRoundSteps checks that a round deletes more than clients have left to delete, up to a limit.
func TestRoundSteps(t *testing.T) {
	for replaced, want := range map[int64]int{0: 1, 499: 1, 500: 2, 4096: 9, 1 << 40: maxRoundSteps} {
		if got := roundSteps(replaced); got != want {
			t.Errorf("%d steps after %d replaced versions, want %d", got, replaced, want)
		}
	}
}
