package server

import (
	"path/filepath"
	"testing"

	"zebu/proto"
	"zebu/test/harness/zktest"
)

// TestMemberWithReadOnlyConfiguration runs a member that cannot write to the directory of its
// zoo.cfg.
func TestMemberWithReadOnlyConfiguration(t *testing.T) {
	cfg := memberConfig(t)
	cfg.Quorum.Reconfig = true
	cfg.File = filepath.Join(t.TempDir(), "gone", "zoo.cfg")
	log, logs := zktest.Observed(t)
	s, _ := startWith(t, Options{Config: cfg, Log: log})
	newClient(t, s).Must(1, proto.OpCreate, zktest.Create("/a", 0))
	if n := logs.FilterMessageSnippet("next to zoo.cfg").Len(); n != 1 {
		t.Errorf("%d warnings, want 1: %v", n, logs.All())
	}
}
