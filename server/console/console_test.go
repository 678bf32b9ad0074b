package console

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.uber.org/zap"

	"zebu/conf"
	"zebu/internal/client"
	"zebu/internal/security/etcdauth"
	"zebu/mvcc"
	"zebu/proto"
	"zebu/server"
	"zebu/server/gateway"
	"zebu/server/gateway/gatewaytest"
	"zebu/test/harness/must"
)

// fixture is a standalone server with its console.
type fixture struct {
	Options
	t   *testing.T
	web *httptest.Server
	zk  *client.Client // has the identity of asOwner

	node *etcdNode
}

type (
	headers map[string]string
	object  map[string]any
)

var (
	asOwner    = headers{"Authorization": "digest owner:sécret€"}
	asGuest    = headers{"Authorization": "digest guest:guest"}
	creatorACL = []proto.ACL{{Perms: proto.PermAll, ID: proto.ID{Scheme: "auth"}}}
)

type etcdNode struct {
	*server.Server
	watchedOldValues atomic.Bool
	cancelsWatches   atomic.Bool
	afterNextWrite   atomic.Pointer[func()]
}

func (n *etcdNode) Propose(
	ctx context.Context, r mvcc.Record,
) (mvcc.Result, *mvcc.Values, error) {
	if f := n.afterNextWrite.Swap(nil); f != nil {
		defer (*f)()
	}
	return n.Server.Propose(ctx, r)
}

func (n *etcdNode) OpenWatches() gateway.Watches { return etcdWatches{n.Server.OpenWatches(), n} }
func (*etcdNode) Metrics(io.Writer) error        { return nil }

type etcdWatches struct {
	gateway.Watches
	node *etcdNode
}

func (w etcdWatches) Create(r *pb.WatchCreateRequest) {
	w.node.watchedOldValues.CompareAndSwap(false, r.PrevKv)
	w.Watches.Create(r)
	if w.node.cancelsWatches.Load() {
		w.Cancel(r.WatchId)
	}
}

func start(t *testing.T, adjust ...func(*Options)) *fixture {
	c := conf.Default()
	c.DataDir = t.TempDir()
	c.DataLogDir, c.Log.PreAlloc, c.Log.ForceSync = c.DataDir, 1<<20, false
	c.Client.Addr, c.Etcd.Addr = conf.Address("127.0.0.1", 0), conf.Address("127.0.0.1", 0)
	c.Admin.Anonymous, c.Admin.SuperOnly = conf.AnonymousAllow, false
	f := &fixture{t: t, Options: Options{Config: c, Log: zap.NewNop()}}
	for _, a := range adjust {
		a(&f.Options)
	}
	keeper, err := etcdauth.New(etcdauth.Options{Tokens: "simple", Log: f.Log})
	require.NoError(t, err)
	f.Server, err = server.New(server.Options{Config: c, Log: f.Log, Authority: keeper.Authority})
	require.NoError(t, err)
	f.node = &etcdNode{Server: f.Server}
	api, err := gateway.New(gatewaytest.WithDefaults(gateway.Options{
		Node:           f.node,
		Log:            f.Log,
		Authenticator:  keeper.Authenticator(f.node),
		RequestTimeout: time.Minute,
		Audit:          f.Server.AuditLog(),
		Limits:         f.Server.Limits(),
		Admission:      f.Server.Admission(),
		Traffic:        f.Server.Traffic(),
	}))
	require.NoError(t, err)
	f.Etcd, f.Guard = api.LocalConn(), f.Server.NewGuard(nil)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- f.Server.Run(ctx) }()
	f.web = httptest.NewServer(New(f.Options))
	f.zk, err = client.New(client.Options{Servers: f.Server.Addr().String()})
	require.NoError(t, err)
	t.Cleanup(func() {
		f.zk.Close(ctx)
		api.Stop(ctx)
		cancel()
		f.web.Close()
		require.NoError(t, <-done)
	})
	require.NoError(t, f.zk.AddAuth(ctx, "digest", []byte("owner:sécret€")))
	return f
}

func (f *fixture) create(path, data string, acl ...proto.ACL) {
	f.t.Helper()
	if acl == nil {
		acl = client.OpenACL()
	}
	_, _, err := f.zk.Create(f.t.Context(), client.Create{Path: path, Data: []byte(data), ACL: acl})
	require.NoError(f.t, err)
}

func (f *fixture) wantData(path, want string) {
	f.t.Helper()
	if data, _, err := f.zk.Get(f.t.Context(), path, false); err != nil || string(data) != want {
		f.t.Fatalf("%s contains %q (%v), want %q", path, data, err, want)
	}
}

func (f *fixture) put(key, value string) {
	f.t.Helper()
	must.Get(pb.NewKVClient(f.Etcd).Put(f.t.Context(),
		&pb.PutRequest{Key: []byte(key), Value: []byte(value)}))(f.t)
}

func (f *fixture) post(h headers, name string, in object) *http.Response {
	f.t.Helper()
	body, _ := json.Marshal(in)
	r, err := http.NewRequestWithContext(f.t.Context(),
		"POST", f.web.URL+"/api/"+name, bytes.NewReader(body))
	require.NoError(f.t, err)
	for key, value := range h {
		r.Header.Set(key, value)
	}
	r.Host = h["Host"]
	resp, err := (&http.Client{Timeout: 2 * time.Minute}).Do(r)
	require.NoError(f.t, err)
	return resp
}

// want makes a call and looks for texts in the answer. A text after "!" must be absent.
func (f *fixture) want(h headers, name string, in object, code int, texts ...string) []byte {
	f.t.Helper()
	resp := f.post(h, name, in)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != code {
		f.t.Fatalf("%s: status %d, want %d: %s (%v)", name, resp.StatusCode, code, body, err)
	}
	for _, text := range texts {
		if part, absent := strings.CutPrefix(text, "!"); bytes.Contains(body, []byte(part)) == absent {
			f.t.Fatalf("%s: want %s in %s", name, text, body)
		}
	}
	return body
}

func get[T any](f *fixture, h headers, name string, in object) (out T) {
	f.t.Helper()
	require.NoError(f.t, json.Unmarshal(f.want(h, name, in, 200), &out))
	return out
}
