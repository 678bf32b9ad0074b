package vfs

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func content(t *testing.T, f FS, name string) string {
	t.Helper()
	file, err := f.Open(name)
	if errors.Is(err, fs.ErrNotExist) {
		return "none"
	}
	require.NoError(t, err)
	b, err := io.ReadAll(file)
	require.NoError(t, err)
	return string(b)
}

// TestCrashingLosesOnlyWhatIsNotSynced checks that synced data remains after a crash. For unsynced
// data, every possible result must occur.
func TestCrashingLosesOnlyWhatIsNotSynced(t *testing.T) {
	seen := map[string]bool{}
	for seed := range uint64(400) {
		rng := rand.New(rand.NewPCG(seed, 0))
		c := NewCrashing(rng.IntN)
		require.NoError(t, c.MkdirAll("/d"))
		f, err := c.Create("/d/a")
		require.NoError(t, err)
		f.Write(bytes.Repeat([]byte("s"), 600))
		f.Sync()
		c.SyncDir("/d")
		f.WriteAt(bytes.Repeat([]byte("n"), 600), 300)
		f.Truncate(800)
		_, err = c.Create("/d/b")
		require.NoError(t, err)
		require.NoError(t, c.Rename("/d/b", "/d/c"))
		c.Crash()
		a := content(t, c, "/d/a")
		require.GreaterOrEqual(t, len(a), 600, "seed %d: synced data is lost", seed)
		require.Equal(t, string(bytes.Repeat([]byte("s"), 300)), a[:300],
			"seed %d: synced data is lost", seed)
		b, cc := content(t, c, "/d/b"), content(t, c, "/d/c")
		if b != "none" && cc != "none" {
			t.Fatalf("seed %d: a rename left both names", seed)
		}
		names := "b " + b + " c " + cc
		switch {
		case len(a) == 600 && a[599] == 's':
			seen["nothing written"] = true
		case len(a) == 800 && a[300] == 'n' && a[799] == 'n':
			seen["all written"] = true
		case len(a) == 800 && a[300] == 's' && a[799] == 'n':
			seen["later sector only"] = true
		case a[300] == 'n' && a[len(a)-1] != 'n', len(a) < 800:
			seen["torn"] = true
		}
		seen[names] = true
		_, err = f.Write([]byte("x"))
		require.ErrorIs(t, err, ErrCrashed, "a file outlived the crash")
	}
	for _, want := range []string{"nothing written", "all written", "later sector only", "torn", "b none c none", "b  c none", "b none c "} {
		if !seen[want] {
			t.Errorf("never happened: %s", want)
		}
	}
}

func TestCrashAfter(t *testing.T) {
	c := NewCrashing(func(int) int { return 0 })
	require.NoError(t, c.MkdirAll("/d"))
	f, err := c.Create("/d/a")
	require.NoError(t, err)
	c.CrashAfter(1)
	_, err = f.Write([]byte("1"))
	require.NoError(t, err)
	_, err = f.Write([]byte("2"))
	require.ErrorIs(t, err, ErrCrashed)
	_, err = c.Open("/d/a")
	require.ErrorIs(t, err, ErrCrashed)
	c.Kill()
	assert.Equal(t, "1", content(t, c, "/d/a"), "after a kill")
}
