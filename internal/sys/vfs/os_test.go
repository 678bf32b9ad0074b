package vfs

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"syscall"
	"testing"
)

// TestModes checks that other users of the machine can neither read new files nor enter new
// directories.
func TestModes(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("files inherit the ACL of their directory")
	}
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
	for name, others := range map[string]os.FileMode{"..": 0, ".": 0, "new": 0, "lock": 0, "old": 0} {
		st, err := os.Stat(filepath.Join(dir, name))
		if err != nil {
			t.Fatal(err)
		}
		if got := st.Mode() & 0o007; got != others {
			t.Errorf("%s has the mode %v", name, st.Mode())
		}
	}
}

// TestOpenFileCanGo renames and removes a file that is being read. Windows allows that only if the
// reader has agreed.
func TestOpenFileCanGo(t *testing.T) {
	path := filepath.Join(t.TempDir(), "log")
	if err := ReplaceFile(OS, path, []byte("data")); err != nil {
		t.Fatal(err)
	}
	f, err := OS.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if err := errors.Join(OS.Rename(path, path+".old"), OS.Remove(path+".old")); err != nil {
		t.Fatal(err)
	}
	if got, err := io.ReadAll(f); string(got) != "data" {
		t.Errorf("read %q (%v), want the data", got, err)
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
