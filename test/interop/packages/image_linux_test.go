package packages

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/test/harness/certstest"
)

func TestImageFormats(t *testing.T) {
	needInstalled(t, "skopeo")
	image := built(t, "*_image_*.tar")
	run(t, "skopeo", "copy", "oci-archive:"+image, "dir:"+t.TempDir())
	run(t, "skopeo", "copy", "docker-archive:"+image+":zebu:"+version(t), "dir:"+t.TempDir())
}

func TestImageDefaults(t *testing.T) {
	c := newEngine(t, "zoo").newContainer("zoo")
	for _, name := range []string{"zebu", "etcdctl"} {
		requireLicenses(t, c.root+"/usr/local/bin/"+name, c.root+"/usr/share/doc/"+name+"/copyright")
	}
	c.volumes["/data"] = t.TempDir() // belongs to root
	server := c.start()
	c.await("zkServer.sh", "status")
	contains(t, read(t, fmt.Sprintf("/proc/%d/status", server.cmd.Process.Pid)),
		"Name:\tzebu\n", "Uid:\t1000\t1000\t1000", "Gid:\t1000\t1000\t1000", "Groups:\t1000 \n")
	for healthCheck, want := range map[string]string{
		"./bin/zkServer.sh status":                         "Mode: standalone",
		"nc -z localhost 2181 && echo open":                "open",
		"echo srvr | nc -w 60 localhost 2181":              "3.9.7-zebu." + version(t) + ",",
		"wget -q -O - http://localhost:8080/commands/ruok": "ruok",
		"curl -fsS http://localhost:8080/commands/ruok":    "ruok",
		"zebu status": "standalone",
	} {
		contains(t, c.shell(healthCheck), want)
	}
	missing := c.shell(`for link in /usr/bin/*; do
		[ "$(readlink $link)" != busybox ] || busybox --list | grep -qxF "${link##*/}" || echo $link
	done`)
	assert.Empty(t, missing, "BusyBox lacks")
	c.shell("zkCli.sh create /kept value")
	server.stop()

	// Existing files take precedence over variables.
	c.user, c.env = "1000:1000", []string{"ZOO_MY_ID=7", "ZOO_TICK_TIME=1"}
	c.start()
	c.await("zkServer.sh", "status")
	contains(t, c.shell("zkCli.sh get /kept; cat /data/myid /conf/zoo.cfg; ls /datalog/version-2"),
		"value\n", "\n1\n", "tickTime=2000", "log.1")
}

func TestImageEnsemble(t *testing.T) {
	e := newEngine(t, "zoo1", "zoo2", "zoo3")
	var c *container
	for i, host := range e.hosts {
		c = e.newContainer(host, fmt.Sprint("ZOO_MY_ID=", i+1), "ZOO_4LW_COMMANDS_WHITELIST=*",
			"ZOO_SERVERS=server.1=zoo1:2888:3888;2181 server.2=zoo2:2888:3888;2181 server.3=zoo3:2888:3888;2181",
			"ZOO_CFG_EXTRA=maxSessionTimeout=77000 etcd.clientPort=2379", "ZOO_MAX_CLIENT_CNXNS=99")
		c.start()
	}
	c.await("zebu", "status", "zoo1,zoo2,zoo3")
	contains(t, c.shell("echo conf | nc zoo2 2181"), "serverId=2", "maxSessionTimeout=77000", "maxClientCnxns=99")
	c.await("etcdctl", "put", "key", "value")
	contains(t, c.shell("etcdctl --command-timeout=1m get key"), "value")
}

// TestImageInKubeadmPod runs the command and the probes of kubeadm's static pod for etcd. The pod
// sets no user, and only root can read its volumes.
func TestImageInKubeadmPod(t *testing.T) {
	c, ca := newEngine(t, "node").newContainer("node"), certstest.Authority(t, "etcd-ca")
	c.volumes["/pki"] = certstest.Dir(t, certstest.Member(t, ca, "node", "127.0.0.1", "127.1.0.1"), ca)
	c.volumes["/var/lib/etcd"] = t.TempDir()
	c.shell("chmod 700 /pki /var/lib/etcd")
	server := start(t, c.command(strings.Fields(`etcd --name=node --data-dir=/var/lib/etcd
		--advertise-client-urls=https://127.1.0.1:2379 --listen-metrics-urls=http://127.0.0.1:2381
		--listen-client-urls=https://127.0.0.1:2379,https://127.1.0.1:2379
		--initial-advertise-peer-urls=https://127.1.0.1:2380 --listen-peer-urls=https://127.1.0.1:2380
		--initial-cluster=node=https://127.1.0.1:2380 --feature-gates=InitialCorruptCheck=true
		--cert-file=/pki/tls.crt --key-file=/pki/tls.key --trusted-ca-file=/pki/ca.crt
		--peer-cert-file=/pki/tls.crt --peer-key-file=/pki/tls.key --peer-trusted-ca-file=/pki/ca.crt
		--client-cert-auth=true --peer-client-cert-auth=true
		--snapshot-count=10000 --watch-progress-notify-interval=5s`)...))
	c.await("wget", "-qO-", "http://127.0.0.1:2381/readyz")
	c.await("wget", "-qO-", "http://127.0.0.1:2381/livez")
	const etcdctl = "etcdctl --cacert=/pki/ca.crt --cert=/pki/tls.crt --key=/pki/tls.key " +
		"--endpoints=https://127.0.0.1:2379 --dial-timeout=1m --command-timeout=1m "
	contains(t, c.shell(etcdctl+"put key value"), "OK")
	contains(t, c.shell(etcdctl+"snapshot save /var/lib/etcd/backup.db"), "Snapshot saved")
	server.stop()
}

// TestImageWithOtherVolumes mounts the volumes of Bitnami's and Confluent's images.
func TestImageWithOtherVolumes(t *testing.T) {
	e := newEngine(t, "bitnami", "confluent")
	bitnami := e.newContainer("bitnami", "ALLOW_ANONYMOUS_LOGIN=yes", "ZOO_PORT_NUMBER=2182")
	bitnami.volumes["/bitnami/zookeeper"] = t.TempDir()
	confluent := e.newContainer("confluent", "ZOOKEEPER_CLIENT_PORT=32181")
	confluent.volumes["/var/lib/zookeeper/data"] = t.TempDir()
	confluent.volumes["/var/lib/zookeeper/log"] = t.TempDir()
	for c, want := range map[*container]struct{ port, logs, owner string }{
		bitnami:   {"2182", "/bitnami/zookeeper/data", "1001"},
		confluent: {"32181", "/var/lib/zookeeper/log", "1000"},
	} {
		c.start()
		c.await("zkServer.sh", "status")
		c.shell("zkCli.sh -server localhost:" + want.port + " create /a")
		contains(t, c.shell("stat -c %u "+want.logs+"/version-2/log.1"), want.owner)
	}
}

// TestImageAsEtcdImages runs the default command with the variables and volumes of etcd's images.
func TestImageAsEtcdImages(t *testing.T) {
	e := newEngine(t, "bitnami", "official")
	bitnami := e.newContainer("bitnami", "ETCD_ROOT_PASSWORD=secret")
	bitnami.volumes["/bitnami/etcd"] = t.TempDir()
	official := e.newContainer("official", "ETCD_NAME=a")
	official.volumes["/var/lib/etcd"] = t.TempDir()
	bitnami.start()
	official.start()
	official.await("etcdctl", "--endpoints=bitnami:2379", "--user=root:secret", "put", "a", "b")
	bitnami.shell("test -d /bitnami/etcd/data/zebu; ! etcdctl get a")
	official.await("etcdctl", "put", "a", "b")
	official.shell("test -d /var/lib/etcd/a.etcd/zebu")
}
