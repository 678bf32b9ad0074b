package packages

import (
	"cmp"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/certstest"
	"zebu/test/harness/level"
	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
)

const (
	etcdScripts  = "/opt/bitnami/scripts/etcd/"
	etcdCerts    = "/opt/bitnami/etcd/certs/"
	passwordFile = "ETCD_ROOT_PASSWORD_FILE=/opt/bitnami/etcd/secrets/password"
	asRoot       = "etcdctl --user=root:secret "
)

// etcdChart12 is Bitnami's etcd chart 12.0.20.
func etcdChart12() chart {
	c := etcdChart8()
	c.user, c.readOnly = "1001:1001", true
	c.emptyDirs = []string{"/tmp", "/opt/bitnami/etcd/conf"}
	c.env = func(r *release, pod int) []string {
		return append(etcdVariables(r, pod), passwordFile, r.initialCluster(2380),
			"ETCD_INITIAL_CLUSTER_TOKEN=etcd-cluster-k8s")
	}
	c.liveness = []string{"sh", "-c", "curl -fsS -m 5 http://$MY_POD_IP:2379/livez"}
	c.preStop, c.hasUpgradeJob = nil, true
	return c
}

// etcdChart8 is the version 8.12.0.
func etcdChart8() chart {
	return chart{
		user:  "1001:0",
		data:  "/bitnami/etcd",
		files: etcdSecrets,
		env: func(r *release, pod int) []string {
			env := append(etcdVariables(r, pod), "ETCD_ROOT_PASSWORD=secret", "ETCDCTL_API=3")
			if r.replicas == 1 {
				return env
			}
			state := "new"
			if r.isUpgraded {
				state = "existing"
			}
			return append(env, r.initialCluster(2380), "ETCD_INITIAL_CLUSTER_STATE="+state,
				"ETCD_INITIAL_CLUSTER_TOKEN=etcd-cluster-k8s")
		},
		liveness:  []string{etcdScripts + "healthcheck.sh"},
		readiness: []string{etcdScripts + "healthcheck.sh"},
		preStop:   []string{etcdScripts + "prestop.sh"},
		write:     asRoot + "put kept value",
		read:      asRoot + "get kept | grep value",
	}
}

func etcdSecrets(t *testing.T) map[string]string {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	require.NoError(t, err)
	block := &pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)}
	dir := t.TempDir()
	write(t, dir+"/jwt-token.pem", string(pem.EncodeToMemory(block)))
	write(t, dir+"/password", "secret")
	return map[string]string{etcdCerts + "token": dir, "/opt/bitnami/etcd/secrets": dir}
}

func etcdVariables(r *release, pod int) []string {
	return strings.Fields(fmt.Sprintf(`BITNAMI_DEBUG=false MY_POD_IP=127.1.0.%[1]d MY_POD_NAME=%[2]s
		MY_STS_NAME=store ETCD_ON_K8S=yes ETCD_START_FROM_SNAPSHOT=no ETCD_DISASTER_RECOVERY=no
		ETCD_NAME=%[2]s ETCD_DATA_DIR=/bitnami/etcd/data ETCD_LOG_LEVEL=info
		ALLOW_NONE_AUTHENTICATION=no ETCD_CLUSTER_DOMAIN=%[3]s
		ETCD_AUTH_TOKEN=jwt,priv-key=%[5]stoken/jwt-token.pem,sign-method=RS256,ttl=10m
		ETCD_ADVERTISE_CLIENT_URLS=%[4]s://%[2]s.%[3]s:2379,%[4]s://store.test.svc.cluster.local:2379
		ETCD_LISTEN_CLIENT_URLS=%[4]s://0.0.0.0:2379 ETCD_LISTEN_PEER_URLS=%[4]s://0.0.0.0:2380
		ETCD_INITIAL_ADVERTISE_PEER_URLS=%[4]s://%[2]s.%[3]s:2380`,
		pod+1, podName(pod), headlessDomain, r.scheme, etcdCerts))
}

func (r *release) initialCluster(port int) string {
	var members []string
	for i := range r.replicas {
		members = append(members, fmt.Sprintf("%s=%s://%s:%d", podName(i), r.scheme, podHost(i), port))
	}
	return "ETCD_INITIAL_CLUSTER=" + strings.Join(members, ",")
}

func (r *release) runUpgradeJob() {
	r.t.Helper()
	if !r.hasUpgradeJob {
		return
	}
	r.reset(r.job, []string{
		"ETCD_ON_K8S=yes", "ETCD_DATA_DIR=/bitnami/etcd/data", passwordFile, r.initialCluster(2379),
	})
	start(r.t, r.job.command(etcdScripts+"entrypoint.sh", etcdScripts+"preupgrade.sh")).wait()
}

// awaitVoters waits until the cluster has r.replicas members, all of which vote.
func (r *release) awaitVoters() {
	r.t.Helper()
	r.pods[0].await("sh", "-exc", fmt.Sprintf(`list=$(%s member list)
		test $(echo "$list" | wc -l) = %[2]d
		test $(echo "$list" | grep -c ', started, .*, false$') = %[2]d`, asRoot, r.replicas))
}

func (r *release) scaleTo(replicas int) {
	r.t.Helper()
	r.upgrade(replicas)
	r.awaitVoters()
	r.awaitData()
}

// scaleThrough installs the release, and gives it one size after the other.
func (r *release) scaleThrough(sizes ...int) {
	r.t.Helper()
	r.apply()
	r.writeData()
	for _, replicas := range sizes {
		r.scaleTo(replicas)
	}
}

// TestBitnamiEtcdScales also grows onto the volumes of removed members.
func TestBitnamiEtcdScales(t *testing.T) {
	level.NeedLong(t)
	newRelease(t, etcdChart12(), 3).scaleThrough(5, 3, 5, 1, 3)
}

// TestBitnamiEtcdScalesWithoutPassword has the values of most charts that contain this one.
func TestBitnamiEtcdScalesWithoutPassword(t *testing.T) {
	level.NeedLong(t)
	r := newRelease(t, etcdChart12(), 1)
	r.extraEnv = []string{"ETCD_ROOT_PASSWORD_FILE=", "ALLOW_NONE_AUTHENTICATION=yes"}
	r.scaleThrough(3)
	r.deletePod(2) // so it does not learn of its removal
	r.scaleTo(1)
	r.scaleTo(3)
}

func TestBitnamiEtcdWithTLS(t *testing.T) {
	level.NeedLong(t)
	for name, variables := range map[string]string{
		"self-signed": "ETCD_AUTO_TLS=true ETCD_PEER_AUTO_TLS=true " +
			"ETCDCTL_INSECURE_SKIP_TLS_VERIFY=true",
		"certificates": `ETCD_CERT_FILE=/tls/tls.crt ETCD_KEY_FILE=/tls/tls.key
			ETCD_CLIENT_CERT_AUTH=true ETCD_TRUSTED_CA_FILE=/tls/ca.crt
			ETCD_PEER_CERT_FILE=/tls/tls.crt ETCD_PEER_KEY_FILE=/tls/tls.key
			ETCD_PEER_CLIENT_CERT_AUTH=true ETCD_PEER_TRUSTED_CA_FILE=/tls/ca.crt
			ETCDCTL_CACERT=/tls/ca.crt ETCDCTL_CERT=/tls/tls.crt ETCDCTL_KEY=/tls/tls.key`,
	} {
		t.Run(name, func(t *testing.T) {
			r, ca := newRelease(t, etcdChart12(), 1), certstest.Authority(t, "ca")
			pair := certstest.Member(t, ca, "localhost", "*."+headlessDomain)
			r.mounts["/tls"] = certstest.Dir(t, pair, ca)
			r.extraEnv = strings.Fields(variables + " ETCDCTL_ENDPOINTS=https://localhost:2379")
			r.scheme, r.liveness = "https", r.readiness
			r.scaleThrough(3, 1, 2)
		})
	}
}

// TestBitnamiEtcdScalesSafely has the orders of events that could split a cluster or stop it.
func TestBitnamiEtcdScalesSafely(t *testing.T) {
	r := newRelease(t, etcdChart12(), 1)
	r.apply()
	r.writeData()
	assert.NotRegexp(t, "has no effect|is not a variable", read(t, r.servers[0].log))

	// Two new pods are a majority of three, and the only member is down.
	r.deletePod(0)
	r.replicas = 3
	for _, i := range []int{1, 2} {
		r.startPod(i)
		r.awaitLog(i, "neither store-0 nor a running cluster responds")
	}
	r.apply()
	r.awaitVoters()
	r.awaitData()

	// The container of a removed member is restarted before its pod is deleted.
	r.replicas = 2
	r.runUpgradeJob()
	r.servers[2].wait()
	r.startContainer(2)
	r.servers[2].awaitEnd()
	contains(t, read(t, r.servers[2].log), "removed from the cluster")
	r.awaitVoters()
}

// TestBitnamiEtcdWithoutQuorum checks that a member is alive then, but not ready.
func TestBitnamiEtcdWithoutQuorum(t *testing.T) {
	level.NeedLong(t)
	r := newRelease(t, etcdChart12(), 2)
	check := func() {
		r.awaitProbe(0, r.liveness)
		contains(t, start(t, r.pods[0].command(r.readiness...)).failure(), podHost(0))
		r.pods[0].shell("! etcdctl get --consistency=s kept")
	}
	r.startPod(0)
	r.awaitLog(0, "no other pod can be reached")
	r.newPod(1)
	check()
	r.apply()
	r.deletePod(1)
	check()
}

// startEtcd runs etcd itself in a pod, as Bitnami's image does.
func (r *release) startEtcd(i int) {
	etcd, err := peers.Etcd(r.t.Context(), "etcd")
	peertest.RequirePeer(r.t, err)
	pod := r.newPod(i)
	run(r.t, "install", etcd, filepath.Join(pod.root, "real-etcd"))
	r.servers[i] = start(r.t, pod.command("/real-etcd"))
}

// installEtcd starts etcd in all pods, sets the password, and writes the data.
func (r *release) installEtcd() {
	for i := range r.replicas {
		r.startEtcd(i)
	}
	r.pods[0].await("sh", "-c", "etcdctl user add root:secret; "+asRoot+"auth enable")
	r.writeData()
	r.awaitData()
}

func TestBitnamiReplacesSingleEtcd(t *testing.T) {
	level.NeedLong(t)
	for name, c := range map[string]chart{"12": etcdChart12(), "8": etcdChart8()} {
		t.Run(name, func(t *testing.T) {
			r := newRelease(t, c, 1)
			r.installEtcd()
			r.scaleTo(1)
			r.pods[0].shell("test -d /bitnami/etcd/data/zebu")
			r.scaleTo(3)
		})
	}
}

// TestBitnamiRefusesEtcdCluster changes the image of a cluster, and then follows docs/bitnami.md.
func TestBitnamiRefusesEtcdCluster(t *testing.T) {
	level.NeedLong(t)
	r := newRelease(t, etcdChart12(), 4)
	r.installEtcd()
	r.replicas = 3
	r.runUpgradeJob()
	r.deletePod(3)
	r.awaitVoters()

	r.deletePod(2)
	pod := r.pods[2]
	for _, volume := range []string{r.newVolume(), pod.volumes[r.data]} {
		const list = "find /bitnami/etcd -exec stat -c '%n %s %y' {} +"
		pod.volumes[r.data] = volume
		before := pod.shell(list)
		r.startPod(2)
		contains(t, r.servers[2].failure(), "helm rollback", "#migrating-a-multi-member-etcd-cluster")
		assert.Equal(t, before, pod.shell(list), "the files of the volume")
		r.writeData()
		r.awaitVoters()
	}
	r.startEtcd(2)
	r.awaitData()

	r.moveFromSnapshot()
}

// TestBitnamiRefusesEtcdClusterOfChart8 begins with the hook of the old pod, which removes its
// member.
func TestBitnamiRefusesEtcdClusterOfChart8(t *testing.T) {
	level.NeedLong(t)
	r := newRelease(t, etcdChart8(), 3)
	r.installEtcd()
	r.removeMember(2)
	r.isUpgraded = true
	r.startPod(2)
	contains(t, r.servers[2].failure(), "helm rollback")
	r.writeData()
	r.moveFromSnapshot()

	r.removeMember(2)
	r.startContainer(2)
	r.servers[2].awaitEnd()
	r.scaleTo(2)
	delete(r.pods[2].volumes, r.data)
	r.scaleTo(3)
}

func (r *release) removeMember(i int) {
	r.pods[0].await("sh", "-ec", fmt.Sprintf(`list=$(%s member list)
		id=$(echo "$list" | grep %s | cut -d, -f1)
		test -z "$id" || %[1]s member remove $id`, asRoot, podName(i)))
	r.servers[i].awaitEnd()
}

// moveFromSnapshot follows docs/bitnami.md#migrating-a-multi-member-etcd-cluster.
func (r *release) moveFromSnapshot() {
	r.job.shell("timeout 1 sleep infinity || test $? = 124") // the command of diagnosticMode
	r.pods[0].await("zebu", "fence-etcd", "--user=root:secret", "/bitnami/etcd/etcd.db")
	snapshot := read(r.t, r.pods[0].volumes[r.data]+"/etcd.db")
	for i := range 3 {
		r.deletePod(i)
		pod := r.newPod(i)
		write(r.t, cmp.Or(pod.volumes["/tmp"], pod.root+"/tmp")+"/etcd.db", snapshot)
		pod.shell("zebu datadir from-etcd /tmp/etcd.db /bitnami/etcd/data/zebu")
	}
	r.apply()
	r.pods[0].await("sh", "-c", asRoot+"alarm disarm")
	r.awaitVoters()
	r.awaitData()
	r.writeData()
}
