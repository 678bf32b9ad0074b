package packages

import (
	"context"
	"fmt"
	"os/exec"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/certstest"
	"zebu/test/harness/level"
	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
	"zebu/test/harness/wait"
)

// zooKeeperChart13 is Bitnami's ZooKeeper chart 13.8.8.
func zooKeeperChart13() chart {
	c := sigNozChart()
	c.user, c.readOnly = "1001:1001", true
	c.emptyDirs = []string{"/tmp", "/opt/bitnami/zookeeper/conf", "/opt/bitnami/zookeeper/logs"}
	c.env = func(r *release, pod int) []string {
		return append(zooKeeperVariables(r, pod), "ZOO_ADMIN_SERVER_PORT_NUMBER=8080")
	}
	const check = " /opt/bitnami/scripts/zookeeper/healthcheck.sh"
	c.liveness = []string{"/bin/bash", "-ec", "ZOO_HC_TIMEOUT=3" + check}
	c.readiness = []string{"/bin/bash", "-ec", "ZOO_HC_TIMEOUT=2" + check}
	return c
}

// sigNozChart is SigNoz's copy of an earlier version.
func sigNozChart() chart {
	probe := []string{"/bin/bash", "-c", "echo ruok | timeout 2 nc -w 2 localhost 2181 | grep imok"}
	return chart{
		user: "1001:0",
		data: "/bitnami/zookeeper",
		files: func(t *testing.T) map[string]string {
			dir := t.TempDir()
			write(t, dir+"/setup.sh", `name=$(hostname -s)
				ZOO_SERVER_ID=$((${name##*-} + 1)) exec /entrypoint.sh /run.sh`)
			return map[string]string{"/scripts": dir}
		},
		env:       zooKeeperVariables,
		command:   []string{"/bin/bash", "/scripts/setup.sh"},
		liveness:  probe,
		readiness: probe,
		write:     "zebu cli create /kept || zebu cli get /kept",
		read:      "zebu cli get /kept",
	}
}

func zooKeeperVariables(r *release, pod int) []string {
	var servers []string
	for i := range r.replicas {
		servers = append(servers, fmt.Sprintf("%s:2888:3888::%d", podHost(i), i+1))
	}
	fixed := strings.Fields(`BITNAMI_DEBUG=false ZOO_DATA_LOG_DIR= ZOO_PORT_NUMBER=2181
		ZOO_TICK_TIME=2000 ZOO_INIT_LIMIT=10 ZOO_SYNC_LIMIT=5 ZOO_PRE_ALLOC_SIZE=65536
		ZOO_SNAPCOUNT=100000 ZOO_MAX_CLIENT_CNXNS=60 ZOO_LISTEN_ALLIPS_ENABLED=no
		ZOO_AUTOPURGE_INTERVAL=1 ZOO_AUTOPURGE_RETAIN_COUNT=10 ZOO_MAX_SESSION_TIMEOUT=40000
		ZOO_ENABLE_AUTH=no ZOO_ENABLE_QUORUM_AUTH=no ZOO_HEAP_SIZE=1024 ZOO_LOG_LEVEL=ERROR
		ALLOW_ANONYMOUS_LOGIN=yes`)
	return append(fixed, "ZOO_4LW_COMMANDS_WHITELIST=srvr, mntr, ruok", "POD_NAME="+podName(pod),
		"ZOO_SERVERS="+strings.Join(servers, " "))
}

// TestBitnamiZooKeeperProbes starts one pod of three.
func TestBitnamiZooKeeperProbes(t *testing.T) {
	r := newRelease(t, zooKeeperChart13(), 3)
	r.startPod(0)
	r.awaitProbe(0, r.liveness)

	// An orphan of a probe would become a child of the server, which does not wait for it.
	inPod := func(args ...string) *exec.Cmd {
		enter := []string{"-t", fmt.Sprint(r.servers[0].cmd.Process.Pid), "-m", "-n", "-p", "-r"}
		return exec.Command("nsenter", append(enter, args...)...)
	}
	await(t, func() *exec.Cmd { return inPod(sigNozChart().liveness...) })
	assert.NotContains(t, output(t, inPod("/bin/ps")), "timeout")

	r.deletePod(0)
	contains(t, start(t, r.pods[0].command(r.liveness...)).failure(), "send ruok to 127.0.0.1:2181")
}

func TestBitnamiAdminServerGivesNoData(t *testing.T) {
	level.NeedLong(t)
	r := newRelease(t, zooKeeperChart13(), 1)
	r.apply()
	admin := "http://" + podHost(0) + ":8080"
	r.job.await("curl", "-fsS", admin+"/commands/ruok")
	r.job.await("sh", "-c", "zebu backup "+admin+" /tmp/anonymous 2>&1 | grep 'needs an administrator'")
}

func TestBitnamiZooKeeperGrows(t *testing.T) {
	level.NeedLong(t)
	r := newRelease(t, zooKeeperChart13(), 1)
	r.apply()
	r.writeData()
	for _, replicas := range []int{3, 4} {
		r.upgrade(replicas)
		r.awaitData()
	}
}

// TestBitnamiZooKeeperShrinksToOne follows docs/reference/charts.md#zookeeper.
func TestBitnamiZooKeeperShrinksToOne(t *testing.T) {
	level.NeedLong(t)
	r := newRelease(t, zooKeeperChart13(), 3)
	r.apply()
	r.writeData()
	r.extraEnv = []string{"ZOO_CFG_standaloneEnabled=false"}
	for i := 1; i < r.replicas; i++ {
		r.extraEnv = append(r.extraEnv,
			fmt.Sprintf("ZOO_CFG_server_%d=%s:2888:3888:observer;2181", i+1, podHost(i)))
	}
	r.upgrade(3)
	r.awaitData()
	r.extraEnv = nil
	r.upgrade(1)
	r.awaitData()
}

// The same page has the way out for a pod that has lost its voters without that step.
func TestBitnamiZooKeeperRecoversAsOne(t *testing.T) {
	level.NeedLong(t)
	for name, c := range map[string]chart{"13": zooKeeperChart13(), "SigNoz": sigNozChart()} {
		t.Run(name, func(t *testing.T) {
			r := newRelease(t, c, 2)
			r.apply()
			r.writeData()
			r.deletePod(1)
			r.deletePod(0)
			r.replicas = 1

			pod := r.newPod(0) // in diagnostic mode, it has no zoo.cfg
			refusal := start(t, pod.command(c.command...)).failure()
			_, command, found := strings.Cut(refusal, "run: ")
			require.True(t, found, refusal)
			pod.shell(command)
			r.apply()
			r.awaitData()
		})
	}
}

// TestBitnamiZooKeeperWithSecurity turns on SASL and TLS, for clients and between the members.
func TestBitnamiZooKeeperWithSecurity(t *testing.T) {
	level.NeedLong(t)
	r, ca := newRelease(t, zooKeeperChart13(), 3), certstest.Authority(t, "ca")
	needInstalled(t, "openssl", "keytool")
	dir := certstest.Dir(t, certstest.Member(t, ca, "store", "*."+headlessDomain), ca)
	run(t, "sh", "-ec", `cd "$0"
		openssl pkcs12 -export -in tls.crt -inkey tls.key -passout pass:secret -out key.jks
		keytool -importcert -noprompt -file ca.crt -storepass secret -keystore trust.jks`, dir)
	r.mounts["/certs"] = dir
	r.extraEnv = strings.Fields(`ALLOW_ANONYMOUS_LOGIN=no ZOO_ENABLE_AUTH=yes ZOO_CLIENT_USER=a
		ZOO_CLIENT_PASSWORD=b ZOO_SERVER_USERS=a ZOO_SERVER_PASSWORDS=b ZOO_ENABLE_QUORUM_AUTH=yes
		ZOO_QUORUM_LEARNER_USER=c ZOO_QUORUM_LEARNER_PASSWORD=d ZOO_QUORUM_SERVER_USERS=c
		ZOO_QUORUM_SERVER_PASSWORDS=d ZOO_TLS_PORT_NUMBER=3181 ZOO_TLS_CLIENT_AUTH=none
		ZOO_TLS_QUORUM_CLIENT_AUTH=none`)
	for setting := range strings.FieldsSeq(`ENABLE=true KEYSTORE_FILE=/certs/key.jks
		KEYSTORE_PASSWORD=secret TRUSTSTORE_FILE=/certs/trust.jks TRUSTSTORE_PASSWORD=secret`) {
		r.extraEnv = append(r.extraEnv, "ZOO_TLS_CLIENT_"+setting, "ZOO_TLS_QUORUM_"+setting)
	}
	r.apply()
	for _, pod := range r.pods {
		pod.await("sh", "-c", isServing)
	}
	r.pods[0].await("zkCli.sh", "ls", "/")
	r.upgrade(3)
	r.extraEnv = append(r.extraEnv, "ZOO_CFG_sessionRequireClientSASLAuth=false")
	r.upgrade(3)
	r.writeData()
	r.job.volumes["/certs"] = dir
	r.job.await("zebu", "cli", "-server", podHost(1)+":3181", "-cacert", "/certs/ca.crt",
		"get", "/kept")
}

// TestBitnamiZooKeeperWithFile has a zoo.cfg in the chart's directory, with only a port for TLS.
func TestBitnamiZooKeeperWithFile(t *testing.T) {
	level.NeedLong(t)
	r, ca := newRelease(t, zooKeeperChart13(), 1), certstest.Authority(t, "ca")
	dir := certstest.Dir(t, certstest.Member(t, ca, podHost(0)), ca)
	write(t, dir+"/key.pem", read(t, dir+"/tls.key")+read(t, dir+"/tls.crt"))
	write(t, dir+"/zoo.cfg", `dataDir=/bitnami/zookeeper/data
		secureClientPort=3181
		4lw.commands.whitelist=ruok
		ssl.keyStore.location=/opt/bitnami/zookeeper/conf/key.pem
		ssl.trustStore.location=/opt/bitnami/zookeeper/conf/ca.crt`)
	run(t, "chmod", "-R", "a-w", dir)
	r.mounts["/opt/bitnami/zookeeper/conf"] = dir
	r.apply()
}

const isServing = "echo srvr | nc -w 60 localhost 2181 | grep Mode:"

// startApache runs ZooKeeper with the network and the volume of a pod, as Bitnami's image does.
func (r *release) startApache(apache *peers.Java, i int) {
	pod, file := r.newPod(i), r.t.TempDir()+"/zoo.cfg"
	data := pod.volumes[r.data] + "/data"
	text := "tickTime=2000\ninitLimit=10\nsyncLimit=5\nclientPort=2181\nadmin.enableServer=false\n" +
		"4lw.commands.whitelist=srvr, mntr, ruok\ndataDir=" + data + "\n"
	for n := range r.replicas {
		text += fmt.Sprintf("server.%d=%s:2888:3888;2181\n", n+1, podHost(n))
	}
	write(r.t, file, text)
	write(r.t, data+"/myid", fmt.Sprintln(i+1))
	java := apache.Command(file, []string{"jdk.net.hosts.file=" + pod.root + "/etc/hosts"})
	enter := []string{"-n", "-t", pod.network}
	r.servers[i] = start(r.t, exec.Command("nsenter", append(enter, java.Args...)...))
}

// writer is a session that creates ephemeral nodes, and records those that are acknowledged.
type writer struct {
	*zk.Conn
	created []string
	count   atomic.Int64
}

func (w *writer) run(ctx context.Context) {
	pace := time.NewTicker(20 * time.Millisecond)
	defer pace.Stop()
	for ; ctx.Err() == nil; <-pace.C {
		name, err := w.Create("/n", nil, zk.FlagEphemeral|zk.FlagSequence, peertest.WorldACL)
		if err == nil {
			w.created = append(w.created, path.Base(name))
			w.count.Add(1)
		}
	}
}

// TestBitnamiReplacesZooKeeper changes the image of three pods while clients write. As in
// Kubernetes, only the readiness probe holds back the next pod.
func TestBitnamiReplacesZooKeeper(t *testing.T) {
	level.NeedLong(t)
	r, apache := newRelease(t, zooKeeperChart13(), 3), peertest.Apache39(t)
	for i := range 3 {
		r.startApache(apache, i)
	}
	for _, pod := range r.pods {
		pod.await("sh", "-c", isServing)
	}
	connect := func(addrs ...string) *zk.Conn {
		conn, _, err := zk.Connect(addrs, 40*time.Second, zk.WithDialer(r.job.dial),
			zk.WithLogger(peertest.QuietLogger{}))
		require.NoError(t, err)
		t.Cleanup(conn.Close)
		return conn
	}
	addrs := []string{"127.1.0.1", "127.1.0.2", "127.1.0.3"}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var writing sync.WaitGroup
	t.Cleanup(writing.Wait)
	sessions := map[*writer]int64{}
	for range 4 {
		w := &writer{Conn: connect(addrs...)}
		writing.Go(func() { w.run(ctx) })
		wait.Until(t, "writes to ZooKeeper", func() bool { return w.count.Load() >= 20 })
		sessions[w] = w.SessionID()
	}

	for i := 2; i >= 0; i-- {
		r.deletePod(i)
		run(t, "chown", "-R", r.user, r.pods[i].volumes[r.data])
		r.startPod(i)
		r.awaitProbe(i, r.readiness)
	}
	for w := range sessions {
		enough := w.count.Load() + 20
		wait.Until(t, "writes to zebu", func() bool { return w.count.Load() >= enough })
	}
	stop()
	writing.Wait()

	for _, addr := range addrs {
		var nodes []string
		conn := connect(addr)
		wait.NoError(t, "the nodes of "+addr, func() (err error) {
			if _, err = conn.Sync("/"); err == nil {
				nodes, _, err = conn.Children("/")
			}
			return err
		})
		for w, id := range sessions {
			assert.Equal(t, id, w.SessionID(), "the session of a writer")
			assert.Subset(t, nodes, w.created, "the acknowledged nodes at %s", addr)
		}
		t.Logf("%s has %d nodes", addr, len(nodes))
	}
	r.pods[0].await("sh", "-ec", "zebu status; zkServer.sh status; zebu config check")
}
