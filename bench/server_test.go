package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/peers"
)

// startAdmin runs f as an admin server and returns its address.
func startAdmin(t *testing.T, f http.HandlerFunc) string {
	t.Helper()
	s := httptest.NewServer(f)
	t.Cleanup(s.Close)
	return strings.TrimPrefix(s.URL, "http://")
}

func TestWithProfile(t *testing.T) {
	admin := startAdmin(t, func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, r.URL) })
	file := filepath.Join(t.TempDir(), "p")
	res, err := withProfile(t.Context(), admin, 2500*time.Millisecond, file, func() (*Result, error) { return &Result{Ops: 7}, nil })
	require.NoError(t, err)
	require.EqualValues(t, 7, res.Ops)
	text, err := os.ReadFile(file)
	require.NoError(t, err)
	assert.Equal(t, "/debug/pprof/profile?seconds=2", string(text))
	admin = startAdmin(t, func(w http.ResponseWriter, _ *http.Request) { http.NotFound(w, nil) })
	load := func() (*Result, error) { return new(Result), nil }
	_, err = withProfile(t.Context(), admin, time.Second, file, load)
	assert.ErrorContains(t, err, "404", "without a profile")
}

func TestRequireCount(t *testing.T) {
	addr := startEcho(t)
	s := &server{Server: &peers.Server{Addr: addr}}
	for label, ok := range map[string]bool{"Mode: ": false, "Node count: ": true, "Total watches:": false} {
		err := s.requireCount("srvr", label, 0)
		assert.Equal(t, ok, err == nil, "%q: %v", label, err)
	}
	assert.Error(t, s.requireCount("srvr", "Node count: ", 1),
		"a node was found on a server that keeps none")
	assert.Equal(t, "none", reportedVersion(addr))
}
