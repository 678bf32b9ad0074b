package gateway_test

import (
	"encoding/base64"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
	"google.golang.org/grpc/metadata"

	"zebu/internal/security/audit"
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
