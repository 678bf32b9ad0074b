package server

import (
	"os"
	"path/filepath"
	"testing"
)

// TestOracleFile checks how the file of an oracle is read.
func TestOracleFile(t *testing.T) {
	dir := t.TempDir()
	for text, want := range map[string]bool{"1": true, "1\n": true, "10": true, "0": false, "": false, " 1": false} {
		path := filepath.Join(dir, "oracle")
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		if got := oracleGrants(path); got != want {
			t.Errorf("%q: %t", text, got)
		}
	}
	if oracleGrants(dir) || oracleGrants(dir+"/none") {
		t.Error("an unreadable oracle file grants the quorum")
	}
}
