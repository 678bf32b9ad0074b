package backend

import (
	"bufio"
	"fmt"
	"os"
	"runtime"
	"runtime/debug"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/mvcc"
	"zebu/test/harness/wait"
)

// idle opens a directory and prints the resident memory of the process in KiB. It leaves out the
// program's file, whose resident part depends on the page cache.
func idle(dir string) {
	b, err := Open(dir, nil)
	if err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
	s, err := mvcc.Open(b, mvcc.Options{})
	if err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
	debug.FreeOSMemory()
	program, _ := os.Readlink("/proc/self/exe")
	smaps, err := os.ReadFile("/proc/self/smaps")
	sum, isProgram := 0, false
	for line := range strings.Lines(string(smaps)) {
		var kib int
		if _, err := fmt.Sscanf(line, "Rss: %d", &kib); err == nil && !isProgram {
			sum += kib
		} else if !strings.HasSuffix(strings.Fields(line)[0], ":") { // a mapping begins
			isProgram = strings.Contains(line, program)
		}
	}
	fmt.Println(sum)
	runtime.KeepAlive(s)
	if err != nil {
		os.Exit(1)
	}
	os.Exit(0)
}

// TestIdleMemory limits the memory of a process with an open directory that is not in use to 40 MB.
func TestIdleMemory(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("reads /proc")
	}
	cmd, lines := child(t, "idle", t.TempDir())
	var kib int
	if lines.Scan() {
		if _, err := fmt.Sscan(lines.Text(), &kib); err != nil {
			t.Fatalf("got %q, want a number: %v", lines.Text(), err)
		}
	}
	require.NoError(t, cmd.Wait())
	t.Logf("%d KiB", kib)
	if kib == 0 || kib > 40_000_000/1024 {
		t.Errorf("an idle process takes %d KiB, want some, and at most 40 MB", kib)
	}
}

// residentTables returns the resident memory of a directory's tables, in KiB.
func residentTables(t *testing.T, b *Backend) (sum int) {
	t.Helper()
	f, err := os.Open("/proc/self/smaps")
	require.NoError(t, err)
	defer f.Close()
	isTable := false
	for lines := bufio.NewScanner(f); lines.Scan(); {
		line := lines.Text()
		if strings.Contains(line, " r") && strings.Contains(line, "-") {
			isTable = strings.Contains(line, b.abs) && strings.HasSuffix(line, ".sst")
		}
		if kib, ok := strings.CutPrefix(line, "Rss:"); ok && isTable {
			n := 0
			_, err := fmt.Sscan(kib, &n)
			require.NoError(t, err, line)
			sum += n
		}
	}
	return sum
}

func TestReleaseMemory(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("reads /proc")
	}
	b, s := mustOpen(t, t.TempDir(), 1<<20)
	useNoSegments(b)
	dir := b.dir
	require.NoError(t, advance(s, 1500, b.Commit))
	require.NoError(t, b.Close())
	b, s = mustOpen(t, dir, 1<<20)
	defer b.Close()
	before := residentTables(t, b)
	if before < 1000 {
		t.Fatalf("only %d KiB of tables are resident", before)
	}
	// Badger may still merge tables after the start, and that reads them.
	wait.NoError(t, "the release of the tables", func() error {
		require.NoError(t, b.Release())
		if after := residentTables(t, b); after > before/10 {
			return fmt.Errorf("%d KiB of tables before, %d after", before, after)
		}
		return nil
	})
	compare(t, s)
}
