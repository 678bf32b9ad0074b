//go:build amd64 || arm64

package powercut

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"
)

// This file intercepts the system calls of one thread; see seccomp_unotify(2).

// call is a system call that changes a file.
type call struct{ name, path string }

func (c call) isSync() bool { return strings.Contains(c.name, "sync") }

// intercepted describes the calls that change files. dir and path are the positions of the
// arguments that name the file: a descriptor, and a path relative to it. path is 0 if there is none.
var intercepted = map[uint32]struct {
	name      string
	dir, path int
}{
	unix.SYS_FSYNC:     {"fsync", 0, 0},
	unix.SYS_FDATASYNC: {"fsync", 0, 0},
	unix.SYS_SYNCFS:    {"syncfs", 0, 0},
	unix.SYS_WRITE:     {"write", 0, 0},
	unix.SYS_PWRITE64:  {"write", 0, 0},
	unix.SYS_FTRUNCATE: {"truncate", 0, 0},
	unix.SYS_FALLOCATE: {"allocate", 0, 0},
	unix.SYS_OPENAT:    {"create", 0, 1},
	unix.SYS_MKDIRAT:   {"mkdir", 0, 1},
	unix.SYS_UNLINKAT:  {"remove", 0, 1},
	unix.SYS_SYMLINKAT: {"link", 1, 2},
	unix.SYS_LINKAT:    {"link", 2, 3},
	unix.SYS_RENAMEAT:  {"rename to", 2, 3},
	unix.SYS_RENAMEAT2: {"rename to", 2, 3},
}

// notification is the kernel's struct seccomp_notif.
type notification struct {
	id             uint64
	thread, _      uint32
	number, _      uint32
	programCounter uint64
	args           [6]uint64
}

// response is the kernel's struct seccomp_notif_resp.
type response struct {
	id, value uint64
	errno     int32
	flags     uint32
}

const (
	load        = unix.BPF_LD | unix.BPF_W | unix.BPF_ABS
	jumpIfEqual = unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K
	jumpIfAbove = unix.BPF_JMP | unix.BPF_JGT | unix.BPF_K
	jumpIfSet   = unix.BPF_JMP | unix.BPF_JSET | unix.BPF_K
	// Offsets in the kernel's struct seccomp_data.
	number, firstArg, thirdArg = 0, 16, 32
)

func result(action uint32) unix.SockFilter {
	return unix.SockFilter{Code: unix.BPF_RET, K: action}
}

// install filters the calls of this goroutine's thread, which then ends with the goroutine.
func install(flags uintptr, filter []unix.SockFilter) (listener int, err error) {
	runtime.LockOSThread()
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return 0, err
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	fd, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, flags,
		uintptr(unsafe.Pointer(&program)))
	if errno != 0 {
		return 0, os.NewSyscallError("seccomp", errno)
	}
	return int(fd), nil
}

// isUnsupported reports whether the kernel is too old, or a sandbox already has the only listener.
func isUnsupported(err error) bool {
	return errors.Is(err, unix.EINVAL) || errors.Is(err, unix.EBUSY)
}

// skipSyncs makes the fsyncs of this goroutine succeed immediately.
func skipSyncs() error {
	_, err := install(0, []unix.SockFilter{
		{Code: load, K: number},
		{Code: jumpIfEqual, K: unix.SYS_FSYNC, Jt: 3},
		{Code: jumpIfEqual, K: unix.SYS_FDATASYNC, Jt: 2},
		{Code: jumpIfEqual, K: unix.SYS_MSYNC, Jt: 1},
		result(unix.SECCOMP_RET_ALLOW),
		result(unix.SECCOMP_RET_ERRNO),
	})
	return err
}

func listen() (listener int, err error) {
	allow, notify := result(unix.SECCOMP_RET_ALLOW), result(unix.SECCOMP_RET_USER_NOTIF)
	filter := []unix.SockFilter{
		{Code: load, K: number},
		{Code: jumpIfEqual, K: unix.SYS_OPENAT, Jf: 4},
		{Code: load, K: thirdArg},
		{Code: jumpIfSet, K: unix.O_CREAT | unix.O_TRUNC, Jt: 1},
		allow,
		notify,
		// Go's runtime writes to the standard error, and wakes its poller with 8 bytes. No
		// goroutine may be able to respond meanwhile.
		{Code: jumpIfEqual, K: unix.SYS_WRITE, Jf: 6},
		{Code: load, K: firstArg},
		{Code: jumpIfAbove, K: 2, Jf: 2},
		{Code: load, K: thirdArg},
		{Code: jumpIfEqual, K: 8, Jf: 1},
		allow,
		notify,
	}
	for n := range intercepted {
		filter = append(filter, unix.SockFilter{Code: jumpIfEqual, K: n, Jf: 1}, notify)
	}
	const once = unix.SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV // a signal does not repeat a call
	return install(unix.SECCOMP_FILTER_FLAG_NEW_LISTENER|once, append(filter, allow))
}

// intercept runs command in a new goroutine. Before each of its calls below root, it asks succeeds
// whether that may take place. The others fail with EIO.
func intercept(root string, command func(), succeeds func(call) bool) error {
	var pipe [2]int
	if err := unix.Pipe2(pipe[:], unix.O_CLOEXEC); err != nil {
		return err
	}
	defer unix.Close(pipe[0])
	var listener int
	started, ended := make(chan error), make(chan struct{})
	go func() {
		defer unix.Close(pipe[1])
		defer close(ended)
		var err error
		listener, err = listen()
		started <- err
		if err == nil {
			command()
		}
	}()
	if err := <-started; err != nil {
		return err
	}
	defer func() { <-ended }()
	defer unix.Close(listener)
	for {
		fds := []unix.PollFd{{Fd: int32(listener), Events: unix.POLLIN}, {Fd: int32(pipe[0])}}
		_, err := unix.Poll(fds, -1)
		switch {
		case err != nil && !errors.Is(err, unix.EINTR):
			return err
		case fds[0].Revents&unix.POLLIN != 0:
			respond(listener, root, succeeds)
		case fds[1].Revents != 0:
			return nil
		}
	}
}

func respond(listener int, root string, succeeds func(call) bool) {
	var n notification
	if !control(listener, unix.SECCOMP_IOCTL_NOTIF_RECV, unsafe.Pointer(&n)) {
		return // a signal has interrupted the call, which is repeated
	}
	c, r := n.call(), response{id: n.id}
	switch {
	case strings.HasPrefix(c.path+"/", root+"/") && !succeeds(c):
		r.errno = -int32(unix.EIO)
	case !c.isSync(): // a real one would only take time
		r.flags = unix.SECCOMP_USER_NOTIF_FLAG_CONTINUE
	}
	control(listener, unix.SECCOMP_IOCTL_NOTIF_SEND, unsafe.Pointer(&r))
}

// control calls ioctl. It returns false if the call is no longer waiting.
func control(fd int, request uintptr, argument unsafe.Pointer) bool {
	for {
		_, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), request, uintptr(argument))
		if errno != unix.EINTR {
			return errno == 0
		}
	}
}

// call returns an empty path for a file that it cannot find.
func (n *notification) call() call {
	kind, process := intercepted[n.number], fmt.Sprint("/proc/", n.thread)
	var path string
	if kind.path > 0 {
		path = readString(process+"/mem", n.args[kind.path])
	}
	if filepath.IsAbs(path) {
		return call{kind.name, filepath.Clean(path)}
	}
	link := process + "/cwd"
	if fd := int32(n.args[kind.dir]); fd != unix.AT_FDCWD {
		link = fmt.Sprint(process, "/fd/", fd)
	}
	dir, _ := os.Readlink(link)
	return call{kind.name, filepath.Join(dir, path)}
}

func readString(memory string, address uint64) string {
	fd, err := unix.Open(memory, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return ""
	}
	defer unix.Close(fd)
	text := make([]byte, 1024)
	_, _ = unix.Pread(fd, text, int64(address)) // the memory may end after the string
	text, _, _ = bytes.Cut(text, []byte{0})
	return string(text)
}
