package platforms

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

// podNetwork is the subnet that testdata/node.sh gives to pods.
const podNetwork = "10.244.0.0/24"

const corefile = `.:53 {
	kubernetes cluster.local in-addr.arpa {
		kubeconfig %s
	}
}`

const localVolume = `---
apiVersion: v1
kind: PersistentVolume
metadata: {name: volume-%d}
spec:
  capacity: {storage: 8Gi}
  accessModes: [ReadWriteOnce]
  local: {path: /srv/%[1]d}
  nodeAffinity:
    required:
      nodeSelectorTerms:
        - matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [guest]}]
`

// startKubernetes starts a cluster whose only kubelet runs in a guest. The control plane and
// CoreDNS run natively. The files are for testdata/node.sh.
func startKubernetes(t *testing.T, image, zebu string, files ...string) *guest {
	c := newControlPlane(t, ipv4, zebu, "etcd")
	c.startPod(1, "kube-scheduler", "--leader-elect=false")
	kubeconfig := os.Getenv("KUBECONFIG")
	write(t, c.dir+"/Corefile", fmt.Sprintf(corefile, kubeconfig))
	start(t, "coredns", "-conf", c.dir+"/Corefile")
	kubectl(t, "label namespace default pod-security.kubernetes.io/enforce=restricted")

	files = append(files, "testdata/node.sh", kubeconfig, c.root(1)+pki+"/ca.crt")
	g := newGuest(t, image, files...)
	run(t, "ip", "route", "add", podNetwork, "via", guestIP)
	// With more instructions in each of the guest's seconds, the probes leave time for the rest.
	g.boot(systemd, "-icount", "0")
	step(t, "start the kubelet")
	g.sh("bash /share/node.sh")
	createVolumes(g)
	await(t, "kubectl", "wait", "node/guest", "--for", "condition=Ready")
	return g
}

// createVolumes creates enough volumes that each claim gets an empty one.
func createVolumes(g *guest) {
	const count = 30
	g.sh(fmt.Sprintf("mkdir /srv/{1..%d}", count))
	var volumes strings.Builder
	for n := 1; n <= count; n++ {
		fmt.Fprintf(&volumes, localVolume, n)
	}
	create(g.t, volumes.String())
}
