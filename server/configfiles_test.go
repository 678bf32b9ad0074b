package server

import (
	"path/filepath"
	"testing"

	"zebu/proto"
)

// TestMemberWithReadOnlyConfiguration runs a member that cannot write to the directory of its
// zoo.cfg.
func TestMemberWithReadOnlyConfiguration(t *testing.T) {
	cfg := memberConfig(t)
	cfg.Quorum.Reconfig = true
	cfg.File = filepath.Join(t.TempDir(), "gone", "zoo.cfg")
	log, logs := observed(t)
	s, _ := startWith(t, Options{Config: cfg, Log: log})
	newClient(t, s).must(1, proto.OpCreate, createReq("/a", 0))
	if n := logs.FilterMessageSnippet("next to zoo.cfg").Len(); n != 1 {
		t.Errorf("%d warnings, want 1: %v", n, logs.All())
	}
}
