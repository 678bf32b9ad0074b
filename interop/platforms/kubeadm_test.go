package platforms

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestKubeadm(t *testing.T) { testKubeadm(t, ipv4, 3) }

func TestKubeadmIPv6(t *testing.T) { testKubeadm(t, ipv6, 1) }

// migration follows docs/replace-etcd.md.
type migration struct {
	*controlPlane
	zebu, etcd, etcdctl, etcdutl string // programs
	objects                      string // the versions of the secrets that the test has created
}

// testKubeadm begins with some members of etcd, replaces them, changes the members, and goes back.
func testKubeadm(t *testing.T, f family, members int) {
	needInstalled(t, "curl")
	installKubernetes(t)
	m := &migration{
		zebu:    zebuFor(t, "linux", "amd64"),
		etcd:    etcdProgram(t, "etcd"),
		etcdctl: etcdProgram(t, "etcdctl"),
		etcdutl: etcdProgram(t, "etcdutl"),
	}
	isolate(t, func() {
		m.controlPlane = newControlPlane(t, f, m.etcd)
		t.Setenv("ETCDCTL_ENDPOINTS", "https://"+m.addr(1, "2379"))
		t.Setenv("ETCDCTL_CACERT", m.root(1)+pki+"/etcd/ca.crt")
		t.Setenv("ETCDCTL_CERT", m.root(1)+pki+"/etcd/healthcheck-client.crt")
		t.Setenv("ETCDCTL_KEY", m.root(1)+pki+"/etcd/healthcheck-client.key")
		m.growTo(members)
		m.verify("1-etcd")
		m.replace()
		m.verify("2-replaced")
		m.growTo(maxNodes)
		m.reset(maxNodes)
		m.verify("3-reset")
		m.join(maxNodes)
		m.verify("4-joined")
		m.goBack()
		m.verify("5-back")
	})
}

func (m *migration) growTo(members int) {
	for len(m.members) < members {
		m.join(len(m.members) + 1)
	}
}

// verify checks the members and the earlier objects. Then it creates a deployment, whose pods show
// that the watches of the controllers work.
func (m *migration) verify(name string) {
	t := m.t
	t.Helper()
	await(t, m.etcdctl, "endpoint", "health", "--cluster")
	list := await(t, m.etcdctl, "member", "list")
	if strings.Count(list, ", false\n") != len(m.members) {
		t.Fatalf("want %d voters, got\n%s", len(m.members), list)
	}
	await(t, "kubectl", "get", "--raw", "/readyz/etcd")
	const versions = ` -o jsonpath={.items[*].metadata.resourceVersion}`
	if got := kubectl(t, "get secrets"+versions); got != m.objects {
		t.Fatalf("the secrets have the versions %q, want %q", got, m.objects)
	}
	kubectl(t, "create secret generic "+name)
	m.objects = kubectl(t, "get secrets"+versions)
	kubectl(t, "create deployment "+name+" --image none --replicas 5")
	kubectl(t, "wait deployment/"+name+" --for jsonpath={.status.replicas}=5 --timeout 10m")
}

// stopAll stops the API server and the members, and returns a snapshot from between these steps.
func (m *migration) stopAll() (snapshot string) {
	m.apiServer.stop()
	snapshot = m.t.TempDir() + "/etcd.db"
	await(m.t, m.etcdctl, "snapshot", "save", snapshot)
	for _, member := range m.members {
		member.stop()
	}
	return snapshot
}

func (m *migration) startAll() {
	for node := range m.members {
		m.startMember(node, m.initialCluster())
	}
	m.startAPIServer()
}

func (m *migration) initialCluster() string {
	var peers []string
	for node := 1; node <= len(m.members); node++ {
		peers = append(peers, fmt.Sprintf("cp%d=https://%s", node, m.addr(node, "2380")))
	}
	return "--initial-cluster=" + strings.Join(peers, ",")
}

func (m *migration) replace() {
	step(m.t, "replace etcd")
	m.store = []string{m.zebu, "etcd"}
	if len(m.members) == 1 {
		// Only the image changes, so the API server keeps running.
		m.members[1].stop()
		m.startMember(1)
		return
	}
	snapshot := m.stopAll()
	for node := range m.members {
		run(m.t, m.zebu, "datadir", "from-etcd", snapshot, m.root(node)+"/var/lib/etcd/zebu")
	}
	m.startAll()
}

func (m *migration) goBack() {
	step(m.t, "go back to etcd")
	m.store = []string{m.etcd}
	snapshot := m.stopAll()
	for node := range m.members {
		dir := m.root(node) + "/var/lib/etcd"
		require.NoError(m.t, os.Rename(dir, dir+".old"))
		run(m.t, m.etcdutl, "snapshot", "restore", snapshot, "--data-dir", dir,
			"--name", fmt.Sprint("cp", node), m.initialCluster(),
			"--initial-advertise-peer-urls", "https://"+m.addr(node, "2380"))
	}
	m.startAll()
}
