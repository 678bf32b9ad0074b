package server

import (
	"maps"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/conf"
	"zebu/internal/monitor/metrics"
	"zebu/internal/security/certs"
	"zebu/proto"
	"zebu/test/harness/certstest"
	"zebu/test/harness/memnet"
	"zebu/test/harness/wait"
	"zebu/test/harness/zktest"
)

// TestNamespaceMetrics checks that failed requests are not counted and the operations of a
// transaction are, as in ZooKeeper.
func TestNamespaceMetrics(t *testing.T) {
	s, _ := startServer(t, zktest.Config(t))
	c := dial(t, s)
	world := zk.WorldACL(zk.PermAll)
	_, err := c.Create("/app", []byte("12345"), 0, world)
	require.NoError(t, err)
	_, err = c.Multi(&zk.CreateRequest{Path: "/app/x", Acl: world}, &zk.SetDataRequest{Path: "/app", Data: []byte("1"), Version: 0})
	require.NoError(t, err)
	if _, err := c.Create("/app", nil, 0, world); err != zk.ErrNodeExists {
		t.Fatalf("got %v, want zk.ErrNodeExists", err)
	}
	if _, err := c.Create("/none/x", nil, 0, world); err != zk.ErrNoNode {
		t.Fatalf("got %v, want zk.ErrNoNode", err)
	}
	_, _, err = c.Exists("/random")
	require.NoError(t, err)
	_, _, err = c.Get("/app")
	require.NoError(t, err)
	_, _, err = c.GetACL("/app")
	require.NoError(t, err)
	for _, set := range []struct {
		name string
		of   *metrics.SummarySet
		want map[string]uint64
	}{{"write", s.env.Metrics.WritePerNamespace, map[string]uint64{"app": 3}}, {"read", s.env.Metrics.ReadPerNamespace, map[string]uint64{"app": 1}}} {
		got := map[string]uint64{}
		set.of.Each(func(key string, m *metrics.Summary) { got[key] = uint64(m.Count()) })
		if len(got) != len(set.want) || got["app"] != set.want["app"] {
			t.Errorf("%s per namespace: %v, want %v", set.name, got, set.want)
		}
	}
	app := int64(0)
	s.env.Metrics.WritePerNamespace.Each(func(_ string, m *metrics.Summary) { app = int64(m.Sum()) })
	assert.Equal(t, int64(len("/app12345"+"/app/x"+"/app1")), app, "bytes written under app")
}

func TestNamespacesAreHiddenIfClientsMustAuthenticate(t *testing.T) {
	for _, enforce := range []bool{false, true} {
		cfg := zktest.Config(t)
		cfg.Auth.Enforce, cfg.Auth.EnforceSchemes = enforce, []string{"digest"}
		s, _ := startServer(t, cfg)
		assert.Equal(t, enforce, s.env.Metrics.Registry.HidesNamespaces())
	}
}

func TestNamespacesAreHiddenIfClientsNeedACertificate(t *testing.T) {
	root := certstest.Authority(t, "root")
	store := certs.Store{Location: certstest.Dir(t, certstest.Server(t, root, "zk"), root)}
	for _, c := range []struct {
		auth   certs.ClientAuth
		plain  conf.HostPort
		hidden bool
	}{
		{certs.Want, conf.HostPort{}, false},
		{certs.Need, conf.HostPort{}, true},
		{certs.Need, conf.Address("127.0.0.1", 0), true},
		{certs.Need, conf.Address("0.0.0.0", 0), false},
	} {
		cfg := zktest.Config(t)
		cfg.Client.Addr, cfg.Client.SecureAddr = c.plain, cfg.Client.Addr
		cfg.SSL.KeyStore, cfg.SSL.TrustStore, cfg.SSL.ClientAuth = store, store, c.auth
		s, _ := startServer(t, cfg)
		assert.Equal(t, c.hidden, s.env.Metrics.Registry.HidesNamespaces(), "%+v", c)
	}
}

// TestQuotaErrorsAreCounted checks that requests that exceed a hard quota are counted by namespace.
func TestQuotaErrorsAreCounted(t *testing.T) {
	cfg := zktest.Config(t)
	cfg.Tree.EnforceQuota = true
	s, _ := startServer(t, cfg)
	r := newClient(t, s)
	for _, ns := range []string{"app", "other"} {
		for _, path := range []string{"/" + ns, "/" + ns + "/x", "/zookeeper/quota/" + ns, "/zookeeper/quota/" + ns + "/x"} {
			r.Must(1, proto.OpCreate, zktest.Create(path, 0))
		}
		r.Must(1, proto.OpCreate, &proto.CreateRequest{
			Path: "/zookeeper/quota/" + ns + "/x/zookeeper_limits",
			Data: []byte("count=-1,bytes=-1=;byteHardLimit=100;countHardLimit=2"),
			ACL:  zktest.OpenACL,
		})
		r.Must(1, proto.OpCreate, &proto.CreateRequest{
			Path: "/zookeeper/quota/" + ns + "/x/zookeeper_stats",
			Data: []byte("count=1,bytes=0"),
			ACL:  zktest.OpenACL,
		})
	}
	fails := func(code proto.ErrCode, _ []byte) {
		t.Helper()
		require.Equal(t, proto.ErrQuotaExceeded, code)
	}
	fails(r.Call(2, proto.OpSetData, zktest.Set("/app/x", make([]byte, 101))))
	r.Must(3, proto.OpCreate, zktest.Create("/app/x/1", 0))
	fails(r.Call(4, proto.OpCreate, zktest.Create("/app/x/2", 0)))
	fails(r.Call(5, proto.OpSetData, zktest.Set("/other/x", make([]byte, 101))))
	multi := proto.MultiHeader{Op: proto.OpSetData, Err: -1}
	body := zktest.Set("/app/x", make([]byte, 150)).Append(multi.Append(nil))
	r.Must(6, proto.OpMulti, rawBody((&proto.MultiHeader{Op: -1, Done: true, Err: -1}).Append(body)))

	want := map[string]int64{"app": 3, "other": 1}
	wait.Until(t, "they are counted", func() bool {
		got := map[string]int64{}
		s.env.Metrics.QuotaExceededErrorPerNamespace.Each(func(key string, m *metrics.Counter) { got[key] = m.Count() })
		return maps.Equal(got, want)
	})
}

// TestExpiredSessionsAreCounted checks that sessions closed by clients are not counted.
func TestExpiredSessionsAreCounted(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		cfg := standaloneConfig(t)
		s, _ := startServer(t, cfg)
		newClient(t, s).Must(1, proto.OpCloseSession, nil)
		zktest.Dial(t, s).Connect(1000)
		wait.Until(t, "the session is gone", func() bool { return s.sessionCount() == 0 })
		wait.Until(t, "it is counted", func() bool {
			return s.env.Metrics.StaleSessionsExpired.Count() == 1
		})
	})
}

// TestSlowSyncsAreCounted checks that syncs are counted that take longer than
// fsync.warningthresholdms.
func TestSlowSyncsAreCounted(t *testing.T) {
	cfg := zktest.Config(t)
	cfg.Log.FsyncWarn = time.Nanosecond
	s, _ := startServer(t, cfg)
	newClient(t, s).Must(1, proto.OpCreate, zktest.Create("/a", 0))
	assert.NotZero(t, s.Server().FsyncSlow, "none is counted")
}

// rawBody is the encoded body of a request.
type rawBody []byte

func (b rawBody) Append(dst []byte) []byte { return append(dst, b...) }

func TestNamespacesAreHiddenWithoutAClientPort(t *testing.T) {
	cfg := hangingConfigs(t, 1)[0]
	cfg.Client.Addr = conf.HostPort{}
	assert.True(t, startHanging(t, cfg).env.Metrics.Registry.HidesNamespaces())
}
