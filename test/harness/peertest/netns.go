package peertest

import (
	"os"
	"os/exec"
	"runtime"
	"testing"

	"zebu/test/harness/peers"
)

// NamespaceNetwork is the network of a test, whose process is the router; see [inNamespace].
type NamespaceNetwork struct{ *peers.Network }

const inNamespaceVariable = "INTEROP_IN_NAMESPACE"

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
	t.Log("in network namespaces:")
	cmd.Stdout = t.Output() // line by line, so that a test that hangs shows where
	cmd.Stderr = cmd.Stdout
	if err := cmd.Run(); err != nil {
		t.Error(err)
	}
	return false, true
}

// Isolate gives a test a network that has only loopback. It returns false if the test has already
// run in another process. It skips the test if the machine does not permit network namespaces.
func Isolate(t *testing.T) bool {
	t.Helper()
	here, done := inNamespace(t)
	if done {
		return false
	}
	if !here {
		why := "unshare -rn cannot create one, or ip is not in PATH"
		RequirePeer(t, &peers.Missing{What: "a network namespace", Why: why})
	}
	if out, err := exec.Command("ip", "link", "set", "lo", "up").CombinedOutput(); err != nil {
		t.Fatalf("ip: %v: %s", err, out)
	}
	return true
}

// NewNamespaceNetwork creates a network for n members. It returns nil if [Isolate] returns false.
func NewNamespaceNetwork(t *testing.T, n int) *NamespaceNetwork {
	t.Helper()
	if !Isolate(t) {
		return nil
	}
	network := peers.NewNetwork(n, t.Fatal)
	t.Cleanup(network.Close)
	return &NamespaceNetwork{network}
}

// Attach makes a member run in its namespace. Call it again after replacing the member's factory.
func (n *NamespaceNetwork) Attach(m *Member) {
	m.Host = peers.MemberAddr(m.ID)
	m.ClientHost = m.Host
	m.Factory = namespaceFactory{m.Factory, n, m.ID}
}

// namespaceFactory starts servers in the network namespace of a member.
type namespaceFactory struct {
	peers.Factory
	network *NamespaceNetwork
	id      int
}

// Command implements [peers.Factory].
func (f namespaceFactory) Command(cfg string, properties []string) *exec.Cmd {
	args := f.network.Inside(f.id, f.Factory.Command(cfg, properties).Args...)
	return exec.Command(args[0], args[1:]...)
}
