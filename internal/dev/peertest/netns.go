package peertest

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"zebu/internal/dev/peers"
)

// NamespaceNetwork gives each member its own network namespace. The test's process routes packets
// between them. It must itself run in a new user and network namespace; see [inNamespace].
type NamespaceNetwork struct {
	t       *testing.T
	holders []*exec.Cmd // a process in each namespace keeps it alive
	cuts    [][]string
}

const inNamespaceVariable = "INTEROP_IN_NAMESPACE"

func namespaceAddr(id, host int) string { return fmt.Sprintf("10.77.%d.%d", id, host) }

// inNamespace reports whether this process runs in its own network namespace. If not, it runs the
// test again in a process that does; done is then true. If the machine does not permit that, both
// results are false.
func inNamespace(t *testing.T) (here, done bool) {
	t.Helper()
	if os.Getenv(inNamespaceVariable) != "" {
		return true, false
	}
	probe := exec.Command("unshare", "-rn", "ip", "link", "add", "probe", "type", "veth")
	if runtime.GOOS != "linux" || probe.Run() != nil {
		return false, false
	}
	args := []string{"-rn", os.Args[0], "-test.run=^" + t.Name() + "$", "-test.v"}
	cmd := exec.CommandContext(t.Context(), "unshare", args...)
	cmd.Env = append(os.Environ(), inNamespaceVariable+"=1", "ZEBU_BINARY="+Zebu(t).Binary)
	peers.KillWithParent(cmd)
	out, err := cmd.CombinedOutput()
	t.Logf("in network namespaces:\n%s", out)
	if err != nil {
		t.Error(err)
	}
	return false, true
}

// NewNamespaceNetwork creates a network for n members. It returns nil if the test has already run
// in another process. It skips the test if the machine does not permit network namespaces.
func NewNamespaceNetwork(t *testing.T, n int) *NamespaceNetwork {
	t.Helper()
	here, done := inNamespace(t)
	if done {
		return nil
	}
	if !here {
		why := "unshare -rn cannot create one, or ip is not in PATH"
		RequirePeer(t, &peers.Missing{What: "a network namespace", Why: why})
	}
	l := &NamespaceNetwork{t: t}
	t.Cleanup(func() {
		l.Restore()
		for _, h := range l.holders {
			_ = h.Process.Kill() // it sleeps until then
			_ = h.Wait()
		}
	})
	l.ip("link", "set", "lo", "up")
	if err := os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("1"), 0o644); err != nil {
		t.Fatal(err)
	}
	for id := 1; id <= n; id++ {
		l.join(id)
	}
	return l
}

// join creates the namespace of a member and connects it to the others.
func (n *NamespaceNetwork) join(id int) {
	n.t.Helper()
	// The process prints a line when it runs in the new namespace. Then it only keeps the namespace
	// alive.
	h := exec.Command("unshare", "-n", "sh", "-c", "echo; exec sleep 1000000")
	peers.KillWithParent(h)
	out, err := h.StdoutPipe()
	if err == nil {
		err = h.Start()
	}
	if err == nil {
		_, err = out.Read(make([]byte, 1))
	}
	if err != nil {
		n.t.Fatal(err)
	}
	n.holders = append(n.holders, h)
	pid := strconv.Itoa(h.Process.Pid)
	here, there := fmt.Sprintf("m%d", id), "eth0"
	n.ip("link", "add", here, "type", "veth", "peer", "name", there, "netns", pid)
	n.ip("address", "add", namespaceAddr(id, 1)+"/24", "dev", here)
	n.ip("link", "set", here, "up")
	for _, args := range []string{
		"address add " + namespaceAddr(id, 2) + "/24 dev " + there,
		"link set " + there + " up",
		"link set lo up",
		"route add default via " + namespaceAddr(id, 1),
	} {
		n.run(append([]string{"nsenter", "-t", pid, "-n", "ip"}, strings.Fields(args)...)...)
	}
}

func (n *NamespaceNetwork) ip(args ...string) {
	n.t.Helper()
	n.run(append([]string{"ip"}, args...)...)
}

func (n *NamespaceNetwork) run(args ...string) {
	n.t.Helper()
	if out, err := exec.Command(args[0], args[1:]...).CombinedOutput(); err != nil {
		n.t.Fatal(errors.Join(fmt.Errorf("%s: %s", strings.Join(args, " "), out), err))
	}
}

// attach makes a member run in its namespace.
func (n *NamespaceNetwork) attach(m *Member) {
	m.Host = namespaceAddr(m.ID, 2)
	m.ClientHost = m.Host
	m.Factory = namespaceFactory{m.Factory, n.holders[m.ID-1].Process.Pid}
}

// namespaceFactory starts servers in the network namespace of the process pid.
type namespaceFactory struct {
	peers.Factory
	pid int
}

// Command implements [peers.Factory].
func (f namespaceFactory) Command(cfg string, properties []string) *exec.Cmd {
	args := f.Factory.Command(cfg, properties).Args
	return exec.Command("nsenter", append([]string{"-t", strconv.Itoa(f.pid), "-n"}, args...)...)
}

// Cut drops all packets from one member to another. Neither of them gets an error.
func (n *NamespaceNetwork) Cut(from, to int) {
	n.t.Helper()
	rule := []string{"iif", fmt.Sprintf("m%d", from), "to", namespaceAddr(to, 2), "blackhole"}
	n.ip(append([]string{"rule", "add"}, rule...)...)
	n.cuts = append(n.cuts, rule)
}

// Restore ends all cuts.
func (n *NamespaceNetwork) Restore() {
	n.t.Helper()
	for _, rule := range n.cuts {
		n.ip(append([]string{"rule", "delete"}, rule...)...)
	}
	n.cuts = nil
}
