package etcdtest

import (
	"errors"
	"maps"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/client/pkg/v3/transport"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/embed"

	"zebu/proto"
	"zebu/server/gateway/gatewaytest"
	"zebu/storage/treecopy"
)

// TestTLS copies to and from an etcd server with authentication that requires client certificates.
// The client authenticates once with a user name and password, and once with the common name of its
// certificate.
func TestTLS(t *testing.T) {
	authority, err := gatewaytest.NewAuthority(t.TempDir(), "ca")
	require.NoError(t, err)
	issue := func(name, commonName string) (cert, key string) {
		t.Helper()
		cert, key, err := authority.Issue(name, commonName)
		require.NoError(t, err)
		return cert, key
	}
	c := embed.NewConfig()
	c.ClientTLSInfo.TrustedCAFile, c.ClientTLSInfo.ClientCertAuth = authority.File, true
	c.ClientTLSInfo.CertFile, c.ClientTLSInfo.KeyFile = issue("server", "server")
	addr := serveEtcd(t, c, "https")
	unnamed := &treecopy.TLS{CACert: authority.File}
	unnamed.Cert, unnamed.Key = issue("unnamed", "")
	joe := &treecopy.TLS{CACert: authority.File}
	joe.Cert, joe.Key = issue("joe", "joe")
	secure, err := transport.TLSInfo{TrustedCAFile: unnamed.CACert, CertFile: unnamed.Cert, KeyFile: unnamed.Key}.ClientConfig()
	require.NoError(t, err)
	e := etcdClient(t, clientv3.Config{Endpoints: []string{addr}, TLS: secure})
	ctx := t.Context()
	for _, user := range []string{"root", "joe"} {
		_, err := e.UserAdd(ctx, user, "secret")
		_, gerr := e.UserGrantRole(ctx, user, "root")
		err = errors.Join(err, gerr)
		require.NoError(t, err)
	}
	_, err = e.AuthEnable(ctx)
	require.NoError(t, err)
	z, zebu := startZebu(t)
	for _, path := range []string{"/tree", "/tree/a", "/tree/a/b"} {
		create(t, z, path, path, proto.Persistent)
	}
	for i, login := range []struct {
		user, password string
		tls            *treecopy.TLS
	}{{"root", "secret", unnamed}, {"", "", joe}} {
		back := []string{"/back", "/again"}[i]
		o := options(t, zebu+"/tree", "etcds://"+addr+back)
		o.Destination.User, o.Destination.Password, o.Destination.TLS = login.user, login.password, login.tls
		p, bad := run(t, o, false)
		assert.EqualValues(t, 3, p.Created, "as %q", login.user)
		assert.Empty(t, bad, "as %q", login.user)
		there := o.Destination
		o = options(t, "etcds://"+addr+back, zebu+back)
		o.Source = there
		run(t, o, false)
		if got, want := nodes(t, z, back), nodes(t, z, "/tree"); !maps.Equal(got, want) {
			t.Errorf("as %q: %q is back, want %q", login.user, got, want)
		}
	}
	o := options(t, zebu+"/tree", "etcds://"+addr)
	for text, d := range map[string]treecopy.Location{
		rpctypes.ErrPermissionDenied.Error(): {TLS: unnamed}, // the certificate has no common name
		rpctypes.ErrAuthFailed.Error():       {TLS: unnamed, User: "root", Password: "wrong"},
		"certificate required":               {TLS: &treecopy.TLS{CACert: authority.File}},
		"unknown authority":                  {TLS: &treecopy.TLS{}},
		"write etcds://":                     {},
	} {
		o.Destination.User, o.Destination.Password, o.Destination.TLS = d.User, d.Password, d.TLS
		m, err := treecopy.Open(ctx, o)
		var end *treecopy.EndError
		if !errors.As(err, &end) || !end.Destination || !strings.Contains(err.Error(), text) {
			t.Errorf("%v, want %s", err, text)
		}
		if err == nil {
			m.Close()
		}
	}
}
