package vfs

import (
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"unsafe"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// failCalls makes some system calls fail for the calling goroutine. Its thread ends with it.
func failCalls(t *testing.T, errno unix.Errno, calls ...uint32) {
	runtime.LockOSThread()
	filter := []unix.SockFilter{{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}} // the call's number
	for _, call := range calls {
		filter = append(filter,
			unix.SockFilter{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: call, Jf: 1},
			unix.SockFilter{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ERRNO | uint32(errno)})
	}
	filter = append(filter, unix.SockFilter{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ALLOW})
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	_ = unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) // the next call fails too
	_, _, failure := unix.Syscall(unix.SYS_PRCTL, unix.PR_SET_SECCOMP, unix.SECCOMP_MODE_FILTER,
		uintptr(unsafe.Pointer(&program)))
	if failure != 0 {
		require.Empty(t, os.Getenv("CI"), "no seccomp filters: %v", failure)
		t.Skipf("no seccomp filters: %v", failure)
	}
}

func TestFileSystemWithFixedModes(t *testing.T) {
	for errno, want := range map[unix.Errno]error{
		unix.EPERM:      nil,
		unix.EACCES:     nil,
		unix.EOPNOTSUPP: nil,
		unix.ENOSYS:     nil,
		unix.EIO:        unix.EIO,
	} {
		t.Run(errno.Error(), func(t *testing.T) {
			dir := t.TempDir()
			failCalls(t, errno, unix.SYS_FCHMOD, unix.SYS_FCHMODAT)
			assert.ErrorIs(t, Chmod(dir, 0o755), want)
			path := filepath.Join(dir, "secret")
			r := Replacement{Path: path, Perm: 0o600, Write: Content([]byte("text"))}
			require.ErrorIs(t, Replace(Guarded, r), want)
			if info, err := os.Stat(path); want == nil && assert.NoError(t, err) {
				assert.Equal(t, fs.FileMode(0o600), info.Mode().Perm())
			}
		})
	}
}

// A parent can be read-only or unlisted, as that of a container's volume is.
func TestParentThatCannotBeSynced(t *testing.T) {
	for errno, want := range map[unix.Errno]error{unix.EACCES: nil, unix.EROFS: nil, unix.EIO: unix.EIO} {
		t.Run(errno.Error(), func(t *testing.T) {
			dir := filepath.Join(t.TempDir(), "data")
			failCalls(t, errno, unix.SYS_FSYNC)
			assert.ErrorIs(t, MkdirAllDurably(OS, dir, 0o700), want)
		})
	}
}

func TestFileSystemWithoutLocks(t *testing.T) {
	name := filepath.Join(t.TempDir(), "lock")
	failCalls(t, unix.ENOLCK, unix.SYS_FLOCK)
	lock, err := OS.Lock(name)
	require.NoError(t, err)
	assert.IsType(t, new(NoLock), lock)
	assert.NoError(t, CheckUnlocked(name))
	assert.NoError(t, lock.Close())
}

func TestHeldLockOnSMB(t *testing.T) {
	name := filepath.Join(t.TempDir(), "lock")
	require.NoError(t, os.WriteFile(name, nil, 0o600))
	failCalls(t, unix.EACCES, unix.SYS_FLOCK)
	assert.ErrorIs(t, CheckUnlocked(name), ErrLocked)
}
