package failover

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestRetryGivesUpOnARequestThatBlocks(t *testing.T) {
	err := retryFor(10*time.Millisecond, func() error {
		<-t.Context().Done()
		return nil
	})
	assert.ErrorIs(t, err, errNoAnswer)
}
