package etcd

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"zebu/internal/security/certs"
	"zebu/test/harness/certstest"
	"zebu/test/harness/must"
	"zebu/test/harness/peertest"
)

// TestMemberChangeWithCertificate removes members over gRPC and JSON. Only the certificate of the
// super user may do that.
func TestMemberChangeWithCertificate(t *testing.T) {
	t.Parallel()
	root := certstest.Authority(t, "root")
	dir := certstest.Dir(t, certstest.Server(t, root, "127.0.0.1"), root)
	e := withEtcd(peertest.NewEnsemble(t, "zebu", "zebu", "zebu+o", "zebu+o"))
	e.Lines = append(e.Lines, "reconfigEnabled=true", "X509AuthenticationProvider.superUser=CN=admin",
		"client.portUnification=true", "ssl.keyStore.location="+dir, "ssl.trustStore.location="+dir,
		"etcd.certFile="+dir+"/tls.crt", "etcd.keyFile="+dir+"/tls.key", "etcd.trustedCAFile="+dir+"/ca.crt")
	e.Start(1, 2, 3, 4)
	e.Digests.Poll() // while all servers are members
	url := fmt.Sprintf("https://127.0.0.1:%d", e.Member(1).EtcdPort)
	as := func(name string) *tls.Config {
		store := certs.Store{Location: certstest.Dir(t, certstest.Client(t, root, name), root)}
		o := certs.Options{Role: certs.Client, KeyStore: store, TrustStore: store}
		return must.Get(certs.New(o, zap.NewNop()))(t).ClientConfig("127.0.0.1")
	}
	overGRPC := func(ctx context.Context, name string) error {
		c := must.Get(clientv3.New(clientv3.Config{Endpoints: []string{url}, TLS: as(name), Logger: zap.NewNop()}))(t)
		defer c.Close()
		_, err := c.MemberRemove(ctx, 3)
		return err
	}
	overJSON := func(name string) string {
		web := http.Client{Transport: &http.Transport{TLSClientConfig: as(name)}}
		defer web.CloseIdleConnections()
		r := must.Get(web.Post(url+"/v3/cluster/member/remove", "application/json", strings.NewReader(`{"ID":4}`)))(t)
		defer r.Body.Close()
		return string(must.Get(io.ReadAll(r.Body))(t))
	}
	const refusal = "add ip:127.0.0.1:w to the ACL"
	assert.ErrorContains(t, overGRPC(t.Context(), "app"), refusal)
	assert.Contains(t, overJSON("app"), refusal)
	require.NoError(t, overGRPC(t.Context(), "admin"))
	assert.Contains(t, overJSON("admin"), `"members"`)
}
