// Package sizes draws sizes around boundaries, for property tests with fixed seeds.
package sizes

import (
	"fmt"
	"math/rand/v2"
	"testing"
)

// Source is a deterministic source of sizes and data. It is not safe for concurrent use.
type Source struct {
	*rand.Rand
	Seed  int
	bytes *rand.ChaCha8
}

// Run runs a subtest for each seed from 0 to n-1.
func Run(t *testing.T, n int, test func(*testing.T, *Source)) {
	for seed := range n {
		t.Run(fmt.Sprint("seed", seed), func(t *testing.T) {
			g := rand.NewChaCha8([32]byte{byte(seed), byte(seed >> 8)})
			test(t, &Source{rand.New(g), seed, g})
		})
	}
}

// Near returns a non-negative size that is usually within 1 of one of the boundaries, and otherwise
// within the size of a typical header.
func (s *Source) Near(boundaries ...int) int {
	spread := 1
	if s.IntN(3) == 0 {
		spread = 40
	}
	return max(0, boundaries[s.IntN(len(boundaries))]+s.IntN(2*spread+1)-spread)
}

// Bytes returns n random bytes, so that a comparison detects shifted or repeated data.
func (s *Source) Bytes(n int) []byte {
	b := make([]byte, n)
	_, _ = s.bytes.Read(b) // never fails
	return b
}
