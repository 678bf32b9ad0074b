package container

import (
	"context"
	"fmt"
	"net"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/client/pkg/v3/types"
	"google.golang.org/grpc"

	"zebu/conf/etcdflags"
	"zebu/internal/client/fourletter"
	"zebu/test/harness/certstest"
	"zebu/test/harness/freeport"
	"zebu/test/harness/wait"
)

func TestChartLocksNoClientOutUnannounced(t *testing.T) {
	const dir = "/bitnami/zookeeper/data/version-2/"
	const choice = "ZOO_CFG_sessionRequireClientSASLAuth"
	check := func(environ string, files ...string) (string, error) {
		c, out := newContainer(t, t.TempDir(), bitnamiUsers+environ, files...)
		c.isRunScript = true
		err := c.prepareZooKeeper(false)
		return out.String(), err
	}
	_, err := check("", dir+"log.1")
	assert.ErrorContains(t, err, choice, "with ZooKeeper's data")
	for _, files := range [][]string{nil, {dir + "log.1", dir + "copy.historyEnd"}} {
		out, err := check("", files...)
		assert.NoError(t, err, files)
		assert.Contains(t, out, choice, files)
	}
	for _, value := range []string{"true", "false"} {
		out, err := check("|"+choice+"="+value, dir+"log.1")
		assert.NoError(t, err, value)
		assert.Empty(t, out, value)
	}
}

// The chart's probes pass without a quorum, so only an exit stalls its rollout.
func TestChartPodNeedsItsHostInItsCertificate(t *testing.T) {
	ca := certstest.Authority(t, "root")
	store := func(host string) string {
		return filepath.ToSlash(certstest.Dir(t, certstest.Member(t, ca, host), ca))
	}
	good, bad := store("*.zk"), store("other")
	const keys, auth = "|ZOO_TLS_QUORUM_KEYSTORE_FILE=", "|ZOO_TLS_QUORUM_CLIENT_AUTH="
	badClient := keys + good + "|ZOO_CFG_ssl_quorum_client_keyStore_location=" + bad
	check := func(more string, isChart bool) error {
		c, _ := newContainer(t, t.TempDir(), "ZOO_SERVER_ID=2|ZOO_SERVERS=a.zk:1:2,b.zk:1:2|"+
			"ZOO_TLS_QUORUM_ENABLE=true|ZOO_TLS_QUORUM_TRUSTSTORE_FILE="+good+keys+bad+more)
		c.isRunScript = isChart
		return c.prepareZooKeeper(false)
	}
	for _, more := range []string{"", auth + "none", badClient} {
		assert.Regexp(t, "is for other; expected b.zk.*ZOO_CFG_ssl_quorum_hostnameVerification",
			check(more, true), more)
	}
	for _, more := range []string{
		keys + good,
		"|ZOO_CFG_ssl_quorum_hostnameVerification=false",
		"|JVMFLAGS=-Dzookeeper.ssl.quorum.hostnameVerification=false",
		"|ZOO_CFG_portUnification=true",
		"|ZOO_CFG_sslQuorum=false",
		"|ZOO_SERVERS=a.zk:1:2,0.0.0.0:1:2",
		"|ZOO_SERVERS=server.2=b.zk:1:2;3|ZOO_STANDALONE_ENABLED=false",
		badClient + auth + "none",
		badClient + "|ZOO_CFG_ssl_quorum_clientHostnameVerification=false",
	} {
		assert.NoError(t, check(more, true), more)
	}
	assert.NoError(t, check("", false), "the others may have another line for it")
}

func TestScriptsRejectBadVariables(t *testing.T) {
	for _, tt := range []struct{ script, environ, want string }{
		{"zookeeper/healthcheck.sh", "ZOO_HC_TIMEOUT=soon", "expected a number of seconds"},
		{"etcd/preupgrade.sh", "ETCD_INITIAL_CLUSTER=a=b", "ETCD_INITIAL_CLUSTER"},
		{"etcd/preupgrade.sh", "ETCD_INITIAL_CLUSTER_FILE=$/none", "ETCD_INITIAL_CLUSTER_FILE"},
		{"other.sh", "", "is not a program"},
	} {
		c, _ := newContainer(t, t.TempDir(), tt.environ)
		assert.ErrorContains(t, c.runScript(t.Context(), tt.script, nil), tt.want)
	}
}

// fakeCluster records which of its members are removed.
type fakeCluster struct {
	pb.ClusterClient
	removed []uint64
}

func (*fakeCluster) MemberList(
	context.Context, *pb.MemberListRequest, ...grpc.CallOption,
) (*pb.MemberListResponse, error) {
	return &pb.MemberListResponse{Members: []*pb.Member{
		{ID: 1, Name: "e-1"},
		{ID: 2, PeerURLs: []string{"http://e-2:2380"}},
		{ID: 3, PeerURLs: []string{"http://e-3:2380"}},
		{ID: 10, Name: "e-10"},
	}}, nil
}

func (f *fakeCluster) MemberRemove(
	_ context.Context, r *pb.MemberRemoveRequest, _ ...grpc.CallOption,
) (*pb.MemberRemoveResponse, error) {
	f.removed = append(f.removed, r.ID)
	return &pb.MemberRemoveResponse{}, nil
}

func TestJobRemovesOnlyUnwantedMembers(t *testing.T) {
	for list, want := range map[string][]uint64{
		"e-1=http://e-1:2379,e-2=http://e-2:2379": {3, 10},
		"other=http://other:2379":                 nil,
	} {
		wanted, err := types.NewURLsMap(list)
		require.NoError(t, err)
		c, _ := newContainer(t, t.TempDir(), "")
		var cluster fakeCluster
		err = c.removeUnwanted(t.Context(), &cluster, wanted)
		assert.Equal(t, want == nil, err != nil, "%s: %v", list, err)
		assert.Equal(t, want, cluster.removed, list)
	}
}

func TestChartWithOwnFileDeniesAnonymousUsers(t *testing.T) {
	const file = bitnamiConfDir + "/zoo.cfg=dataDir=$/data\nclientPort=7\n"
	for line, want := range map[string]string{"": "deny", "zebu.admin.anonymous=allow": "allow"} {
		c, _ := newContainer(t, t.TempDir(), "ZEBU_SOURCED_DIR=$/conf", file+line)
		c.isRunScript = true
		require.NoError(t, c.prepareZooKeeper(false))
		assert.Equal(t, want, c.config().Admin.Anonymous)
	}
}

func TestRecoveryInNewContainer(t *testing.T) {
	for _, environ := range []string{"", confluentThree + "|ZOOKEEPER_SERVER_ID=1"} {
		c, _ := newContainer(t, t.TempDir(), environ, "/data/version-2/snapshot.0")
		file := c.path("/conf/zoo.cfg")
		require.NoError(t, c.prepareCommand([]string{"zebu", "version"}))
		require.NoFileExists(t, file)
		require.NoError(t, c.prepareCommand([]string{"zebu", "recover", "--accept-loss", "-c", file}))
		assert.FileExists(t, file)
		assert.Equal(t, environ == "", exists(c.path("/datalog/version-2")), environ)
	}
}

func TestNewPodsAreNoQuorumWithoutTheFirst(t *testing.T) {
	port, err := freeport.NextRange(7)
	require.NoError(t, err)
	addr := func(i int) string { return fmt.Sprint("127.0.0.1:", port+i) }
	start := func(id int, files ...string) (done chan struct{}) {
		environ := fmt.Sprintf("ZOO_SERVER_ID=%d|ZOO_PORT_NUMBER=%d|ZOO_SERVERS=", id, port+6)
		for i := range 3 {
			environ += fmt.Sprintf("%s:%d ", addr(3+i), port+i)
		}
		c, _ := newContainer(t, t.TempDir(), environ, files...)
		require.NoError(t, c.prepareZooKeeper(false))
		cfg := c.config()
		cfg.Client.Addr.Host, done = "127.0.0.1", make(chan struct{})
		go func() {
			defer close(done)
			c.awaitFirstPod(t.Context(), cfg)
		}()
		return done
	}
	<-start(1)
	<-start(2)
	<-start(3, "/datalog/version-2/log.100000001")
	done := start(3, "/data/version-2/snapshot.0")
	wait.Until(t, "the waiting pod's response to a probe", func() bool {
		response, _ := fourletter.Ask(t.Context(), new(net.Dialer).DialContext, addr(6), "ruok")
		return response == "imok"
	})
	election, err := net.Listen("tcp", addr(0))
	require.NoError(t, err)
	defer election.Close()
	<-done
}

// Only the server can tell whether it can convert that data, so the pod waits for no other one.
func TestPodWithDataOfEtcdStarts(t *testing.T) {
	root := t.TempDir()
	c, out := newContainer(t, root, "A=1", "/etcd/member/snap/db")
	flags := &etcdflags.Flags{Name: "b", DataDir: root + "/etcd"}
	flags.InitialCluster = types.URLsMap{"a": nil, "b": nil}
	p := &etcdPod{container: c, flags: flags, peers: new(etcdPeers)}
	require.NoError(t, p.admit(t.Context()))
	assert.Contains(t, out.String(), "the volume has etcd's data")
}

func TestPodDoesNotTakeATombstoneForDataOfEtcd(t *testing.T) {
	root := t.TempDir()
	c, _ := newContainer(t, root, "A=1", "/etcd/member/snap")
	flags := &etcdflags.Flags{Name: "b", DataDir: root + "/etcd"}
	flags.InitialCluster = types.URLsMap{"a": nil, "b": nil}
	p := &etcdPod{container: c, flags: flags, peers: new(etcdPeers)}
	assert.Error(t, p.admit(t.Context()), "it must look for its cluster")
}
