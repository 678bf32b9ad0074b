package platforms

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/test/harness/certstest"
	"zebu/test/harness/peers"
)

// TestChart follows docs/helm.md on a kubelet.
func TestChart(t *testing.T) {
	needInstalled(t, "curl")
	image, kubelet := guestImage(t), installKubernetes(t)+"/kubelet"
	zebu, archive, chart := zebuFor(t, "linux", "amd64"), packaged(t, "image"), packaged(t, "chart")
	releasedArchive, releasedChart := releasedPackages(t)
	isolate(t, func() {
		// The guest's clock falls behind, so a later certificate might not be valid there yet.
		ca := certstest.Authority(t, "ca")
		certificate := certstest.Dir(t, certstest.Member(t, ca, "*."+podDomain), ca)
		g := startKubernetes(t, image, zebu, kubelet, archive, releasedArchive)
		defer g.logOnFailure("journalctl -n 20 -u kubelet; tail -n 20 /var/log/pods/*/*/*.log")

		r := helmRelease{t, chart}
		r.upgradeFrom(releasedChart)
		r.resize()
		r.loseVolume()
		r.rejoin()
		r.stopAll()
		r.recoverMajority()
		r.restoreBackup()
		r.uninstall()
		r.installWithTLS(certificate)
	})
}

// releasedPackages returns the image and the chart of the last release.
func releasedPackages(t *testing.T) (archive, chart string) {
	commit := peers.Releases[len(peers.Releases)-1].Commit
	dir := cached(t, "release", commit, func(dir string) {
		old := t.TempDir()
		run(t, "git", "-C", source, "archive", "-o", old+"/source.tar", commit)
		run(t, "tar", "-C", old, "-xf", old+"/source.tar")
		date := strings.TrimSpace(run(t, "git", "log", "-1", "--format=%ct", commit))
		run(t, "make", "-C", old, "packages", "PLATFORMS=linux/amd64", "FORMATS=image chart",
			"OUT="+dir, "SOURCE_DATE_EPOCH="+date)
		require.NoError(t, os.Rename(only(t, dir+"/*.tar"), dir+"/released.tar"))
	})
	return dir + "/released.tar", only(t, dir+"/*.tgz")
}

const podDomain = "zebu-members.default.svc.cluster.local"

// helmRelease is an installation of the chart with the name zebu.
type helmRelease struct {
	t     *testing.T
	chart string
}

func (r helmRelease) helm(args ...string) {
	r.t.Helper()
	args = append(args, "--wait", "--timeout", deadline.String())
	output(r.t, exec.Command("helm", args...))
}

func (r helmRelease) upgrade(values string) {
	r.t.Helper()
	r.helm("upgrade", "zebu", r.chart, "--reuse-values", "--set", values)
}

func inPod(pod, script string) []string {
	return []string{"kubectl", "exec", pod, "--", "sh", "-ec", script}
}

// set writes a value through both APIs.
func (r helmRelease) set(value string) {
	r.t.Helper()
	await(r.t, inPod("zebu-1", fmt.Sprintf("zebu cli set /kept znode-%s; %s put key etcd-%[1]s",
		value, patientEtcdctl))...)
}

// verify checks that each pod has the value and this number of voters, and has not crashed.
func (r helmRelease) verify(value string, voters int) {
	t := r.t
	t.Helper()
	for i := range voters {
		pod := fmt.Sprint("zebu-", i)
		await(t, "kubectl", "wait", "pod/"+pod, "--for", "condition=Ready")
		out := await(t, inPod(pod, patientEtcdctl+` get key
			printf 'get /kept\nconfig\n' | zebu cli`)...)
		contains(t, out, "znode-"+value, "etcd-"+value)
		if got := strings.Count(out, ":participant"); got != voters {
			t.Fatalf("%s has %d voters, want %d:\n%s", pod, got, voters, out)
		}
		if got := kubectl(t, "get pod "+pod+" -o jsonpath={..restartCount}"); got != "0" {
			t.Errorf("%s has restarted %s times, want 0", pod, got)
		}
	}
}

func (r helmRelease) upgradeFrom(releasedChart string) {
	step(r.t, "install the last release")
	r.helm("install", "zebu", releasedChart, "--set", "image.tag=released,etcd.enabled=true")
	run(r.t, inPod("zebu-0", "zebu status; zebu cli create /kept")...)
	r.set("first")

	step(r.t, "upgrade, and turn the backups on")
	create(r.t, `
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: backups}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}`)
	const imageID = "get pod zebu-0 -o jsonpath={..imageID}"
	released := kubectl(r.t, imageID)
	// The schedule is 29 February, because a backup at another step would change the restore.
	r.upgrade("image.tag=,backup.claimName=backups,backup.schedule=0 0 29 2 *")
	r.verify("first", 3)
	// The check of docs/helm.md.
	status := await(r.t, "kubectl", "exec", "zebu-0", "--", "zebu", "status")
	contains(r.t, status, "SERVER", "ROLE")
	await(r.t, inPod("zebu-0", "! zebu status 2>&1 | grep warning")...)
	r.t.Log("zebu status:\n", status)
	if got := kubectl(r.t, imageID); got == released {
		r.t.Fatalf("zebu-0 still has the image %s, want the new one", got)
	}
}

func (r helmRelease) resize() {
	const ids = "get pod zebu-0 zebu-1 zebu-2 -o jsonpath={.items[*].metadata.uid}"
	want := kubectl(r.t, ids)
	for _, replicas := range []int{5, 3} {
		step(r.t, fmt.Sprint("scale to ", replicas))
		r.upgrade(fmt.Sprint("replicas=", replicas))
		r.verify("first", replicas)
	}
	if got := kubectl(r.t, ids); got != want {
		r.t.Errorf("the first pods have the ids %s, want %s as before", got, want)
	}
}

func (r helmRelease) loseVolume() {
	step(r.t, "a member loses its volume")
	kubectl(r.t, "delete pvc/data-zebu-0 pod/zebu-0 --timeout 10m")
	r.verify("first", 3)
}

func (r helmRelease) rejoin() {
	step(r.t, "empty a paused member")
	run(r.t, "helm", "upgrade", "zebu", r.chart, "--reuse-values", "--set", "paused=zebu-1")
	kubectl(r.t, "delete pod zebu-1 --timeout 10m")
	contains(r.t, await(r.t, inPod("zebu-1", "zebu rejoin /data/conf/zoo.cfg")...), "has been wiped")
	r.upgrade("paused=")
	r.verify("first", 3)
}

// stopAll deletes the other pods while the first is down, so that the quorum needs both.
func (r helmRelease) stopAll() {
	step(r.t, "stop all pods")
	kubectl(r.t, "cordon guest")
	kubectl(r.t, "delete pod zebu-0 --timeout 10m")
	await(r.t, inPod("zebu-1", "zebu cli sync /")...)
	kubectl(r.t, "delete pod zebu-1 --wait=false")
	await(r.t, inPod("zebu-2", "zebu cli stat /zookeeper/stopping-2")...)
	kubectl(r.t, "delete pod zebu-1 zebu-2 --timeout 10m")
	kubectl(r.t, "uncordon guest")
	r.verify("first", 3)
}

func (r helmRelease) recoverMajority() {
	step(r.t, "two members lose their volumes")
	r.set("second")
	kubectl(r.t, "delete pvc/data-zebu-0 pvc/data-zebu-2 pod/zebu-0 pod/zebu-2 "+
		"--grace-period 1 --timeout 10m")
	r.maintain("zebu recover /data/conf/zoo.cfg")
	r.verify("second", 3)
}

func (r helmRelease) restoreBackup() {
	step(r.t, "the backup job")
	kubectl(r.t, "create job now --from cronjob/zebu-backup")
	kubectl(r.t, "wait job/now --for condition=Complete --timeout 10m")
	r.set("third")
	r.maintain(`mv /data/version-2 /data/before-restore
		zebu restore /backup --config /data/conf/zoo.cfg \
			--seen-epoch 100000 --seen-revision 10000000000
		zebu recover /data/conf/zoo.cfg`)
	r.verify("second", 3)
}

// maintain runs a script on the volume of zebu-1, and makes a new ensemble of that volume.
func (r helmRelease) maintain(script string) {
	step(r.t, "start the maintenance pod")
	r.upgrade("maintenance=zebu-1")
	kubectl(r.t, "wait --for delete pod/zebu-0 pod/zebu-1 pod/zebu-2 --timeout 10m")
	run(r.t, inPod("zebu-1-maintenance", script)...)

	step(r.t, "start the servers")
	kubectl(r.t, "delete pvc data-zebu-0 data-zebu-2 data-zebu-3 data-zebu-4 "+
		"--ignore-not-found --timeout 10m")
	r.upgrade("maintenance=")
}

func (r helmRelease) uninstall() {
	step(r.t, "uninstall")
	r.helm("uninstall", "zebu")
	kubectl(r.t, "delete pvc data-zebu-0 data-zebu-1 data-zebu-2 --timeout 10m")
}

func (r helmRelease) installWithTLS(certificate string) {
	step(r.t, "install with TLS")
	run(r.t, "kubectl", "create", "secret", "generic", "certificate", "--from-file", certificate)
	r.helm("install", "zebu", r.chart, "--set", "tls.secretName=certificate,etcd.enabled=true")
	out := run(r.t, inPod("zebu-0", `host=zebu-1.`+podDomain+`
		zebu cli --server $host:2281 --cacert /tls/ca.crt --cert /tls create /kept znode-data
		zebu cli sync /
		zebu cli get /kept
		`+patientEtcdctl+` --endpoints https://$host:2379 \
			--cacert /tls/ca.crt --cert /tls/tls.crt --key /tls/tls.key put key value
		! nc -z $host 2181`)...)
	contains(r.t, out, "znode-data")
}
