package backend

import (
	"bytes"
	"runtime/pprof"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/test/harness/wait"
)

func mergeGoroutinesRun() bool {
	var stacks bytes.Buffer
	pprof.Lookup("goroutine").WriteTo(&stacks, 1)
	return bytes.Contains(stacks.Bytes(), []byte("runCompactor"))
}

// TestMergingStopsWhileIdle checks that Badger merges tables again after an idle time.
func TestMergingStopsWhileIdle(t *testing.T) {
	b, s := mustOpen(t, memoryDir(t), smallMemTable)
	defer mustClose(t, b)
	useNoSegments(b)
	wait.Until(t, "the merge goroutines to be visible", mergeGoroutinesRun)
	wait.Until(t, "the merge goroutines to stop", func() bool { return !mergeGoroutinesRun() })
	require.NoError(t, advance(s, 2000, b.Commit))
	wait.Until(t, "a merge of tables", b.hasMerged)
	compare(t, s)
}
