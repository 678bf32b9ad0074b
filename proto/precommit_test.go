package proto

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

// Released versions use these numbers (docs/protocol/zab.md#early-commit).
func TestPrecommitOnTheWire(t *testing.T) {
	assert.EqualValues(t, 1<<27, ExtEarlyCommit)
	assert.EqualValues(t, 0x7a6b, PacketPrecommit)
	assert.True(t, PacketPrecommit.Known())
	assert.Equal(t, "PRECOMMIT", PacketPrecommit.String())
}
