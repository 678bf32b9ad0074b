package storage

import (
	"os"
	"runtime/debug"
	"testing"
)

// The tests restore thousands of times, each time with a new large buffer. With their small heap,
// the garbage collector would take half of the time.
func TestMain(m *testing.M) {
	debug.SetGCPercent(1000)
	os.Exit(m.Run())
}
