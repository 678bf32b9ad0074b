package clients

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"zebu/test/harness/must"
)

// On a slow link, one write blocks for many seconds although the client reads all that arrives.
func TestClientReadsWhileTheKernelSends(t *testing.T) {
	o := newSocketOutbox(t)
	must.Get(o.raw.Write([]byte{0}))(t)
	o.blockedAt = time.Now().Add(-2 * time.Hour)
	assert.False(t, o.hasReadNothingFor(time.Hour))
	assert.True(t, o.hasReadNothingFor(0))
}
