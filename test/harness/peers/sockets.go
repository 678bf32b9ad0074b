package peers

import (
	"fmt"

	"github.com/prometheus/procfs"
)

// SocketBytes returns the data in the send and receive queues of a process's TCP sockets. A
// container's memory limit includes it, and resident memory does not. It needs Linux.
func SocketBytes(pid int) (n int64, err error) {
	process, err := procfs.NewProc(pid)
	if err != nil {
		return 0, err
	}
	targets, err := process.FileDescriptorTargets()
	if err != nil {
		return 0, err
	}
	isOwn := map[string]bool{}
	for _, target := range targets {
		isOwn[target] = true
	}
	network, err := procfs.NewFS(fmt.Sprint("/proc/", pid))
	if err != nil {
		return 0, err
	}
	// The suggested netlink cannot look into the network namespace of another process.
	v4, err := network.NetTCP() //nolint:staticcheck // see above
	v6, _ := network.NetTCP6()  //nolint:staticcheck // the same; the kernel may lack IPv6
	for _, s := range append(v4, v6...) {
		if name := fmt.Sprintf("socket:[%d]", s.Inode); isOwn[name] {
			n += int64(s.TxQueue + s.RxQueue)
			delete(isOwn, name) // a list that changes can repeat a socket
		}
	}
	return n, err
}
