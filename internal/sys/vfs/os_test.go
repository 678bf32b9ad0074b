package vfs

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

// TestModes checks that other users of the machine can neither read new files nor enter new
// directories.
func TestModes(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "data", "version-2")
	if err := OS.MkdirAll(dir); err != nil {
		t.Fatal(err)
	}
	old := filepath.Join(dir, "old")
	if err := os.WriteFile(old, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(old, 0o644); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"old", "new"} {
		f, err := OS.Create(filepath.Join(dir, name))
		if err != nil {
			t.Fatal(err)
		}
		if err := f.Close(); err != nil {
			t.Fatal(err)
		}
	}
	lock, err := OS.Lock(filepath.Join(dir, "lock"))
	if err != nil {
		t.Fatal(err)
	}
	defer lock.Close()
	for name, others := range map[string]os.FileMode{"..": 0, ".": 0, "new": 0, "lock": 0, "old": 0o004} {
		st, err := os.Stat(filepath.Join(dir, name))
		if err != nil {
			t.Fatal(err)
		}
		if got := st.Mode() & 0o007; got != others {
			t.Errorf("%s has the mode %v", name, st.Mode())
		}
	}
}

func TestIsUnsupported(t *testing.T) {
	for err, want := range map[syscall.Errno]bool{
		syscall.EINVAL:     true,
		syscall.ENOSYS:     true,
		syscall.ENOLCK:     true,
		syscall.EOPNOTSUPP: true,
		syscall.EIO:        false,
		syscall.ENOSPC:     false,
		syscall.EACCES:     false,
	} {
		if got := isUnsupported(&os.PathError{Op: "sync", Err: err}); got != want {
			t.Errorf("%v: %t", err, got)
		}
	}
	if isUnsupported(nil) || isUnsupported(ErrLocked) {
		t.Error("nil or ErrLocked counts as unsupported")
	}
}
