package platforms

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// family has the addresses of a cluster.
type family struct {
	nodePrefix string // the address of a node is this text with the node's number appended
	services   string
}

var (
	ipv4 = family{"10.0.2.10", "10.96.0.0/16"}
	ipv6 = family{"fd00::10", "fd01::/112"}
)

const (
	maxNodes = 3
	token    = "abcdef.0123456789abcdef"
	pki      = "/etc/kubernetes/pki"
)

// controlPlane is a cluster that kubeadm sets up. A node is a folder and an address on loopback.
// The test takes the place of its kubelet. Only node 1 runs an API server.
type controlPlane struct {
	family
	t         *testing.T
	dir       string
	store     []string         // the command that runs for etcd's pod
	members   map[int]*process // by node
	apiServer *process
}

func (c *controlPlane) root(node int) string { return fmt.Sprint(c.dir, "/cp", node) }

func (c *controlPlane) ip(node int) string { return fmt.Sprint(c.nodePrefix, node) }

func (c *controlPlane) addr(node int, port string) string {
	return net.JoinHostPort(c.ip(node), port)
}

func (c *controlPlane) manifest(node int, pod string) string {
	return c.root(node) + "/etc/kubernetes/manifests/" + pod + ".yaml"
}

const initConfig = `
apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
localAPIEndpoint: {advertiseAddress: %[1]q}
nodeRegistration: {name: cp1}
bootstrapTokens: [{token: ` + token + `}]
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
# On loopback, a connection comes from the address to which it goes.
etcd: {local: {peerCertSANs: [%[1]q, %q, %q]}}
kubernetesVersion: %s
controlPlaneEndpoint: %q
networking: {serviceSubnet: %q}
encryptionAlgorithm: ECDSA-P256
`

// newControlPlane runs the phases of "kubeadm init", and points kubectl and Helm at the result.
func newControlPlane(t *testing.T, f family, store ...string) *controlPlane {
	step(t, "kubeadm init")
	c := &controlPlane{family: f, t: t, dir: t.TempDir(), store: store, members: map[int]*process{}}
	t.Setenv("KUBECONFIG", c.root(1)+"/etc/kubernetes/super-admin.conf")
	t.Setenv("KUBECACHEDIR", t.TempDir())
	c.createNodes()
	version := regexp.MustCompile(`v[\d.]+`).FindString(run(t, "kubeadm", "version", "-o", "short"))
	write(t, c.root(1)+"/init.yaml",
		fmt.Sprintf(initConfig, c.ip(1), c.ip(2), c.ip(3), version, c.addr(1, "6443"), f.services))
	phases := func(names ...string) {
		for _, name := range names {
			run(t, c.kubeadm(1, "init phase "+name+" --config /init.yaml")...)
		}
	}
	phases("certs all", "kubeconfig all", "etcd local", "control-plane all")
	c.startMember(1)
	c.startAPIServer()
	c.announce(1)
	phases("upload-config all", "bootstrap-token")
	c.startPod(1, "kube-controller-manager", "--leader-elect=false",
		"--node-monitor-grace-period=3h", "--node-startup-grace-period=3h",
		"--flex-volume-plugin-dir="+t.TempDir())
	return c
}

// createNodes gives each node its address, and the files that kubeadm expects on a machine.
func (c *controlPlane) createNodes() {
	t := c.t
	// kubeadm needs a default route over an interface with a global address.
	run(t, "ip", "address", "add", "10.0.2.100", "dev", "lo")
	run(t, "ip", "route", "add", "default", "dev", "lo")
	for node := 1; node <= maxNodes; node++ {
		root := c.root(node)
		run(t, "ip", "address", "add", c.ip(node), "dev", "lo")
		run(t, "mkdir", "-p", root+"/tmp", root+pki+"/etcd")
		write(t, root+"/proc/net/route", read(t, "/proc/net/route"))
		write(t, root+"/var/lib/kubelet/instance-config.yaml", `
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
containerRuntimeEndpoint: unix:///none`)
	}
}

// kubeadm returns a command that runs with the files and the host name of a node.
func (c *controlPlane) kubeadm(node int, args string) []string {
	script := fmt.Sprintf("hostname cp%d; exec kubeadm --rootfs %q %s", node, c.root(node), args)
	return []string{"unshare", "--uts", "sh", "-ec", script}
}

// startPod runs the command of a static pod, with more flags.
func (c *controlPlane) startPod(node int, pod string, flags ...string) *process {
	args := []string{pod}
	if pod == "etcd" {
		args = slices.Clone(c.store)
	}
	text := strings.ReplaceAll(read(c.t, c.manifest(node, pod)), "=/", "="+c.root(node)+"/")
	if node > 1 {
		loopback := fmt.Sprint("127.0.0.", node)
		text = strings.NewReplacer("127.0.0.1", loopback, "[::1]", loopback).Replace(text)
	}
	for _, match := range regexp.MustCompile(`(?m)^ *- (--.*)`).FindAllStringSubmatch(text, -1) {
		args = append(args, match[1])
	}
	return start(c.t, append(args, flags...)...)
}

func (c *controlPlane) startMember(node int, flags ...string) {
	c.members[node] = c.startPod(node, "etcd", flags...)
}

// startAPIServer first waits for the store, because the API server ends if that takes long.
func (c *controlPlane) startAPIServer() {
	loopback := "127.0.0.1"
	if c.family == ipv6 {
		loopback = "[::1]"
	}
	await(c.t, "curl", "-fsS", "--noproxy", "*", "http://"+loopback+":2381/readyz")
	c.apiServer = c.startPod(1, "kube-apiserver")
	await(c.t, "kubectl", "get", "--raw", "/readyz")
}

// announce creates a node and its mirror pods, through which kubeadm finds the members.
func (c *controlPlane) announce(node int) {
	name := fmt.Sprint("cp", node)
	objects := `
apiVersion: v1
kind: Node
metadata:
  name: ` + name + `
  annotations: {kubeadm.alpha.kubernetes.io/cri-socket: none}
  labels: {node-role.kubernetes.io/control-plane: ""}
spec: {unschedulable: true}
`
	for _, pod := range []string{"etcd", "kube-apiserver"} {
		objects += "---\n" + strings.NewReplacer(
			"\n  name: "+pod, "\n  name: "+pod+"-"+name,
			"\n  annotations:", "\n  annotations:\n    kubernetes.io/config.mirror: x",
			"\nspec:", "\nspec:\n  nodeName: "+name+"\n  tolerations: [{operator: Exists}]",
		).Replace(read(c.t, c.manifest(node, pod)))
	}
	create(c.t, objects)
}

const joinConfig = `
apiVersion: kubeadm.k8s.io/v1beta4
kind: JoinConfiguration
controlPlane: {localAPIEndpoint: {advertiseAddress: %q}}
nodeRegistration: {name: cp%d}
discovery:
  bootstrapToken: {apiServerEndpoint: %q, token: ` + token + `, unsafeSkipCAVerification: true}
`

// join runs the phases of "kubeadm join", which add a learner and promote it.
func (c *controlPlane) join(node int) {
	t, root := c.t, c.root(node)
	step(t, fmt.Sprint("kubeadm join cp", node))
	run(t, "sh", "-ec", `cd "$0"; cp --parents ca.* sa.* front-proxy-ca.* etcd/ca.* "$1"`,
		c.root(1)+pki, root+pki)
	write(t, root+"/join.yaml", fmt.Sprintf(joinConfig, c.ip(node), node, c.addr(1, "6443")))
	run(t, c.kubeadm(node, "join phase control-plane-prepare all --config /join.yaml")...)
	kubeadm := start(t, c.kubeadm(node, "join phase etcd-join --config /join.yaml")...)
	await(t, "test", "-s", c.manifest(node, "etcd"))
	c.startMember(node)
	require.NoError(t, kubeadm.wait())
	c.announce(node)
}

// reset runs the phase of "kubeadm reset" that removes the member and its data.
func (c *controlPlane) reset(node int) {
	t, name := c.t, fmt.Sprint("cp", node)
	step(t, "kubeadm reset "+name)
	run(t, c.kubeadm(node, "reset phase remove-etcd-member")...)
	c.members[node].stop()
	delete(c.members, node)
	require.NoError(t, os.Remove(c.manifest(node, "etcd")))
	kubectl(t, "delete --force -n kube-system "+
		"pod/etcd-"+name+" pod/kube-apiserver-"+name+" node/"+name)
}

// kubectl runs a command whose arguments contain no spaces.
func kubectl(t *testing.T, args string) string {
	t.Helper()
	return run(t, strings.Fields("kubectl "+args)...)
}

// create creates the objects of a YAML text.
func create(t *testing.T, objects string) {
	t.Helper()
	cmd := exec.Command("kubectl", "create", "--validate=false", "-f", "-")
	cmd.Stdin = strings.NewReader(objects)
	output(t, cmd)
}
