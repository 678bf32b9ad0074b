package etcdtest

import (
	"fmt"
	"net/url"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/server/v3/embed"
	"go.etcd.io/etcd/server/v3/etcdserver"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"zebu/server/gateway"
	"zebu/server/gateway/gatewaytest"
	"zebu/test/harness/freeport"
	"zebu/test/harness/wait"
)

// testTimeout is the timeout of the tests. It is much longer than they normally take.
const testTimeout = 20 * time.Second

// startEtcd runs an etcd server until the test ends.
func startEtcd(t *testing.T) string {
	t.Helper()
	c := embed.NewConfig()
	c.Dir = t.TempDir()
	c.LogLevel = "error"
	c.LogOutputs = []string{"/dev/null"}
	c.UnsafeNoFsync = true
	any := url.URL{Scheme: "http", Host: "127.0.0.1:0"}
	own := url.URL{Scheme: "http", Host: freePort(t)} // its JSON gateway connects to this port
	c.ListenClientUrls, c.ListenPeerUrls = []url.URL{own}, []url.URL{any}
	c.AdvertiseClientUrls, c.AdvertisePeerUrls = []url.URL{own}, []url.URL{any}
	c.InitialCluster = c.InitialClusterFromName(c.Name)
	e, err := embed.StartEtcd(c)
	require.NoError(t, err)
	t.Cleanup(e.Close)
	select {
	case <-e.Server.ReadyNotify():
	case <-time.After(testTimeout):
		t.Fatal("etcd does not start")
	}
	awaitVersion(t, e.Server)
	return e.Clients[0].Addr().String()
}

// awaitVersion waits until the versions of the cluster and of the storage are set. etcd does that
// only after it has started to serve.
func awaitVersion(t *testing.T, s *etcdserver.EtcdServer) {
	t.Helper()
	wait.NoError(t, "etcd's versions", func() error {
		cluster, storage := s.ClusterVersion(), s.StorageVersion()
		if cluster == nil || storage == nil || !storage.Equal(*cluster) {
			return fmt.Errorf("etcd's cluster has version %v, its storage %v", cluster, storage)
		}
		return nil
	})
}

func freePort(t *testing.T) string {
	t.Helper()
	port, err := freeport.Next()
	require.NoError(t, err)
	return fmt.Sprint("127.0.0.1:", port)
}

// startGateway runs a gateway until the test ends.
func startGateway(t *testing.T) string {
	t.Helper()
	_, _, addr := gatewaytest.Serve(t, gatewaytest.Options{}, gateway.Options{})
	return addr
}

// peers starts both servers and returns their addresses.
func peers(t *testing.T) map[string]string {
	return map[string]string{"etcd": startEtcd(t), "zebu": startGateway(t)}
}

func dial(t *testing.T, addr string) *grpc.ClientConn {
	t.Helper()
	conn, err := grpc.NewClient(addr, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(64<<20), grpc.MaxCallSendMsgSize(64<<20)))
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close() })
	return conn
}

// both calls run for each server and compares the results line by line.
func both(t *testing.T, run func(t *testing.T, addr string) []string) {
	t.Helper()
	transcript := map[string][]string{}
	for name, addr := range peers(t) {
		transcript[name] = run(t, addr)
	}
	compare(t, transcript["etcd"], transcript["zebu"])
}

func compare(t *testing.T, etcd, zebu []string) {
	t.Helper()
	for i := range max(len(etcd), len(zebu)) {
		want, got := "nothing", "nothing"
		if i < len(etcd) {
			want = etcd[i]
		}
		if i < len(zebu) {
			got = zebu[i]
		}
		if want != got {
			t.Errorf("line %d:\netcd: %s\nzebu: %s", i, want, got)
		}
	}
}

// outcome formats a response, or an error with its code and text.
func outcome(resp any, err error) string {
	if err != nil {
		s, _ := status.FromError(err)
		return fmt.Sprintf("error %s: %s", s.Code(), s.Message())
	}
	return text(resp)
}

// text formats a message. Ids and terms differ between clusters, so it shows only whether they are
// set.
func text(m any) string {
	v := reflect.ValueOf(m).Elem()
	if h := v.FieldByName("Header"); h.IsValid() && !h.IsNil() {
		for _, name := range []string{"ClusterId", "MemberId", "RaftTerm"} {
			if f := h.Elem().FieldByName(name); f.Uint() != 0 {
				f.SetUint(1)
			}
		}
	}
	s := strings.TrimSpace(fmt.Sprint(m))
	return fmt.Sprintf("%s{%s}", v.Type().Name(), s)
}
