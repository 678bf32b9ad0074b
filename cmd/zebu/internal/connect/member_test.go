package connect

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"zebu/internal/security/certs"
)

// net/http adds a prefix if the server's alert arrives before the request is sent.
func TestReasonOfAFailedHandshakeHasNoPrefix(t *testing.T) {
	cause := new(certs.HandshakeError)
	err := fmt.Errorf("readLoopPeekFailLocked: %w", cause)
	assert.Equal(t, cause.Error(), FailureReason(err, time.Second))
}
