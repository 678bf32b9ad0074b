package vfs

import (
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestReplaceSurvivesCrashes(t *testing.T) {
	old, next := strings.Repeat("o", 3*sector), strings.Repeat("n", 4*sector)
	for seed := range uint64(200) {
		disk := NewCrashing(rand.New(rand.NewPCG(seed, 0)).IntN)
		require.NoError(t, ReplaceFile(disk, "/f", []byte(old)))
		disk.CrashAfter(int(seed % 8))
		failure := ReplaceFile(disk, "/f", []byte(next))
		disk.Crash()
		f, err := disk.Open("/f")
		require.NoError(t, err, "seed %d", seed)
		got, _ := io.ReadAll(f)
		mayBeOld := failure != nil && string(got) == old
		if string(got) != next && !mayBeOld {
			t.Fatalf("seed %d: ReplaceFile returned %v, and the file has %q", seed, failure, got)
		}
	}
}

func TestFailedReplaceChangesNothing(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "f")
	require.NoError(t, ReplaceFile(OS, path, []byte("old")))
	err := Replace(OS, Replacement{Path: path, Write: func(File) error { return io.ErrShortWrite }})
	got, _ := os.ReadFile(path)
	names, _ := OS.ReadDir(dir)
	require.ErrorIs(t, err, io.ErrShortWrite)
	require.Equal(t, "old", string(got))
	require.Len(t, names, 1)
}

func TestReplaceSetsPermissions(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("Windows has other permissions")
	}
	path := filepath.Join(t.TempDir(), "f")
	for _, perm := range []os.FileMode{0o600, 0o666} {
		require.NoError(t, Replace(OS, Replacement{Path: path, Perm: perm, Write: Content(nil)}))
		if info, err := os.Stat(path); err != nil || info.Mode().Perm() != perm {
			t.Fatalf("want %v, got %v, %v", perm, info, err)
		}
	}
}
