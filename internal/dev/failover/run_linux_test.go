package failover

import (
	"errors"
	"testing"
	"time"
)

func TestRetryGivesUpOnARequestThatBlocks(t *testing.T) {
	err := retryFor(10*time.Millisecond, func() error {
		<-t.Context().Done()
		return nil
	})
	if !errors.Is(err, errNoAnswer) {
		t.Errorf("got %v, want %v", err, errNoAnswer)
	}
}
