package platforms

import (
	"fmt"
	"strings"
	"testing"
	"time"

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
	withEtcd(t, f, etcdProgram(t, "etcd"), members, func(m *migration) {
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

// withEtcd runs body in a cluster whose store is some members of etcd.
func withEtcd(t *testing.T, f family, etcd string, members int, body func(*migration)) {
	installKubernetes(t)
	m := &migration{
		zebu:    zebuFor(t, "linux", "amd64"),
		etcd:    etcd,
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
		body(m)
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

// move fences the store, lets prepare make each member's directory from the snapshot, and starts
// m.store in the place of the members. The API server keeps running.
func (m *migration) move(prepare func(node int, snapshot string) (command, flags []string)) {
	t, snapshot := m.t, m.t.TempDir()+"/etcd.db"
	began := time.Now()
	done := func(what string) { t.Logf("%s after %.1f s", what, time.Since(began).Seconds()) }
	run(t, m.zebu, "fence-etcd", snapshot)
	done("saved")
	var imports []*process
	flags := map[int][]string{}
	for node := range m.members {
		var command []string
		command, flags[node] = prepare(node, snapshot)
		imports = append(imports, start(t, command...))
	}
	for _, p := range imports {
		require.NoError(t, p.wait())
	}
	done("imported")
	for _, member := range m.members {
		member.kill()
	}
	for node := range m.members {
		m.startMember(node, append(flags[node], m.initialCluster())...)
	}
	await(t, m.etcdctl, "alarm", "disarm")
	done("disarmed")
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
	m.move(func(node int, snapshot string) (command, flags []string) {
		return []string{m.zebu, "datadir", "from-etcd", snapshot, m.root(node) + "/var/lib/etcd/zebu"}, nil
	})
}

func (m *migration) goBack() {
	step(m.t, "go back to etcd")
	m.store = []string{m.etcd}
	m.move(func(node int, snapshot string) (command, flags []string) {
		dir := "--data-dir=" + m.root(node) + "/var/lib/etcd-restored"
		return []string{
			m.etcdutl, "snapshot", "restore", snapshot, dir, fmt.Sprint("--name=cp", node),
			m.initialCluster(), "--initial-advertise-peer-urls=https://" + m.addr(node, "2380"),
		}, []string{dir}
	})
}
