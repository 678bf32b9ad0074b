package vfs

import (
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
)

func TestReplaceSurvivesCrashes(t *testing.T) {
	old, next := strings.Repeat("o", 3*sector), strings.Repeat("n", 4*sector)
	for seed := range uint64(200) {
		disk := NewCrashing(rand.New(rand.NewPCG(seed, 0)).IntN)
		if err := ReplaceFile(disk, "/f", []byte(old)); err != nil {
			t.Fatal(err)
		}
		disk.CrashAfter(int(seed % 8))
		failure := ReplaceFile(disk, "/f", []byte(next))
		disk.Crash()
		f, err := disk.Open("/f")
		if err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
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
	if err := ReplaceFile(OS, path, []byte("old")); err != nil {
		t.Fatal(err)
	}
	err := Replace(OS, Replacement{Path: path, Write: func(File) error { return io.ErrShortWrite }})
	got, _ := os.ReadFile(path)
	names, _ := OS.ReadDir(dir)
	if !errors.Is(err, io.ErrShortWrite) || string(got) != "old" || len(names) != 1 {
		t.Fatalf("error %v, content %q, files %v", err, got, names)
	}
}

func TestReplaceSetsPermissions(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("Windows has other permissions")
	}
	path := filepath.Join(t.TempDir(), "f")
	for _, perm := range []os.FileMode{0o600, 0o666} {
		if err := Replace(OS, Replacement{Path: path, Perm: perm, Write: Content(nil)}); err != nil {
			t.Fatal(err)
		}
		if info, err := os.Stat(path); err != nil || info.Mode().Perm() != perm {
			t.Fatalf("want %v, got %v, %v", perm, info, err)
		}
	}
}
