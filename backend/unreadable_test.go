package backend

import (
	"errors"
	"syscall"
	"testing"

	"zebu/internal/sys/vfs"
	"zebu/mvcc"
)

// TestUnreadableSegment checks that a bad sector counts as damage, which a member repairs with the
// leader's keys, and that a lack of memory does not.
func TestUnreadableSegment(t *testing.T) {
	b, s := mustOpen(t, memoryDir(t), smallMemTable)
	putObjects(t, b, s, 0, 1, 1)
	mustClose(t, b)
	for cause, isDamage := range map[error]bool{syscall.EIO: true, syscall.ENOMEM: false} {
		disk := vfs.NewFaulty(vfs.OS, func(op vfs.Op, path string) *vfs.Fault {
			if op == vfs.OpRead && isSegment(path) {
				return &vfs.Fault{Err: cause}
			}
			return nil
		})
		_, err := openWithValuesOn(disk, b.dir, nil, smallMemTable)
		if !errors.Is(err, cause) || errors.Is(err, mvcc.ErrDamaged) != isDamage {
			t.Errorf("after %v: %v", cause, err)
		}
	}
}
