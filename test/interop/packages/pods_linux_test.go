package packages

import (
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"zebu/test/harness/certstest"
	"zebu/test/harness/wait"
)

const podDomain = "zebu-members.test.svc.cluster.local"

// object has the fields of Kubernetes objects that the test needs to run their pods.
type object struct {
	Kind     string
	Metadata struct{ Name string }
	Data     map[string]string
	Spec     struct {
		Template    podTemplate
		JobTemplate struct {
			Spec struct{ Template podTemplate }
		} `yaml:"jobTemplate"`
	}
}

type podTemplate struct {
	Metadata any
	Spec     struct{ Containers []containerSpec }
}

type containerSpec struct {
	Command []string
	Env     []struct{ Name, Value string }
	Mounts  []struct {
		Name string
		Path string `yaml:"mountPath"`
	} `yaml:"volumeMounts"`
	Readiness probe `yaml:"readinessProbe"`
	Liveness  probe `yaml:"livenessProbe"`
	Lifecycle struct {
		PreStop probe `yaml:"preStop"`
	}
}

type probe struct{ Exec struct{ Command []string } }

// cluster runs the chart's pods and jobs in the order of Helm and Kubernetes.
type cluster struct {
	t       *testing.T
	values  string
	objects map[string]object // by kind/name
	volumes map[string]string // directories of the volumes that pods share
	job     *container
	pods    []*container
	servers map[int]*process // by the pod's number
}

func newCluster(t *testing.T, values string, replicas int) *cluster {
	needInstalled(t, "helm")
	hosts := []string{"job"}
	for i := range 5 {
		hosts = append(hosts, fmt.Sprintf("zebu-%d.%s", i, podDomain))
	}
	e, ca := newEngine(t, hosts...), certstest.Authority(t, "ca")
	k := &cluster{t: t, values: values, job: e.newContainer("job"), servers: map[int]*process{}}
	k.volumes = map[string]string{
		"chart":  t.TempDir(),
		"super":  t.TempDir(),
		"backup": t.TempDir(),
		"tmp":    t.TempDir(),
		"tls":    certstest.Dir(t, certstest.Member(t, ca, "zebu", "*."+podDomain), ca),
	}
	for _, host := range hosts[1:] {
		k.pods = append(k.pods, e.newContainer(host))
	}
	k.render(replicas, true)
	password, err := base64.StdEncoding.DecodeString(k.objects["Secret/zebu-super"].Data["password"])
	require.NoError(t, err)
	// A secret of the operator can have characters that a shell would interpret.
	write(t, k.volumes["super"]+"/password", string(password)+`'"$\`)
	k.apply(replicas)
	k.awaitReady()
	return k
}

func (cl *cluster) render(replicas int, bootstrap bool) {
	values := fmt.Sprintf("%s,replicas=%d,bootstrap=%t", cl.values, replicas, bootstrap)
	text := render(cl.t, values+",networkPolicy.otherPorts=open")
	cl.objects = map[string]object{}
	for decoder := yaml.NewDecoder(strings.NewReader(text)); ; {
		var o object
		err := decoder.Decode(&o)
		if errors.Is(err, io.EOF) {
			return
		}
		require.NoError(cl.t, err)
		if o.Kind == "CronJob" {
			o.Spec.Template = o.Spec.JobTemplate.Spec.Template
		}
		cl.objects[o.Kind+"/"+o.Metadata.Name] = o
	}
}

func (cl *cluster) spec(name string) containerSpec {
	return cl.objects[name].Spec.Template.Spec.Containers[0]
}

// start runs the pod of an object in a container. A new volume is empty.
func (cl *cluster) start(c *container, name string) *process {
	spec := cl.spec(name)
	c.user, c.readOnly, c.env = "1000:1000", true, nil
	for _, variable := range spec.Env {
		c.env = append(c.env, variable.Name+"="+variable.Value)
	}
	for _, m := range spec.Mounts {
		if c.volumes[m.Path] == "" {
			c.volumes[m.Path] = cl.volumes[m.Name]
			if m.Name == "data" || m.Name == "zebu-tmp" {
				c.volumes[m.Path] = cl.t.TempDir()
			}
			run(cl.t, "chown", "-R", c.user, c.volumes[m.Path])
			run(cl.t, "mkdir", "-p", c.root+m.Path)
		}
	}
	return start(cl.t, c.command(spec.Command...))
}

func (cl *cluster) startPod(i int) { cl.servers[i] = cl.start(cl.pods[i], "StatefulSet/zebu") }

func (cl *cluster) stopPod(i int) {
	cl.servers[i].stop()
	delete(cl.servers, i)
}

// apply updates the ConfigMap, and starts or stops pods.
func (cl *cluster) apply(replicas int) {
	for name, text := range cl.objects["ConfigMap/zebu"].Data {
		path := cl.volumes["chart"] + "/" + name
		write(cl.t, path+".new", text)
		run(cl.t, "mv", path+".new", path) // a script may be reading the file
	}
	for i := range cl.pods {
		if running := cl.servers[i] != nil; running && i >= replicas {
			cl.stopPod(i)
		} else if !running && i < replicas {
			cl.startPod(i)
		}
	}
}

func (cl *cluster) awaitReady() {
	cl.t.Helper()
	for i := range cl.servers {
		cl.pods[i].await(cl.spec("StatefulSet/zebu").Readiness.Exec.Command...)
	}
}

// scale does what "helm upgrade --wait" does.
func (cl *cluster) scale(replicas int) {
	cl.t.Helper()
	before := cl.objects["StatefulSet/zebu"]
	cl.render(replicas, false)
	assert.Equal(cl.t, cl.objects["StatefulSet/zebu"], before,
		"scaling changes the pod template, and so restarts all servers")
	cl.start(cl.job, "Job/zebu-shrink").wait()
	cl.apply(replicas)
	cl.awaitReady()
	cl.start(cl.job, "Job/zebu-grow").wait()
	cl.awaitState(replicas)
}

// awaitState waits until all servers have the node /kept and this number of members.
func (cl *cluster) awaitState(members int) {
	cl.t.Helper()
	for i := range cl.servers {
		cl.pods[i].await("sh", "-exc",
			fmt.Sprint("zebu cli get /kept; test $(zebu cli config | grep -c :participant) = ", members))
	}
}

func TestChartScales(t *testing.T) {
	k := newCluster(t, "etcd.enabled=true", 3)
	k.pods[0].shell("zebu cli create /kept")
	k.pods[0].await("etcdctl", "put", "key", "value")
	k.scale(5)
	k.scale(1)

	// Removed members start again with their volumes, while the only member is down.
	k.stopPod(0)
	k.startPod(1)
	k.scale(3)

	// A server that has lost its volume waits for the others.
	k.apply(0)
	delete(k.pods[0].volumes, "/data")
	k.startPod(0)
	wait.Until(t, "message", func() bool {
		return strings.Contains(read(t, k.servers[0].log), "this server does not vote yet")
	})
	// A member without a quorum is alive, but not ready.
	k.startPod(1)
	spec := k.spec("StatefulSet/zebu")
	k.pods[1].await(spec.Liveness.Exec.Command...)
	assert.Error(t, k.pods[1].command(spec.Readiness.Exec.Command...).Run(),
		"a server without a quorum is ready")
	k.start(k.job, "Job/zebu-shrink").wait() // an upgrade can begin
	k.startPod(2)
	k.awaitState(3)
	k.pods[0].await("sh", "-c", "etcdctl get key | grep value")
}

// TestChartKeepsQuorum upgrades the release while a member is down, and then stops all pods.
func TestChartKeepsQuorum(t *testing.T) {
	k := newCluster(t, "etcd.enabled=false", 3)
	hook := k.spec("StatefulSet/zebu").Lifecycle.PreStop.Exec.Command
	preStop := func(i int) *process { return start(t, k.pods[i].command(hook...)) }
	k.start(k.job, "Job/zebu-shrink").wait()
	preStop(0).wait()
	k.stopPod(0)
	k.awaitReady()

	// The job holds the upgrade back. With --no-hooks, the last pod itself waits.
	job, stopping := k.start(k.job, "Job/zebu-shrink"), preStop(2)
	for _, p := range []*process{job, stopping} {
		wait.Until(t, "message", func() bool {
			return strings.Contains(read(t, p.log), "Waiting for")
		})
	}
	preStop(0).wait() // the pod that is down can be deleted
	k.startPod(0)
	job.wait()
	stopping.wait()

	// All pods are deleted, and the first is gone before the hooks of the others run.
	k.stopPod(0)
	k.awaitReady()
	stopping = preStop(1)
	k.pods[2].await("zebu", "cli", "stat", "/zookeeper/stopping-2")
	preStop(2).wait()
	k.stopPod(2)
	stopping.wait()
}

func TestChartWithTLS(t *testing.T) {
	k := newCluster(t, "tls.secretName=certificate,etcd.enabled=true", 1)
	k.pods[0].shell("zebu cli create /kept")
	k.scale(3)
	for i := 2; i >= 0; i-- { // a rolling update
		k.stopPod(i)
		k.startPod(i)
		k.awaitReady()
	}
	k.awaitState(3)
	host := k.pods[1].host
	k.job.await("etcdctl", "--endpoints=https://"+host+":2379", "--cacert=/tls/ca.crt",
		"--cert=/tls/tls.crt", "--key=/tls/tls.key", "put", "key", "value")
	k.job.shell("! nc -z " + host + " 2181")
	k.job.shell("! zebu cli -server " + host + ":2281 -cacert /tls/ca.crt get /kept")
}

// TestChartRejoins follows docs/helm.md to empty a member while the others serve.
func TestChartRejoins(t *testing.T) {
	const values = "tls.secretName=certificate,etcd.enabled=true"
	k := newCluster(t, values, 3)
	k.pods[1].await("zebu", "cli", "create", "/kept")
	k.values = values + ",paused=zebu-1"
	k.render(3, false)
	k.stopPod(1)
	k.apply(3)
	wait.Until(t, "message", func() bool {
		return strings.Contains(read(t, k.servers[1].log), "is paused")
	})
	k.pods[1].await("zebu", "rejoin", "/data/conf/zoo.cfg")
	k.pods[1].shell("ls /data/version-2/before-recovery.rejoin/version-2/log.*")
	k.values = values
	k.scale(3)
}

// TestChartAcceptsLoss loses the volumes of two pods, and follows docs/helm.md.
func TestChartAcceptsLoss(t *testing.T) {
	t.Run("plain", func(t *testing.T) { testChartAcceptsLoss(t, "etcd.enabled=true", "") })
	// The pods of this test have loopback addresses. So without these flags, the command would
	// look for the others at the plain port, which is only for each pod itself.
	const flags = "--cacert /tls/ca.crt --cert /tls --server zebu-1." + podDomain + ":2281"
	t.Run("TLS", func(t *testing.T) { testChartAcceptsLoss(t, "tls.secretName=certificate", flags) })
}

func testChartAcceptsLoss(t *testing.T, values, statusFlags string) {
	k := newCluster(t, values, 3)
	pod := k.pods[1]
	pod.await("zebu", "cli", "create", "/kept")
	k.render(3, false)
	k.apply(0)
	delete(k.pods[0].volumes, "/data")
	delete(k.pods[2].volumes, "/data")
	k.apply(3)
	for _, i := range []int{0, 2} {
		k.pods[i].await("grep", "-x", "db.autocreate=false", "/data/conf/zoo.cfg")
	}
	pod.await("sh", "-c", `report=$(zebu status `+statusFlags+` 2>&1); echo "$report"; echo "$report" |
		grep 'has the most data.*zebu recover --accept-loss --config /data/conf/zoo.cfg'`)

	k.apply(0)
	pod.shell("zebu recover --accept-loss /data/conf/zoo.cfg")
	k.scale(3)
}

// TestChartRestoresBackup runs the backup job, and the steps of docs/helm.md for a restore.
func TestChartRestoresBackup(t *testing.T) {
	const values = "tls.secretName=certificate,etcd.enabled=true,backup.claimName=b,backup.keep=2"
	k := newCluster(t, values, 3)
	pod := k.pods[1]
	pod.await("zebu", "cli", "create", "/kept")
	for range 3 {
		k.start(k.job, "CronJob/zebu-backup").wait()
	}
	if got := strings.Fields(k.job.shell("echo /backup/0*")); len(got) != 2 {
		t.Errorf("the job has kept %v, want two backups", got)
	}
	contains(t, k.job.shell("! zebu backup https://"+pod.host+":8080 /tmp/anonymous "+
		"--cacert /tls/ca.crt --cert /tls 2>&1"), "needs an administrator")
	pod.shell("zebu cli delete /kept")

	k.render(3, false)
	k.apply(0)
	pod.volumes["/backup"], pod.volumes["/tmp"] = k.volumes["backup"], k.volumes["tmp"]
	pod.shell(`zebu restore /backup --config /data/conf/zoo.cfg --replace \
			--seen-epoch 1000 --seen-revision 1000
		zebu recover /data/conf/zoo.cfg`)
	delete(k.pods[0].volumes, "/data")
	delete(k.pods[2].volumes, "/data")
	k.scale(3)
	k.start(k.job, "CronJob/zebu-backup").wait()
}
