package inuse

import (
	"errors"
	"os"
	"runtime"

	"golang.org/x/sys/unix"
)

// hasWriter reports whether any process of this machine has a file open for writing, also one of
// another user or container. Linux grants no read lease on such a file. Only the file's owner and
// root may ask for one.
func hasWriter(path string) (has, known bool) {
	fd, err := unix.Open(path, unix.O_RDONLY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return false, false
	}
	defer func() { _ = unix.Close(fd) }()
	if !isLocal(fd) {
		return false, false
	}
	err = tryLease(fd)
	if errors.Is(err, unix.EACCES) && os.Geteuid() == 0 {
		err = tryLeaseAsOwner(fd)
	}
	has = errors.Is(err, unix.EAGAIN)
	return has, has || err == nil
}

// isLocal reports whether a file is on a common local file system. NFS and SMB refuse leases for
// other reasons too.
func isLocal(fd int) bool {
	const zfsMagic = 0x2fc12fc1
	var info unix.Statfs_t
	if err := unix.Fstatfs(fd, &info); err != nil {
		return false
	}
	switch uint32(info.Type) {
	case unix.EXT4_SUPER_MAGIC, unix.XFS_SUPER_MAGIC, unix.BTRFS_SUPER_MAGIC, zfsMagic,
		unix.F2FS_SUPER_MAGIC, unix.TMPFS_MAGIC, unix.OVERLAYFS_SUPER_MAGIC:
		return true
	}
	return false
}

// tryLease takes a read lease, and releases it at once.
func tryLease(fd int) error {
	if _, err := unix.FcntlInt(uintptr(fd), unix.F_SETLEASE, unix.F_RDLCK); err != nil {
		return err
	}
	_, _ = unix.FcntlInt(uintptr(fd), unix.F_SETLEASE, unix.F_UNLCK) // closing the file ends it too
	return nil
}

// tryLeaseAsOwner is for root in a container, which usually lacks CAP_LEASE.
func tryLeaseAsOwner(fd int) error {
	var info unix.Stat_t
	if err := unix.Fstat(fd, &info); err != nil {
		return err
	}
	runtime.LockOSThread() // setfsuid changes one thread
	defer runtime.UnlockOSThread()
	if err := unix.Setfsuid(int(info.Uid)); err != nil {
		return err
	}
	return errors.Join(tryLease(fd), unix.Setfsuid(0))
}
