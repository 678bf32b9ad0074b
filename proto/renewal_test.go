package proto

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestRenewal(t *testing.T) {
	want := Renewal{Server: 3, ID: 1 << 40, Sessions: []Touch{{Session: 7, Timeout: 4000}}}
	data := want.Append(nil)
	got, err := DecodeRenewal(data)
	require.NoError(t, err)
	assert.Equal(t, want, got)
	for _, n := range []int{0, 15, len(data) - 1} {
		_, err := DecodeRenewal(data[:n])
		assert.Error(t, err, "%d bytes are accepted", n)
	}
}
