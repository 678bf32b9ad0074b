package ensemble

import (
	"os"
	"testing"
	"time"

	"zebu/test/harness/level"
	"zebu/test/harness/peertest"
	"zebu/test/harness/wait"
)

func TestMain(m *testing.M) {
	level.PackageNeedsAll()
	os.Exit(peertest.RunTests(m))
}

// repeatFor calls check again and again during a period in which something must not happen.
func repeatFor(t *testing.T, period time.Duration, check func()) {
	t.Helper()
	end := time.Now().Add(period)
	wait.Until(t, "the end of the period", func() bool {
		check()
		return time.Now().After(end)
	})
}
