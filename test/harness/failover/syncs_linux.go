package failover

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Syncs is the range of the time that a sync takes. All times in it are equally likely.
type Syncs struct{ Least, Most time.Duration }

// Mean returns the mean time of a sync.
func (s Syncs) Mean() time.Duration { return (s.Least + s.Most) / 2 }

func (s Syncs) draw() time.Duration { return s.Least + rand.N(s.Most-s.Least+1) }

// disks delays the syncs of this process and of all that it starts, whatever their language.
//
// A seccomp filter makes each sync wait for an answer from here; see seccomp_unotify(2). strace
// would stop the servers at their other system calls too, which costs much processor time.
type disks struct {
	syncs atomic.Pointer[Syncs]
	own   sync.Map // Syncs by process id, for those that differ
}

// notification is the kernel's struct seccomp_notif.
type notification struct {
	id     uint64
	thread uint32
	_      [68]byte
}

// response is the kernel's struct seccomp_notif_resp.
type response struct {
	id    uint64
	_     [12]byte
	flags uint32
}

// interceptSyncs installs the filter, which stays for good. Syncs are fast at first.
// It needs Linux 5.19.
func interceptSyncs() *disks {
	const jumpIfEqual = unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}, // the number of the system call
		{Code: jumpIfEqual, K: unix.SYS_FSYNC, Jt: 3},
		{Code: jumpIfEqual, K: unix.SYS_FDATASYNC, Jt: 2},
		{Code: jumpIfEqual, K: unix.SYS_MSYNC, Jt: 1},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ALLOW},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_USER_NOTIF},
	}
	const allThreads = unix.SECCOMP_FILTER_FLAG_TSYNC | unix.SECCOMP_FILTER_FLAG_TSYNC_ESRCH
	const uninterruptible = unix.SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV // as a wait for a disk is
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	fd, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER,
		unix.SECCOMP_FILTER_FLAG_NEW_LISTENER|allThreads|uninterruptible,
		uintptr(unsafe.Pointer(&program)))
	if errno != 0 {
		check(fmt.Errorf("install a seccomp filter: %w", errno))
	}
	d := new(disks)
	d.set(Syncs{})
	go d.serve(fd)
	return d
}

// set changes the time of the syncs that begin from now on.
func (d *disks) set(s Syncs) { d.syncs.Store(&s) }

// setFor is like set for one process, and overrides it.
func (d *disks) setFor(pid int, s Syncs) { d.own.Store(pid, s) }

func (d *disks) syncsOf(thread uint32) Syncs {
	for pid, s := range d.own.Range {
		if _, err := os.Stat(fmt.Sprintf("/proc/%d/task/%d", pid, thread)); err == nil {
			return s.(Syncs)
		}
	}
	return *d.syncs.Load()
}

// serve waits in Go's poller. A blocking system call would keep the only processor from the timers.
func (d *disks) serve(listener uintptr) {
	check(unix.SetNonblock(int(listener), true))
	conn, err := os.NewFile(listener, "seccomp").SyscallConn()
	check(err)
	check(conn.Read(func(uintptr) (done bool) {
		for readable(listener) {
			var n notification
			if !control(listener, unix.SECCOMP_IOCTL_NOTIF_RECV, unsafe.Pointer(&n)) {
				continue
			}
			time.AfterFunc(d.syncsOf(n.thread).draw(), func() {
				r := response{id: n.id, flags: unix.SECCOMP_USER_NOTIF_FLAG_CONTINUE}
				control(listener, unix.SECCOMP_IOCTL_NOTIF_SEND, unsafe.Pointer(&r))
			})
		}
		return false
	}))
}

func readable(fd uintptr) bool {
	fds := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}
	for {
		if _, err := unix.Poll(fds, 0); !errors.Is(err, unix.EINTR) {
			check(err)
			return fds[0].Revents&unix.POLLIN != 0
		}
	}
}

// control calls ioctl. It returns false if a signal has taken the waiting thread away.
func control(fd, request uintptr, argument unsafe.Pointer) bool {
	for {
		switch _, _, errno := unix.Syscall(unix.SYS_IOCTL, fd, request, uintptr(argument)); errno {
		case 0:
			return true
		case unix.ENOENT:
			return false
		case unix.EINTR:
		default:
			check(fmt.Errorf("delay a sync: %w", errno))
		}
	}
}
