package storage

import (
	"errors"
	"path/filepath"
	"syscall"
	"testing"

	"zebu/internal/sys/vfs"
)

func TestErrorAtOpeningAMarkIsNoDamage(t *testing.T) {
	for _, dir := range []string{"/data", "/log"} {
		failing := ""
		failOnce := func(op vfs.Op, name string) *vfs.Fault {
			if op != vfs.OpOpen || name != failing {
				return nil
			}
			failing = ""
			return &vfs.Fault{Err: syscall.EMFILE}
		}
		opt := options("/data")
		opt.LogDir = "/log"
		opt.FS = vfs.NewFaulty(vfs.NewCrashing(func(int) int { return 0 }), failOnce)
		s, _, _, _ := restore(t, opt)
		failing = filepath.Join(dir, versionDir, markName)
		if damaged, err := s.MarkIsDamaged(true); damaged || !errors.Is(err, syscall.EMFILE) {
			t.Errorf("%s: got %t and %v, want false and %v", dir, damaged, err, syscall.EMFILE)
		}
	}
}
