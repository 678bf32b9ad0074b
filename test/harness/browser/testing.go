package browser

import (
	"context"
	"errors"
	"os"
	"testing"

	"zebu/test/harness/peers"
)

// ForTest runs Chromium until the test ends. If Chromium is missing, the test is skipped, or fails
// if CI is set.
func ForTest(t *testing.T, options ...Option) *Browser {
	t.Helper()
	// The test's context ends before the cleanup, and would kill Chromium while it closes.
	b, err := Start(context.WithoutCancel(t.Context()), options...)
	var missing *peers.Missing
	if errors.As(err, &missing) && os.Getenv("CI") == "" {
		t.Skip(err)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := b.Close(); err != nil {
			t.Error(err)
		}
	})
	return b
}
