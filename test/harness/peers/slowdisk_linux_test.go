package peers

import (
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// When strace starts, it forks children to try ptrace. One that outlives strace waits forever, and
// keeps the pipe for its errors open.
func TestDelayCanEndWhileStraceStarts(t *testing.T) {
	if err := CanDelaySyncs(); err != nil && os.Getenv("CI") == "" {
		t.Skip(err)
	}
	const noProcess = 1<<22 + 1 // above Linux's limit
	for after := time.Duration(0); after < 5*time.Millisecond; after += 25 * time.Microsecond {
		end, err := DelaySyncs(noProcess, time.Second)
		require.NoError(t, err)
		ended := make(chan error, 1)
		time.AfterFunc(after, func() { ended <- end() })
		select {
		case <-ended: // strace may have reported that there is no such process
		case <-time.After(10 * time.Second):
			t.Fatalf("ending the delay after %v hangs, want it to return", after)
		}
	}
}
