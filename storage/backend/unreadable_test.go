package backend

import (
	"errors"
	"strings"
	"syscall"
	"testing"

	"zebu/internal/sys/vfs"
	"zebu/mvcc"
)

// TestUnreadableValue checks that a bad sector counts as damage, which a member repairs with the
// leader's keys, and that a lack of memory does not.
func TestUnreadableValue(t *testing.T) {
	b, s := mustOpen(t, memoryDir(t), smallMemTable)
	putObjects(t, b, s, 0, 1, 1)
	putLarge(t, b, s, "large", 1)
	mustClose(t, b)
	for _, suffix := range []string{segmentSuffix, valueSuffix} {
		for cause, isDamage := range map[error]bool{syscall.EIO: true, syscall.ENOMEM: false} {
			disk := vfs.NewFaulty(vfs.OS, func(op vfs.Op, path string) *vfs.Fault {
				if op == vfs.OpRead && strings.HasSuffix(path, suffix) {
					return &vfs.Fault{Err: cause}
				}
				return nil
			})
			_, err := openWithValuesOn(disk, b.dir, nil, smallMemTable)
			if !errors.Is(err, cause) || errors.Is(err, mvcc.ErrDamaged) != isDamage {
				t.Errorf("after %v in a file %s: %v, want that cause, and damage: %t",
					cause, suffix, err, isDamage)
			}
		}
	}
}
