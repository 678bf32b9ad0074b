package packages

import (
	"fmt"
	"maps"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/test/harness/level"
	"zebu/test/harness/wait"
)

const headlessDomain = "store-headless.test.svc.cluster.local"

func podName(i int) string { return fmt.Sprint("store-", i) }
func podHost(i int) string { return podName(i) + "." + headlessDomain }

// chart describes the pods that one of Bitnami's charts has with its default values.
type chart struct {
	user      string
	readOnly  bool
	data      string   // the path of the persistent volume
	emptyDirs []string // volumes that last as long as the pod
	// files returns the directories of the ConfigMaps and Secrets, by their paths in the pod.
	files func(*testing.T) map[string]string
	env   func(r *release, pod int) []string

	command                      []string // nil for that of the image
	liveness, readiness, preStop []string
	hasUpgradeJob                bool

	write, read string // scripts for a pod. The second succeeds if the first has had its effect
}

// release runs the pods of a chart in the order of Helm and Kubernetes.
type release struct {
	chart
	t          *testing.T
	replicas   int
	isUpgraded bool
	scheme     string // of etcd's URLs
	extraEnv   []string
	mounts     map[string]string
	job        *container
	pods       []*container
	servers    map[int]*process // by the pod's number
}

// newRelease returns a release whose pods do not run yet.
func newRelease(t *testing.T, c chart, replicas int) *release {
	e := newEngine(t, podHost(0), podHost(1), podHost(2), podHost(3), podHost(4), "job")
	r := &release{chart: c, t: t, replicas: replicas, mounts: c.files(t), servers: map[int]*process{}}
	r.job, r.scheme = e.newContainer("job"), "http"
	return r
}

func (r *release) newVolume() string {
	dir := r.t.TempDir()
	run(r.t, "chown", r.user, dir)
	return dir
}

// reset makes a container that of a new pod. It keeps only the persistent volume.
func (r *release) reset(c *container, env []string) {
	c.user, c.readOnly, c.env = r.user, r.readOnly, slices.Concat(env, r.extraEnv)
	run(r.t, "find", c.root+"/conf", c.root+"/tmp", "-mindepth", "1", "-delete")
	for _, path := range r.emptyDirs {
		c.volumes[path] = r.newVolume()
	}
	for path, dir := range r.mounts {
		run(r.t, "chown", "-R", r.user, dir)
		c.volumes[path] = dir
	}
}

// newPod creates a pod, but does not start its container.
func (r *release) newPod(i int) *container {
	for len(r.pods) <= i {
		r.pods = append(r.pods, r.job.e.newContainer(podHost(len(r.pods))))
	}
	pod := r.pods[i]
	r.reset(pod, r.env(r, i))
	if pod.volumes[r.data] == "" {
		pod.volumes[r.data] = r.newVolume()
	}
	return pod
}

func (r *release) startContainer(i int) {
	if r.command == nil {
		r.servers[i] = r.pods[i].start()
	} else {
		r.servers[i] = start(r.t, r.pods[i].command(r.command...))
	}
}

func (r *release) startPod(i int) {
	r.newPod(i)
	r.startContainer(i)
}

func (r *release) deletePod(i int) {
	r.t.Helper()
	if r.preStop != nil {
		output(r.t, r.pods[i].command(r.preStop...))
	}
	r.servers[i].end(syscall.SIGTERM)
	delete(r.servers, i)
}

// apply starts and deletes pods until there are r.replicas, and waits until they are ready.
func (r *release) apply() {
	r.t.Helper()
	for i := max(r.replicas, len(r.pods)) - 1; i >= 0; i-- {
		if exists := r.servers[i] != nil; exists && i >= r.replicas {
			r.deletePod(i)
		} else if !exists && i < r.replicas {
			r.startPod(i)
		}
	}
	for i := range r.replicas {
		r.awaitProbe(i, r.readiness)
		r.awaitProbe(i, r.liveness)
	}
}

// awaitProbe waits until a probe passes. Meanwhile it restarts a container that ends, but only
// twice.
func (r *release) awaitProbe(i int, probe []string) {
	r.t.Helper()
	restarts := 0
	await(r.t, func() *exec.Cmd {
		if server := r.servers[i]; server.hasEnded() {
			r.t.Logf("the container of %s has ended:\n%s", podName(i), read(r.t, server.log))
			require.Less(r.t, restarts, 2, "restarts")
			restarts++
			r.startContainer(i)
		}
		return r.pods[i].command(probe...)
	})
}

// upgrade does what "helm upgrade --wait" does if the template of the pods has changed.
func (r *release) upgrade(replicas int) {
	r.t.Helper()
	old := min(r.replicas, replicas)
	r.replicas, r.isUpgraded = replicas, true
	r.runUpgradeJob()
	r.apply()
	for i := old - 1; i >= 0; i-- {
		r.deletePod(i)
		r.startPod(i)
		r.awaitProbe(i, r.readiness)
	}
}

func (r *release) writeData() {
	r.t.Helper()
	r.pods[0].await("sh", "-ec", r.write)
}

// awaitData waits until each pod has the data of writeData.
func (r *release) awaitData() {
	r.t.Helper()
	for _, i := range slices.Sorted(maps.Keys(r.servers)) {
		r.pods[i].await("sh", "-ec", r.read)
	}
}

func (r *release) awaitLog(i int, text string) {
	r.t.Helper()
	wait.Until(r.t, "the message "+text, func() bool {
		return strings.Contains(read(r.t, r.servers[i].log), text)
	})
}

// testLifeCycle installs a chart, loses a volume, and upgrades. The upgrade deletes each pod.
func testLifeCycle(r *release) {
	r.apply()
	r.writeData()
	r.awaitData()

	r.deletePod(0)
	delete(r.pods[0].volumes, r.data)
	r.apply()
	if r.replicas == 1 {
		r.writeData() // the only copy is lost
	}
	r.awaitData()

	r.upgrade(r.replicas)
	r.awaitData()
}

func TestBitnamiCharts(t *testing.T) {
	for _, tt := range []struct {
		name  string
		chart chart
		quick int // the number of replicas below the level long; 0 for no test
	}{
		{"ZooKeeper 13", zooKeeperChart13(), 3},
		{"SigNoz", sigNozChart(), 0},
		{"etcd 12", etcdChart12(), 3},
		{"etcd 8", etcdChart8(), 0},
	} {
		for _, replicas := range []int{1, 3} {
			t.Run(fmt.Sprint(tt.name, " with ", replicas), func(t *testing.T) {
				if replicas != tt.quick {
					level.NeedLong(t)
				}
				r := newRelease(t, tt.chart, replicas)
				testLifeCycle(r)
				if !level.Long() {
					return
				}
				for _, losesVolume := range []bool{false, replicas > 1} {
					last := replicas - 1
					r.servers[last].end(syscall.SIGKILL)
					if losesVolume {
						delete(r.pods[last].volumes, r.data)
					}
					r.startPod(last)
					r.apply()
					r.awaitData()
				}
			})
		}
	}
}

// TestBitnamiRefusals runs what the charts call for the values that are not supported.
func TestBitnamiRefusals(t *testing.T) {
	r := newRelease(t, zooKeeperChart13(), 1)
	pod := r.newPod(0)
	for script, want := range map[string]string{
		etcdScripts + "snapshot.sh":                              "disasterRecovery.enabled=false",
		". /opt/bitnami/scripts/libetcd.sh; true":                "defrag.enabled=false",
		"keytool -importkeystore":                                "PEM files",
		"ETCD_START_FROM_SNAPSHOT=yes " + etcdScripts + "run.sh": "ETCD_START_FROM_SNAPSHOT is not",

		"ZOO_TLS_CLIENT_ENABLE=true ZOO_TLS_CLIENT_KEYSTORE_FILE=/none /run.sh": "PEM files",
	} {
		contains(t, start(t, pod.command("bash", "-c", script)).failure(), want)
	}
}
