package mutant

import (
	"os"
	"path/filepath"
	"strconv"
	"sync/atomic"
)

// A drawn mutation may hang or exhaust the memory, so each runs in a process of its own.
const (
	// ActiveVariable is the environment variable with the number of the active mutation.
	ActiveVariable = "ZEBU_MUTATION"
	// ReachedVariable names a directory. The process creates a file there for each mutation whose
	// code it runs, with the number as its name.
	ReachedVariable = "ZEBU_MUTATIONS_REACHED"
	// MaxMutations limits the mutations of one overlay.
	MaxMutations = 1000
)

var (
	activeMutation = readActiveMutation()
	reachedDir     = os.Getenv(ReachedVariable)
	reached        [MaxMutations]atomic.Bool
)

// readActiveMutation returns the number in the environment, or -1.
func readActiveMutation() int {
	number, err := strconv.Atoi(os.Getenv(ActiveVariable))
	if err != nil {
		return -1
	}
	return number
}

// On reports whether the drawn mutation with this number is active.
func On(number int) bool {
	if reachedDir != "" && !reached[number].Load() {
		reached[number].Store(true)
		file := filepath.Join(reachedDir, strconv.Itoa(number))
		if err := os.WriteFile(file, nil, 0o600); err != nil {
			panic(err)
		}
	}
	return number == activeMutation
}

// Copy returns a clone of value, or value itself if the mutation is active.
func Copy[T any](active bool, clone func(T) T, value T) T {
	if active {
		return value
	}
	return clone(value)
}
