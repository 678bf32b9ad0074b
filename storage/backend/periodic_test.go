package backend

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"zebu/internal/sys/vfs"
	"zebu/mvcc"
	"zebu/test/harness/wait"
)

// Each round needs the end of a shared view, and then the goroutine that removes files.
func TestIdleBackendRemovesObsoleteFiles(t *testing.T) {
	t.Parallel()
	b, s := mustOpen(t, memoryDir(t), smallMemTable)
	shared := &Shared{Backend: b}
	defer shared.Close()
	putLarge(t, b, s, "k", 0)
	for round := 1; round <= 2; round++ {
		shared.View().Close()
		putLarge(t, b, s, "k", round)
		compactAll(t, b, s)
		mustSync(t, b)
		wait.Until(t, "the file of the old value to go", func() bool {
			return len(listValueFiles(t, b.dir)) == 1
		})
	}
}

func TestMemoryIsReleasedAfterEachUse(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("reads /proc")
	}
	t.Parallel()
	b, s := mustOpen(t, memoryDir(t), smallMemTable)
	useNoSegments(b)
	putObjects(t, b, s, 0, 499, 1)
	mustClose(t, b) // writes a table
	b, s = mustOpen(t, b.dir, smallMemTable)
	defer mustClose(t, b)
	for range 2 {
		requireStore(t, s, 500)
		b.touch(releaseEvery)
		wait.NoError(t, "the release of the table", func() error {
			if kib := residentTables(t, b); kib > 100 {
				return fmt.Errorf("%d KiB are resident, want at most 100", kib)
			}
			return nil
		})
	}
}

func TestDamageIsFoundByALaterPass(t *testing.T) {
	t.Parallel()
	var passes atomic.Int64
	disk := vfs.NewFaulty(vfs.OS, func(op vfs.Op, name string) *vfs.Fault {
		if op == vfs.OpOpen && isValueFile(name) {
			passes.Add(1)
		}
		return nil
	})
	b := newBackend(disk, memoryDir(t), nil, smallMemTable)
	b.verifyInterval = time.Millisecond
	require.NoError(t, b.open(smallMemTable))
	defer mustClose(t, b)
	_, s := mustStore(t, b)
	putLarge(t, b, s, "k", 1)
	wait.Until(t, "three passes", func() bool { return passes.Load() >= 3 })
	require.NoError(t, os.Truncate(listValueFiles(t, b.dir)[0], 1))
	wait.Until(t, "the report of damage", func() bool {
		return errors.Is(b.failed(), mvcc.ErrDamaged)
	})
}
