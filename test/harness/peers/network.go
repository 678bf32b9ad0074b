package peers

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Network gives each member a network namespace, and routes packets between them. The calling
// process is the router. It must itself run in a new user and network namespace, so no packet
// leaves the machine. Members have ids from 1.
type Network struct {
	fatal   func(...any)
	holders []*exec.Cmd // a process in each namespace keeps it alive
	repairs []func()    // what Restore does
}

// Router stands for the calling process where a member's id is expected.
const Router = 0

// Subnet contains the addresses of all members.
const Subnet = "10.77.0.0/16"

// MemberAddr returns the address of a member.
func MemberAddr(id int) string { return fmt.Sprintf("10.77.%d.2", id) }

// RouterAddr returns the address at which a member reaches the router.
func RouterAddr(id int) string { return fmt.Sprintf("10.77.%d.1", id) }

// Device returns the name of the router's device that leads to a member. The member's is eth0.
func Device(id int) string { return fmt.Sprint("m", id) }

// NewNetwork creates a network for the given number of members. If a step fails, now or later, it
// calls fatal, which must not return.
func NewNetwork(members int, fatal func(...any)) *Network {
	n := &Network{fatal: fatal}
	n.Run(Router, "ip link set lo up")
	if err := os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("1"), 0o644); err != nil {
		fatal(err)
	}
	for id := 1; id <= members; id++ {
		n.join(id)
	}
	return n
}

// join creates the namespace of a member and connects it to the router.
func (n *Network) join(id int) {
	// The process prints a line when it runs in the new namespace.
	h := exec.Command("unshare", "-n", "sh", "-c", "echo; exec sleep 1000000")
	KillWithParent(h)
	out, err := h.StdoutPipe()
	if err == nil {
		err = h.Start()
	}
	if err == nil {
		_, err = out.Read(make([]byte, 1))
	}
	if err != nil {
		n.fatal(err)
	}
	n.holders = append(n.holders, h)
	n.Run(Router, "ip link add %s type veth peer name eth0 netns %d", Device(id), h.Process.Pid)
	n.Run(Router, "ip address add %s/24 dev %s", RouterAddr(id), Device(id))
	n.Run(Router, "ip link set %s up", Device(id))
	n.Run(id, "ip link set lo up")
	n.Run(id, "ip link set eth0 up")
	n.SetAddr(id, MemberAddr(id))
}

// SetAddr replaces the address of a member. Only its last byte may change. The member forgets its
// neighbours, so after [Network.Unplug] only the old address stays silent.
func (n *Network) SetAddr(id int, addr string) {
	n.Run(id, "ip address flush dev eth0")
	n.Run(id, "ip neighbour flush dev eth0 nud all")
	n.Run(id, "ip address add %s/24 dev eth0", addr)
	n.Run(id, "ip route add default via %s", RouterAddr(id))
}

// Close ends the namespaces.
func (n *Network) Close() {
	for _, h := range n.holders {
		_ = h.Process.Kill() // it sleeps until then
		_ = h.Wait()
	}
}

// Inside returns the arguments that run a command in the namespace of a member.
func (n *Network) Inside(id int, command ...string) []string {
	if id == Router {
		return command
	}
	pid := strconv.Itoa(n.holders[id-1].Process.Pid)
	return append([]string{"nsenter", "-t", pid, "-n"}, command...)
}

// Run runs a command in the namespace of a member, and returns its output.
func (n *Network) Run(id int, format string, values ...any) string {
	args := n.Inside(id, strings.Fields(fmt.Sprintf(format, values...))...)
	out, err := exec.Command(args[0], args[1:]...).CombinedOutput()
	if err != nil {
		n.fatal(fmt.Errorf("%s: %w: %s", strings.Join(args, " "), err, out))
	}
	return string(out)
}

// AddRule adds a routing rule to the router until [Network.Restore]; see ip-rule(8).
func (n *Network) AddRule(format string, values ...any) {
	rule := fmt.Sprintf(format, values...)
	n.Run(Router, "ip rule add %s", rule)
	n.repairs = append(n.repairs, func() { n.Run(Router, "ip rule delete %s", rule) })
}

// Cut drops all packets from one member to another. Neither of them gets an error.
func (n *Network) Cut(from, to int) {
	n.AddRule("iif %s to %s blackhole", Device(from), MemberAddr(to))
}

// Separate cuts a member off from others, in both directions.
func (n *Network) Separate(id int, others ...int) {
	for _, other := range others {
		n.Cut(id, other)
		n.Cut(other, id)
	}
}

// CutPort drops all packets to a port of a member.
func (n *Network) CutPort(id, port int) {
	n.AddRule("to %s ipproto tcp dport %d blackhole", MemberAddr(id), port)
}

// Unplug drops all packets to and from a member, also those of the router. Both ends send their
// frames to a hardware address that does not exist, so neither gets an error.
func (n *Network) Unplug(id int) {
	for host, neighbour := range map[int]string{
		Router: MemberAddr(id) + " dev " + Device(id),
		id:     RouterAddr(id) + " dev eth0",
	} {
		n.Run(host, "ip neighbour replace %s lladdr 02:00:00:00:00:00", neighbour)
		n.repairs = append(n.repairs, func() {
			n.Run(host, "ip neighbour flush to %s nud all", neighbour)
		})
	}
}

// Connection is one end of a TCP connection between two members.
type Connection struct {
	Port, PeerPort int
	Idle           time.Duration // since the last data or acknowledgement
}

var (
	// socketLine matches the ports and the peer in a line of ss.
	socketLine = regexp.MustCompile(`:(\d+) +\S*?(10\.77\.\d+\.2)\]?:(\d+) `)
	// socketTime matches a time in milliseconds. ss leaves out those that are zero.
	socketTime = regexp.MustCompile(` last(?:snd|rcv|ack):(\d+)`)
)

// Forget drops the packets of some existing connections between members, as a firewall does that
// has lost their state. New connections work. It returns the number of ends that matched.
func (n *Network) Forget(match func(Connection) bool) (ends int) {
	number := func(s string) int {
		i, _ := strconv.Atoi(s) // the patterns match only digits
		return i
	}
	for id := 1; id <= len(n.holders); id++ {
		for line := range strings.Lines(n.Run(id, "ss -HOtni state established")) {
			s := socketLine.FindStringSubmatch(line)
			if s == nil {
				continue
			}
			times := make([]int, 3)
			for i, t := range socketTime.FindAllStringSubmatch(line, len(times)) {
				times[i] = number(t[1])
			}
			idle := time.Duration(slices.Min(times)) * time.Millisecond
			if match(Connection{Port: number(s[1]), PeerPort: number(s[3]), Idle: idle}) {
				n.AddRule("iif %s to %s ipproto tcp sport %s dport %s blackhole",
					Device(id), s[2], s[1], s[3])
				ends++
			}
		}
	}
	return ends
}

// Temporarily calls add, and returns a function that ends only the faults that add has made.
// [Network.Restore] does not end them.
func (n *Network) Temporarily(add func()) (end func()) {
	others := n.repairs
	n.repairs = nil
	add()
	own := n.repairs
	n.repairs = others
	return func() {
		for _, repair := range own {
			repair()
		}
	}
}

// Restore ends all faults of the network.
func (n *Network) Restore() {
	for _, repair := range n.repairs {
		repair()
	}
	n.repairs = nil
}
