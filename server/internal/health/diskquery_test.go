package health

import (
	"testing"

	"zebu/internal/dev/wait"
	"zebu/server/internal/zktest"
)

func TestDiskQueryReturnsPreviousValue(t *testing.T) {
	t.Parallel()
	var q DiskQuery[int]
	wait.Until(t, "the first value", func() bool { return q.Get(func() int { return 1 }) == 1 })
	var disk zktest.Gate
	disk.Close(t)
	for range 100 {
		if got := q.Get(func() int { disk.Pass(); return 2 }); got != 1 {
			t.Fatal(got)
		}
	}
	if n := disk.Waiting.Load(); n > 1 {
		t.Errorf("%d goroutines wait for the disk", n)
	}
}
