package backend

import (
	"bytes"
	"runtime/pprof"
	"testing"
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
	if b.await(mergeGoroutinesRun) != nil {
		t.Fatal("the test cannot see the goroutines")
	}
	if b.await(func() bool { return !mergeGoroutinesRun() }) != nil {
		t.Fatal("the goroutines do not stop")
	}
	if err := advance(s, 2000, b.Commit); err != nil {
		t.Fatal(err)
	}
	if b.await(b.hasMerged) != nil {
		t.Fatal("no tables are merged")
	}
	compare(t, s)
}
