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

// failChmod makes chmod fail for the calling goroutine. Its thread ends with it.
func failChmod(t *testing.T, errno unix.Errno) {
	runtime.LockOSThread()
	const equals = unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}, // the number of the system call
		{Code: equals, K: unix.SYS_FCHMOD, Jt: 2},
		{Code: equals, K: unix.SYS_FCHMODAT, Jt: 1},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ALLOW},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ERRNO | uint32(errno)},
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	_ = unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) // the next call fails too
	_, _, failure := unix.Syscall(unix.SYS_PRCTL, unix.PR_SET_SECCOMP, unix.SECCOMP_MODE_FILTER,
		uintptr(unsafe.Pointer(&program)))
	if failure != 0 {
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
			failChmod(t, errno)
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
