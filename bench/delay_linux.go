package main

import (
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os/exec"
	"runtime"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

const delayDevice, delayMTU = "far", 65000

// delayPackets returns each packet for farHost to its sender, as if it came from there. It waits
// in the kernel, because Go's timers are too coarse for half a millisecond.
func delayPackets(delay time.Duration, out io.Writer) error {
	runtime.LockOSThread()
	if err := unix.Prctl(unix.PR_SET_TIMERSLACK, 1, 0, 0, 0); err != nil {
		return err
	}
	fd, err := openDelayDevice()
	if err != nil {
		return fmt.Errorf("create the TUN device: %w", err)
	}
	fmt.Fprintln(out, delayReady)
	type packet struct {
		data []byte
		due  time.Time
	}
	var queue []packet
	buf := make([]byte, delayMTU)
	for {
		for ; len(queue) > 0 && !time.Now().Before(queue[0].due); queue = queue[1:] {
			_, _ = unix.Write(fd, queue[0].data) // TCP repeats a lost packet
		}
		var timeout *unix.Timespec
		if len(queue) > 0 {
			timeout = new(unix.NsecToTimespec(max(0, int64(time.Until(queue[0].due)))))
		}
		n, err := unix.Ppoll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, timeout, nil)
		if n > 0 {
			n, err = unix.Read(fd, buf)
		}
		if err != nil && !errors.Is(err, unix.EINTR) {
			return err
		}
		if n > 0 && reflectPacket(buf[:n]) {
			queue = append(queue, packet{slices.Clone(buf[:n]), time.Now().Add(delay)})
		}
	}
}

func openDelayDevice() (fd int, err error) {
	if fd, err = unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC, 0); err != nil {
		return 0, err
	}
	request, err := unix.NewIfreq(delayDevice)
	if err != nil {
		return 0, err
	}
	request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI)
	if err := unix.IoctlIfreq(fd, unix.TUNSETIFF, request); err != nil {
		return 0, err
	}
	script := fmt.Sprintf("ip address add %s/24 dev %s; ip link set %[2]s mtu %d txqueuelen 10000 up",
		nearHost, delayDevice, delayMTU)
	if out, err := exec.Command("sh", "-ec", script).CombinedOutput(); err != nil {
		return 0, fmt.Errorf("%w: %s", err, out)
	}
	return fd, nil
}

var farAddr = netip.MustParseAddr(farHost).As4()

// reflectPacket exchanges the addresses of an IPv4 packet for farHost, which changes no checksum.
// It returns false for other packets.
func reflectPacket(p []byte) bool {
	const version, source, destination, end = 4, 12, 16, 20
	if len(p) < end || p[0]>>4 != version || [4]byte(p[destination:end]) != farAddr {
		return false
	}
	copy(p[destination:end], p[source:destination])
	copy(p[source:destination], farAddr[:])
	return true
}
