package gateway_test

import (
	"context"
	"crypto/x509"
	"encoding/base64"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
	"google.golang.org/grpc/metadata"

	"zebu/internal/security/audit"
	"zebu/quorum"
	"zebu/server/gateway"
	"zebu/server/gateway/gatewaytest"
	"zebu/test/harness/must"
)

// A client that could name its caller would get its writes into the audit log as someone else's.
func TestOutsideClientCannotNameItsCaller(t *testing.T) {
	const key, address, user = gateway.CallerKey, "192.0.2.7", "someone-else"
	core, logs := observer.New(zap.InfoLevel)
	s := start(t, gatewaytest.Options{}, gateway.Options{Audit: audit.New(zap.New(core))})
	check := func(api string) {
		entries := logs.TakeAll()
		require.Len(t, entries, 1, api)
		assert.Contains(t, entries[0].Message, "ip=127.0.0.1", api)
		assert.NotContains(t, entries[0].Message, user, api)
	}

	ctx := metadata.AppendToOutgoingContext(testContext(t),
		key, address, key, user)
	must.Get(pb.NewKVClient(s.dial(t)).Put(ctx, &pb.PutRequest{Key: []byte("k")}))(t)
	check("gRPC")

	put := must.Get(http.NewRequestWithContext(testContext(t), http.MethodPost,
		"http://"+s.addr+"/v3/kv/put", strings.NewReader(`{"key": "aw=="}`)))(t)
	for _, field := range []string{address, user} {
		put.Header.Add("Grpc-Metadata-"+key,
			base64.StdEncoding.EncodeToString([]byte(field)))
	}
	must.Get(readAll(must.Get(s.web(t).Do(put))(t).Body))(t)
	check("JSON")
}

// The gRPC call names the JSON request, which is still in progress.
func TestReconfigurationIsCheckedWithTheCallersOwnCertificate(t *testing.T) {
	ca, ctx := newTestCA(t), testContext(t)
	callers, decided := make(chan string, 2), make(chan struct{})
	o := gateway.Options{TLS: ca.server()}
	o.TLS.TrustedCAFile = ca.File
	o.PermitReconfig = func(_ context.Context, _ netip.Addr, chain []*x509.Certificate) error {
		name := ""
		if len(chain) > 0 {
			name = chain[0].Subject.CommonName
		}
		callers <- name
		<-decided
		return rpctypes.ErrGRPCPermissionDenied
	}
	config := must.Get(quorum.ParseConfig(twoMembers + "version=0"))(t)
	s := start(t, gatewaytest.Options{Config: config}, o)
	web := &http.Client{Transport: &http.Transport{TLSClientConfig: ca.client("admin")}}
	defer web.CloseIdleConnections()
	cluster := pb.NewClusterClient(s.dialTLS(t, ca.client("app")))
	var calls sync.WaitGroup
	defer calls.Wait()
	defer close(decided)

	calls.Go(func() {
		resp, err := web.Post("https://"+s.addr+"/v3/cluster/member/remove", "application/json",
			strings.NewReader(`{"ID":2}`))
		if assert.NoError(t, err) {
			resp.Body.Close()
		}
	})
	assert.Equal(t, "admin", <-callers)
	calls.Go(func() {
		named := metadata.AppendToOutgoingContext(ctx, gateway.JSONCallKey, "1")
		_, err := cluster.MemberRemove(named, &pb.MemberRemoveRequest{ID: 2})
		assert.ErrorIs(t, err, rpctypes.ErrGRPCPermissionDenied)
	})
	assert.Equal(t, "app", <-callers)
}
