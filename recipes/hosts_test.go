package recipes

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestHosts(t *testing.T) {
	names := map[string][]string{"a": {"10.0.0.1"}, "b": {"10.0.0.2", "10.0.0.3"}}
	h := &hosts{lookup: func(_ context.Context, host string) ([]string, error) {
		if names[host] == nil {
			return nil, errors.New("no such host")
		}
		return names[host], nil
	}}
	err := h.Init([]string{"a:1", "b:2", "c:3"})
	require.NoError(t, err)
	require.Equal(t, 3, h.Len())
	pass := func(n int) (got []string, pauses int) {
		for range n {
			s, retryStart := h.Next()
			if retryStart {
				pauses++
			}
			got = append(got, s)
		}
		slices.Sort(got)
		return got, pauses
	}
	all := []string{"10.0.0.1:1", "10.0.0.2:2", "10.0.0.3:2"}
	got, pauses := pass(3)
	assert.Equal(t, all, got)
	assert.Zero(t, pauses)
	h.Connected()
	got, pauses = pass(3)
	assert.Equal(t, all, got, "after a connection")
	assert.Zero(t, pauses, "after a connection")
	names["a"], names["b"] = []string{"10.0.0.9"}, nil
	got, pauses = pass(1)
	assert.Equal(t, []string{"10.0.0.9:1"}, got, "after the servers have moved")
	assert.Equal(t, 1, pauses, "after the servers have moved")
	names["a"] = nil
	got, pauses = pass(1)
	assert.Equal(t, []string{"10.0.0.9:1"}, got, "without a name service")
	assert.Equal(t, 1, pauses, "without a name service")
	assert.Error(t, h.Init([]string{"a:1"}), "no address, and no error")
	assert.Error(t, h.Init([]string{"a"}), "no port, and no error")
}

func TestChroot(t *testing.T) {
	for _, last := range []string{"b:2181/app/x", "b/app/x", "[::1]:2181/app/x"} {
		_, err := Connect([]string{"a:2181", last}, Options{})
		assert.ErrorContains(t, err, `begin the path of each recipe with "/app/x"`)
	}
	addresses, err := checkAddresses([]string{"a:1", "b:2/"})
	require.NoError(t, err)
	assert.Equal(t, []string{"a:1", "b:2"}, addresses)
}
