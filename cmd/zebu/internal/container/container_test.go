package container

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/conf"
	"zebu/conf/jaas"
	"zebu/storage"
)

// newContainer returns a container with the image's variables and some more, separated by '|'. Each
// file is PATH or PATH=TEXT. "$" stands for the root directory.
func newContainer(t *testing.T, root, environ string, files ...string) (*container, *strings.Builder) {
	t.Helper()
	for _, file := range append([]string{"/conf/.keep"}, files...) {
		name, text, _ := strings.Cut(strings.ReplaceAll(file, "$", root), "=")
		require.NoError(t, os.MkdirAll(filepath.Dir(root+name), 0o755))
		require.NoError(t, os.WriteFile(root+name, []byte(text), 0o600))
	}
	var lines []string
	for name, value := range imageDefaults {
		lines = append(lines, name+"="+value)
	}
	lines = append(lines, strings.Split(strings.ReplaceAll(environ, "$", root), "|")...)
	out := new(strings.Builder)
	return &container{variables: newVariables(lines, out), root: root}, out
}

// prepare starts a container twice, and returns its zoo.cfg, options and warnings, or the error.
func prepare(t *testing.T, environ string, files ...string) (string, error) {
	t.Helper()
	root := t.TempDir()
	var results []string
	for range 2 {
		c, out := newContainer(t, root, environ, files...)
		if err := c.prepareZooKeeper(false); err != nil {
			return "", err
		}
		env := func(name string) string { return c.values[name] }
		cfg, err := conf.Load(conf.Options{File: root + "/conf/zoo.cfg", Env: env})
		require.NoError(t, err, environ)
		text, _ := os.ReadFile(cfg.File)
		id, _ := os.ReadFile(cfg.DataDir + "/myid")
		all := string(text) + "myid=" + string(id) + env("SERVER_JVMFLAGS") + "\n" + out.String()
		results = append(results, strings.ReplaceAll(all, root, ""))
	}
	if results[0] != results[1] {
		t.Errorf("the first start has\n%s\nand the second\n%s", results[0], results[1])
	}
	return results[0], nil
}

const (
	confluentThree = "ZOOKEEPER_SERVERS=a:2888:3888;b:2888:3888;c:2888:3888"
	bitnamiUsers   = "ZOO_ENABLE_AUTH=yes|ZOO_SERVER_USERS=a,b|ZOO_SERVER_PASSWORDS=x,y"
)

func TestTranslation(t *testing.T) {
	for _, tt := range []struct {
		environ string
		files   []string
		want    string // parts of the result; after '!', parts that it must not have
	}{
		{"", nil, "dataDir=/data\n|dataLogDir=/datalog\n|server.1=localhost:2888:3888;2181|!warning"},
		{"ZOO_MY_ID=2", nil, "server.2=localhost:2888:3888;2181|myid=2"},
		{"ZOO_SERVERS=server.1=a:1:2;3 server.2=b:1:2;3|ZOO_CFG_EXTRA=tickTime=7 snapCount=9", nil,
			"server.2=b:1:2;3\n|tickTime=7\n|snapCount=9|!tickTime=2000"},
		{confluentThree + "|ZOOKEEPER_SERVER_ID=3|ZOOKEEPER_CLIENT_PORT=22181", nil,
			"server.3=c:2888:3888\n|clientPort=22181|myid=3|tickTime=3000|initLimit=10|syncLimit=5"},
		{"ZOOKEEPER_SECURE_CLIENT_PORT=2182|ZOOKEEPER_SSL_KEYSTORE_LOCATION=/k|ZOOKEEPER_SSL_CLIENT_AUTH=none",
			nil, "secureClientPort=2182|ssl.keyStore.location=/k|ssl.clientAuth=none|!2181"},
		{"ZOOKEEPER_CLIENT_PORT_ADDRESS=127.0.0.1", nil, "clientPort=2181|!;2181"},
		{"KAFKA_OPTS=-Da=b|SERVER_JVMFLAGS=-Da=c|ZOOKEEPER_JUTE_MAX_BUFFER=9999", nil,
			"-Djute.maxbuffer=9999 -Da=b -Da=c"},
		{"ZOO_SERVER_ID=5|ZOO_SERVERS=0.0.0.0:2888:3888::5, b:2888:3888::7,c:1:2:observer::9|ZOO_PORT_NUMBER=3000",
			nil, "server.5=0.0.0.0:2888:3888;3000|server.9=c:1:2:observer;3000|myid=5|srvr,mntr"},
		{"ZOO_TLS_CLIENT_ENABLE=true|ZOO_TLS_CLIENT_KEYSTORE_FILE=/k|ZOO_TLS_CLIENT_KEYSTORE_PASSWORD_FILE=$/p|" +
			"ZOO_TLS_CLIENT_AUTH=none", []string{"/p=\ufeffsécret\r\n"},
			"secureClientPort=3181|ssl.keyStore.location=/k\n|ssl.keyStore.password=s\\u00e9cret\n"},
		{bitnamiUsers, nil, "authProvider.1=|SASLAuth=true|login.config=/conf/zoo_jaas.conf"},
		{bitnamiUsers + "|ZOO_CFG_sessionRequireClientSASLAuth=false", nil, "SASLAuth=false"},
		{"ZOO_ENABLE_AUTH=no|ZOO_SERVER_USERS=a", nil, "ZOO_SERVER_USERS has no effect|!authProvider"},
		{"ZOO_ENABLE_ADMIN_SERVER=no|ZOO_CFG_admin_idleTimeout=5", nil, "enableServer=false|admin.idleTimeout=5"},
		{"ZOO_HEAP_SIZE=1|ZOOKEEPER_NEW=1|ZOOKEEPER_SASL_ENABLED=false", nil,
			"ZOO_HEAP_SIZE has no|ZOOKEEPER_NEW has no|ZOOKEEPER_SASL_ENABLED has no"},
		{"ZOO_PORT=tcp://10.0.0.1:1|ZOOKEEPER_CLIENT_PORT=tcp://10.0.0.1:1|ZOOKEEPER_SERVICE_PORT_TLS=1|" +
			"ZOOKEEPER_QUORUM_PORT_2888_TCP_ADDR=10.0.0.1|SERVER_COUNT=1", nil, ";2181|!warning"},
		{"ZOO_DATADIR_AUTOCREATE_DISABLE=1", nil, "!warning"},
		{"ZOO_PORT=2182", nil, ";2181|ZOO_PORT has no effect|!2182"},
		{"ZOO_PORT=2182|ZOO_SERVERS=server.1=a:1:2;3 server.2=b:1:2;3", nil, "!2182"},
		{"ZOO_PORT=2182|ZOO_SERVERS=server.1=a:1:2 server.2=b:1:2", nil, "clientPort=2182"},
		{"ZOO_SERVERS=server.1=a:1:2 server.2=b:1:2", nil, "clientPort=2181|ruok"},
		{bitnamiUsers + "|ZOO_CLIENT_USER=a|ZOO_CLIENT_PASSWORD=x", nil, "!warning"},
		{"KAFKA_OPTS=-Dzookeeper.admin.enableServer=false", nil, "!enableServer=true"},
		{"ZOO_MY_ID=1|ZOO_RECONFIG_ENABLED=true", nil, "reconfigEnabled=true|!127.0.0.1|!mntr"},
		{"ZOO_CFG_snapCount_FILE=$/n", []string{"/n=7"}, "snapCount=7|!FILE"},
		{"ALLOW_ANONYMOUS_LOGIN=yes|ALLOW_NONE_AUTHENTICATION=yes", nil, "ALLOW_NONE_AUTHENTICATION has no"},
		{"ZOO_STORE_PASSWORD=x|JVMFLAGS=-Dzookeeper.ssl.keyStore.password=x", nil, "!warning"},

		{"ZOO_DATA_DIR=$/var/lib/zookeeper/data",
			[]string{"/var/lib/zookeeper/data/version-2/snapshot.0", "/var/lib/zookeeper/log/version-2/log.1"},
			"dataLogDir=/var/lib/zookeeper/log\n"},
		{"ZOO_DATA_DIR=$/var/lib/zookeeper/data",
			[]string{"/var/lib/zookeeper/data/version-2/snapshot.0", "/datalog/version-2/log.1"},
			"dataLogDir=/datalog\n"},
		{"ZOO_DATA_DIR=$/bitnami/zookeeper/data", []string{"/bitnami/zookeeper/data/version-2/log.1"},
			"dataLogDir=/bitnami/zookeeper/data\n"},
		{"", []string{"/var/lib/zookeeper/version-2/log.1"}, "dataDir=/var/lib/zookeeper\n"},
		{"", []string{"/zookeeper/data/version-2/snapshot.0", "/zookeeper/txns/version-2/log.1"},
			"dataDir=/zookeeper/data\n|dataLogDir=/zookeeper/txns\n"},
		{"", []string{"/bitnami/zookeeper/.keep"}, "dataLogDir=/bitnami/zookeeper/data\n|myid=1"},
		{"", []string{"/bitnami/zookeeper/.keep", "/data/version-2/snapshot.0"}, "dataDir=/data\n"},
		{"ZOO_DATA_DIR=$/mine", []string{"/bitnami/zookeeper/data/version-2/log.1"}, "dataDir=/mine\n"},
		{"", []string{"/var/lib/zookeeper/data/version-2/snapshot.0", "/var/lib/zookeeper/log/version-2/log.1"},
			"dataDir=/var/lib/zookeeper/data\n|dataLogDir=/var/lib/zookeeper/log\n"},
		{"", []string{"/var/lib/zookeeper/data/.keep"}, "dataLogDir=/var/lib/zookeeper/data/log\n"},
		{"", []string{"/opt/zookeeper-3.4.13/data/.keep"}, "dataDir=/opt/zookeeper-3.4.13/data\n"},
		{"ZOO_SERVER_ID=2", []string{"/opt/bitnami/zookeeper/conf/zoo.cfg=dataDir=$/bitnami/zookeeper/data\nclientPort=7\n"},
			"clientPort=7\n|myid=2"},
		{"ZOO_SERVERS=server.1=a:1:2;3 server.2=b:1:2;3", []string{"/conf/zoo.cfg=dataDir=$/data\nclientPort=7\n"},
			"ZOO_SERVERS has no effect"},
	} {
		got, err := prepare(t, tt.environ, tt.files...)
		for part := range strings.SplitSeq(tt.want, "|") {
			part, absent := strings.CutPrefix(part, "!")
			if err != nil || strings.Contains(got, part) == absent {
				t.Errorf("%s %q: wrong about %q: %v\n%s", tt.environ, tt.files, part, err, got)
			}
		}
	}
}

// TestRefusals checks that the error names what cannot be obeyed.
func TestRefusals(t *testing.T) {
	standalone := []string{"/conf/zoo.cfg=dataDir=$/data\nclientPort=2181\n"}
	for _, tt := range []struct {
		environ string
		files   []string
		want    string
	}{
		{confluentThree, nil, "needs ZOOKEEPER_SERVER_ID"},
		{confluentThree + "|ZOOKEEPER_SERVER_ID=2", standalone, "ZOOKEEPER_SERVERS would have no effect"},
		{confluentThree + "|ZOOKEEPER_SERVER_ID=2", []string{"/data/myid=1"}, "ZOOKEEPER_SERVER_ID is 2"},
		{bitnamiUsers, standalone, "ZOO_ENABLE_AUTH would have no effect"},
		{"ZOO_MY_ID=1|ZOO_SERVER_ID=2", nil, "ZOO_MY_ID and ZOO_SERVER_ID"},
		{"ZOO_PORT_NUMBER=1|ZOOKEEPER_CLIENT_PORT=2", nil, "ZOO_PORT_NUMBER and ZOOKEEPER_CLIENT_PORT"},
		{"ZOO_SERVERS=a,b,c", nil, "ZOO_SERVERS"},
		{"ZOO_ENABLE_AUTH=yes", nil, "needs ZOO_SERVER_USERS"},
		{"ZOO_ENABLE_AUTH=on", nil, "expected yes or no"},
		{bitnamiUsers + ",z", nil, "the same number"},
		{"ZOO_ENABLE_QUORUM_AUTH=yes", nil, "ZOO_QUORUM_LEARNER_USER"},
		{"ZOO_SERVER_USERS=a", nil, "without ZOO_ENABLE_AUTH"},
		{"ZOO_TLS_QUORUM_KEYSTORE_FILE=/k", nil, "without ZOO_TLS_QUORUM_ENABLE"},
		{"ALLOW_ANONYMOUS_LOGIN=no", nil, "ALLOW_ANONYMOUS_LOGIN"},
		{"ZOO_SERVERS_FILE=$/missing", nil, "ZOO_SERVERS_FILE"},
		{"ZOOKEEPER_SSL_KEYSTORE_FILENAME=k", nil, "ZOOKEEPER_SSL_KEYSTORE_FILENAME configures"},
		{"ZOOKEEPER_SASL_ENABLED=true", nil, "ZOOKEEPER_SASL_ENABLED configures"},
		{"ZOO_MY_ID=1|ETCD_ROOT_PASSWORD=x", nil, "ETCD_ROOT_PASSWORD configures"},
		{"ZOOKEEPER_TICK_TIME=1\nskipACL=yes", nil, "line break"},
		{"SERVER_COUNT=3", nil, "SERVER_COUNT configures"},
		{"ADDITIONAL_ZOOKEEPER_1=server.1=a:1:2", nil, "ADDITIONAL_ZOOKEEPER_1 configures"},
		{"", []string{"/data/version-2/log.1", "/bitnami/zookeeper/data/version-2/log.1"}, "both"},
		{"", []string{"/var/lib/zookeeper/data/version-2/snapshot.0"}, "/var/lib/zookeeper/log with"},
	} {
		_, err := prepare(t, tt.environ, tt.files...)
		assert.ErrorContains(t, err, tt.want, "%s %q", tt.environ, tt.files)
	}
}

// TestVariablesOfScripts checks that the variables that the user's scripts read are not refused.
func TestVariablesOfScripts(t *testing.T) {
	root := t.TempDir()
	for file, script := range map[string]string{
		"/start.sh":      "for i in $(seq $ZK_REPLICAS); do :; done",
		"/conf/java.env": "SERVER_JVMFLAGS=-Dpassword=${ZOO_STORE_PASSWORD}",
	} {
		newContainer(t, root, "", file)
		require.NoError(t, os.WriteFile(root+file, []byte(script), 0o600))
	}
	c, _ := newContainer(t, root, "ZK_REPLICAS=3|ZOO_STORE_PASSWORD=x|ZOO_USERS=a|ZOO_USER=b")
	c.readScripts("bash", "-c", "echo $ZOO_USERS; "+root+"/start.sh")
	if c.prepareZooKeeper(false) == nil || len(c.problems) != 1 ||
		!strings.HasPrefix(c.problems[0], "ZOO_USER configures") {
		t.Errorf("%q, want only a problem with ZOO_USER", c.problems)
	}
}

// TestDataKeepsItsUser checks that a stray variable of Bitnami's does not take the data from the
// official image's user.
func TestDataKeepsItsUser(t *testing.T) {
	c, _ := newContainer(t, t.TempDir(), "ZOO_SNAPCOUNT=9", "/data/version-2/log.1")
	if err := os.Chown(c.path("/data/version-2"), officialUser.uid, -1); err != nil || os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	assert.False(t, c.describeZooKeeper(c.findVolumes()).isBitnami,
		"the server would run as Bitnami's user")
}

func TestUsers(t *testing.T) {
	const password = `a"b\c`
	c, _ := newContainer(t, t.TempDir(), "ZOO_ENABLE_AUTH=yes|ZOO_SERVER_USERS=a@x b|"+
		"ZOO_SERVER_PASSWORDS=x;"+password+"|ZOO_ENABLE_QUORUM_AUTH=yes|ZOO_QUORUM_SERVER_USERS=q|"+
		"ZOO_QUORUM_SERVER_PASSWORDS=r|ZOO_QUORUM_LEARNER_USER=q|ZOO_QUORUM_LEARNER_PASSWORD=r")
	file, err := jaas.Parse("users", []byte(c.describeZooKeeper(c.findVolumes()).jaas))
	require.NoError(t, err)
	require.NoError(t, c.err())
	users := file["Server"].Users()
	user, secret, _ := file["QuorumLearner"].Login()
	assert.Equal(t, "x", users["a@x"])
	assert.Equal(t, password, users["b"])
	assert.Equal(t, secret, file["QuorumServer"].Users()[user])
}

func TestEtcd(t *testing.T) {
	for _, tt := range []struct {
		environ, flag string
		files         []string
		want          string // parts of the variables and problems, or "ZooKeeper"
	}{
		{"ETCD_ENDPOINTS=a|ETCD_PORT=tcp://10.0.0.1:2379", "", nil, "ZooKeeper"},
		{"ETCD_NAME=a|ZOO_MY_ID=1", "", nil, "ZooKeeper"},
		{"ETCD_NAME=a", "", nil, "ETCD_NAME=a|!ETCD_LISTEN|!ETCD_DATA_DIR"},
		{"ALLOW_NONE_AUTHENTICATION=yes", "", []string{"/bitnami/etcd/.keep"},
			"ETCD_LISTEN_CLIENT_URLS=http://0.0.0.0:2379|ETCD_DATA_DIR=/bitnami/etcd/data"},
		{"ALLOW_NONE_AUTHENTICATION=yes", "--listen-client-urls=x", nil, "!ETCD_LISTEN|ETCD_DATA_DIR=/data/etcd"},
		{"ETCD_CFG_CLIENT_CERT_FILE=c|ETCD_CFG_CLIENT_CERT_AUTH=true|ETCD_CFG_PEER_KEY_FILE=k", "", nil,
			"ETCD_CERT_FILE=c|ETCD_CLIENT_CERT_AUTH=true|ETCD_PEER_KEY_FILE=k|!ETCD_CFG"},
		{"ETCD_ROOT_PASSWORD_FILE=$/p", "", []string{"/p=secret\n"}, "password=secret\n|!ETCD_ROOT"},
		{"ALLOW_NONE_AUTHENTICATION=yes", "", []string{"/bitnami/zookeeper/data/version-2/log.1"}, "ZooKeeper"},
		{"ALLOW_NONE_AUTHENTICATION=yes", "", []string{"/default.etcd/member"}, "ETCD_DATA_DIR=default.etcd"},
		{"ETCD_NAME=a", "", []string{"/bitnami/etcd/.keep", "/data/etcd/member"}, "ETCD_DATA_DIR=/data/etcd"},
		{"ETCD_NAME=a", "", []string{"/bitnami/etcd/data/member", "/a.etcd/member"}, "both a.etcd and"},
		{"ALLOW_NONE_AUTHENTICATION=no", "", nil, "ETCD_ROOT_PASSWORD must be set"},
		{"ETCD_ROOT_PASSWORD=x", "", []string{"/opt/bitnami/etcd/conf/etcd.yaml"}, "cannot be combined"},
		{"ETCD_NAME=a|ETCD_START_FROM_SNAPSHOT=yes", "", nil, "ETCD_START_FROM_SNAPSHOT is not"},
	} {
		c, _ := newContainer(t, t.TempDir(), tt.environ, tt.files...)
		t.Chdir(c.root)
		got := "ZooKeeper"
		if c.wantsEtcd() {
			got = "password=" + c.prepareEtcd([]string{"etcd", tt.flag}) + "\n"
			got = strings.ReplaceAll(got+strings.Join(append(c.environ(), c.problems...), "\n"), c.root, "")
		}
		for part := range strings.SplitSeq(tt.want, "|") {
			part, absent := strings.CutPrefix(part, "!")
			assert.NotEqual(t, absent, strings.Contains(got, part),
				"%s: wrong about %q:\n%s", tt.environ, part, got)
		}
	}
}

func TestVolumesOfRunningServer(t *testing.T) {
	root := t.TempDir()
	store, err := storage.Open(storage.DefaultOptions(root + "/data"))
	require.NoError(t, err)
	defer store.Close()
	for _, starts := range []bool{true, false} {
		c, _ := newContainer(t, root, "")
		c.startsServer = starts
		if err := c.prepareZooKeeper(false); (err != nil) != starts {
			t.Errorf("got %v, want an error: %t", err, starts)
		}
		if exists(root + "/data/myid") {
			t.Error("myid was written, want no change")
		}
	}
}
