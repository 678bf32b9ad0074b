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
	if got, pauses := pass(3); !slices.Equal(got, all) || pauses != 0 {
		t.Errorf("%v, %d pauses", got, pauses)
	}
	h.Connected()
	if got, pauses := pass(3); !slices.Equal(got, all) || pauses != 0 {
		t.Errorf("after a connection: %v, %d pauses", got, pauses)
	}
	names["a"], names["b"] = []string{"10.0.0.9"}, nil
	if got, pauses := pass(1); !slices.Equal(got, []string{"10.0.0.9:1"}) || pauses != 1 {
		t.Errorf("after the servers have moved: %v, %d pauses", got, pauses)
	}
	names["a"] = nil
	if got, pauses := pass(1); !slices.Equal(got, []string{"10.0.0.9:1"}) || pauses != 1 {
		t.Errorf("without a name service: %v, %d pauses", got, pauses)
	}
	assert.Error(t, h.Init([]string{"a:1"}), "no address, and no error")
	assert.Error(t, h.Init([]string{"a"}), "no port, and no error")
}
