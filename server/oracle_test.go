package server

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// TestOracleFile checks how the file of an oracle is read.
func TestOracleFile(t *testing.T) {
	dir := t.TempDir()
	for text, want := range map[string]bool{"1": true, "1\n": true, "10": true, "0": false, "": false, " 1": false} {
		path := filepath.Join(dir, "oracle")
		require.NoError(t, os.WriteFile(path, []byte(text), 0o644))
		assert.Equal(t, want, oracleGrants(path), "%q", text)
	}
	if oracleGrants(dir) || oracleGrants(dir+"/none") {
		t.Error("an unreadable oracle file grants the quorum")
	}
}
