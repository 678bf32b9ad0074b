package failover

import (
	"math/rand/v2"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"zebu/test/harness/peers"
)

// The device and the routing table through which degraded packets pass.
const slowDevice, slowTable = "slow", 7

type degradation struct {
	delay time.Duration
	loss  float64
}

// degrade delays all packets between members, and loses a share of them, until the network is
// restored. The packets pass through this process, because not every kernel has netem.
func (c *cluster) degrade(delay time.Duration, loss float64) {
	if c.degraded.Swap(&degradation{delay, loss}) == nil {
		c.startSlowDevice()
	}
	for _, m := range c.members {
		c.network.AddRule("iif %s table %d", peers.Device(m.id), slowTable)
	}
}

func (c *cluster) startSlowDevice() {
	const mtu = 1500
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	check(err)
	request, err := unix.NewIfreq(slowDevice)
	check(err)
	request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI)
	check(unix.IoctlIfreq(fd, unix.TUNSETIFF, request))
	tun := os.NewFile(uintptr(fd), slowDevice)

	type packet struct {
		data []byte
		due  time.Time
	}
	queue := make(chan packet, 1<<14) // when it is full, the kernel drops packets
	go func() {
		for {
			data := make([]byte, mtu)
			n, err := tun.Read(data)
			check(err)
			if d := c.degraded.Load(); rand.Float64() >= d.loss {
				queue <- packet{data[:n], time.Now().Add(d.delay)}
			}
		}
	}()
	go func() {
		for p := range queue {
			time.Sleep(time.Until(p.due))
			_, _ = tun.Write(p.data) // one more lost packet
		}
	}()

	// The packets come back from a device that does not lead to their sender.
	for _, name := range []string{"all", slowDevice} {
		check(os.WriteFile("/proc/sys/net/ipv4/conf/"+name+"/rp_filter", []byte("0"), 0o644))
	}
	c.network.Run(peers.Router, "ip link set %s mtu %d up", slowDevice, mtu)
	c.network.Run(peers.Router, "ip route add %s dev %s table %d", peers.Subnet,
		slowDevice, slowTable)
}
