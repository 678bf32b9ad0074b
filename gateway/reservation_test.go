package gateway

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestReservationAboveLimit(t *testing.T) {
	u := newResponseLimit(1000, nil)
	r := &reservation{conn: u.open(nil)}
	require.NoError(t, r.take(t.Context(), 5000))
	part := r.split(3000)
	r.done()
	part.done()
	assert.Zero(t, u.used, "bytes are in use after the release")
}
