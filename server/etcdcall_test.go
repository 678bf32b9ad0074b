package server

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/assert"
)

// The deletion is committed before its previous values are read. If that read fails, the caller
// must not get an incomplete response, and must learn that the keys are gone.
func TestPreviousValuesCannotBeRead(t *testing.T) {
	unreadable := errors.New("input/output error")
	var c etcdCall
	c.ReadLater(func() error { return unreadable })
	err := c.result()
	assert.ErrorIs(t, err, unreadable)
	assert.ErrorContains(t, err, "the keys are deleted")
	assert.NoError(t, c.result(), "the next use of the call")
}
