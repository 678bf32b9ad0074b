package gateway_test

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"zebu/mvcc"
	"zebu/server/gateway"
	"zebu/server/gateway/gatewaytest"
	"zebu/test/harness/must"
)

// testCA is an authority with its files.
type testCA struct {
	*gatewaytest.Authority
	t testing.TB
}

func newTestCA(t testing.TB) *testCA {
	t.Helper()
	return &testCA{must.Get(gatewaytest.NewAuthority(t.TempDir(), "ca"))(t), t}
}

func (ca *testCA) issue(name, commonName string) (cert, key string) {
	ca.t.Helper()
	cert, key, err := ca.Issue(name, commonName)
	require.NoError(ca.t, err)
	return cert, key
}

// server returns the TLS options for a server.
func (ca *testCA) server() *gateway.TLSOptions {
	cert, key := ca.issue("server", "server")
	return &gateway.TLSOptions{CertFile: cert, KeyFile: key}
}

// client returns the configuration of a client that trusts the authority. The client has a
// certificate if commonName is not empty. It offers the given protocols, if any.
func (ca *testCA) client(commonName string, protocols ...string) *tls.Config {
	ca.t.Helper()
	c := &tls.Config{RootCAs: x509.NewCertPool(), NextProtos: protocols}
	c.RootCAs.AppendCertsFromPEM(must.Get(os.ReadFile(ca.File))(ca.t))
	if commonName != "" {
		c.Certificates = []tls.Certificate{must.Get(tls.LoadX509KeyPair(ca.issue("client", commonName)))(ca.t)}
	}
	return c
}

func (s *server) dialTLS(t testing.TB, c *tls.Config) *grpc.ClientConn {
	t.Helper()
	conn := must.Get(grpc.NewClient(s.addr, grpc.WithTransportCredentials(credentials.NewTLS(c))))(t)
	t.Cleanup(func() { conn.Close() })
	return conn
}

// TestTLS uses all kinds of clients on one port: gRPC clients that offer only HTTP/2 or also
// HTTP/1, and JSON over HTTP/1 and HTTP/2.
func TestTLS(t *testing.T) {
	v := newTestCA(t)
	s := start(t, gatewaytest.Options{}, gateway.Options{TLS: v.server()})
	ctx := testContext(t)
	c := must.Get(clientv3.New(clientv3.Config{Endpoints: []string{s.addr}, TLS: v.client(""), Logger: zap.NewNop()}))(t)
	defer c.Close()
	list := must.Get(c.MemberList(ctx))(t)
	assert.Equal(t, "https://"+s.addr, list.Members[0].ClientURLs[0])
	for _, protocols := range [][]string{{"h2"}, {"http/1.1", "h2"}} {
		t.Run(strings.Join(protocols, " "), func(t *testing.T) { useAll(ctx, t, s.dialTLS(t, v.client("", protocols...))) })
	}
	for _, http2 := range []bool{false, true} {
		transport := &http.Transport{TLSClientConfig: v.client(""), ForceAttemptHTTP2: http2}
		defer transport.CloseIdleConnections()
		for path, want := range map[string]string{"/v3/kv/range": `"count":"1"`, "/health": `{"health":"true","reason":""}`, "/v3/nothing": `{"code":5,`} {
			r := must.Get(http.NewRequestWithContext(ctx, http.MethodPost, "https://"+s.addr+path, strings.NewReader(`{"key":"aw=="}`)))(t)
			if path == "/health" {
				r.Method = http.MethodGet
			}
			resp := must.Get((&http.Client{Transport: transport}).Do(r))(t)
			if text := must.Get(readAll(resp.Body))(t); !strings.Contains(text, want) || (resp.ProtoMajor == 2) != http2 {
				t.Errorf("%s over %s: %s, want %q and HTTP/2: %t",
					path, resp.Proto, text, want, http2)
			}
		}
	}
}

// useAll makes calls of all kinds.
func useAll(ctx context.Context, t *testing.T, conn *grpc.ClientConn) {
	t.Helper()
	watching := must.Get(pb.NewWatchClient(conn).Watch(ctx))(t)
	create := &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: []byte("k")}}
	require.NoError(t, watching.Send(&pb.WatchRequest{RequestUnion: create}))
	must.Get(watching.Recv())(t)
	must.Get(pb.NewKVClient(conn).Put(ctx, &pb.PutRequest{Key: []byte("k"), Value: bytes.Repeat([]byte("v"), 1<<20)}))(t)
	if r := must.Get(watching.Recv())(t); len(r.Events) != 1 || len(r.Events[0].Kv.Value) != 1<<20 {
		t.Errorf("watch: %d events, want one of 1 MiB", len(r.Events))
	}
	_, err := pb.NewKVClient(conn).Range(ctx, &pb.RangeRequest{})
	assert.Equal(t, "etcdserver: key is not provided", status.Convert(err).Message())
	lease := must.Get(pb.NewLeaseClient(conn).LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: 60}))(t)
	locked := must.Get(v3lockpb.NewLockClient(conn).Lock(ctx, &v3lockpb.LockRequest{Name: []byte("l"), Lease: lease.ID}))(t)
	must.Get(v3lockpb.NewLockClient(conn).Unlock(ctx, &v3lockpb.UnlockRequest{Key: locked.Key}))(t)
}

// TestTLSRejectsClients checks that clients are refused for the right reason, as far as TLS reports
// it.
func TestTLSRejectsClients(t *testing.T) {
	v, other := newTestCA(t), newTestCA(t)
	o := v.server()
	open := start(t, gatewaytest.Options{}, gateway.Options{TLS: o})
	known := *o
	known.TrustedCAFile = v.File
	closed := start(t, gatewaytest.Options{}, gateway.Options{TLS: &known})
	untrusted := v.client("")
	untrusted.Certificates = other.client("x").Certificates
	old := v.client("")
	old.MinVersion, old.MaxVersion = tls.VersionTLS10, tls.VersionTLS11
	for name, c := range map[string]struct {
		addr   string
		config *tls.Config
		want   string
	}{
		"too old":               {open.addr, old, "protocol version not supported"},
		"not trusted by it":     {open.addr, other.client(""), "certificate signed by unknown authority"},
		"without a certificate": {closed.addr, v.client(""), "certificate required"},
		"other authority":       {closed.addr, untrusted, "unknown certificate authority"},
		"fine":                  {closed.addr, v.client("x"), "EOF"},
	} {
		conn, err := tls.Dial("tcp", c.addr, c.config)
		if err == nil {
			_, _ = io.WriteString(conn, "GET /nothing HTTP/1.0\r\n\r\n")
			// the server may send its alert only after the handshake
			_, err = conn.Read(make([]byte, 1))
			if err == nil {
				err = io.EOF
			}
			conn.Close()
		}
		assert.Contains(t, err.Error(), c.want, name)
	}
	conn := must.Get(net.Dial("tcp", open.addr))(t)
	defer conn.Close()
	must.Get(io.WriteString(conn, "GET /version HTTP/1.1\r\nHost: x\r\n\r\n"))(t)
	if text, err := io.ReadAll(conn); bytes.HasPrefix(text, []byte("HTTP")) || errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("plain text is answered: %q", text)
	}
}

// TestTLSFilesChange replaces the TLS files of a running server, also with unusable ones.
func TestTLSFilesChange(t *testing.T) {
	v, next := newTestCA(t), newTestCA(t)
	o := v.server()
	o.TrustedCAFile = v.File
	s := start(t, gatewaytest.Options{}, gateway.Options{TLS: o})
	shown := func(c *tls.Config) string {
		conn, err := tls.Dial("tcp", s.addr, c)
		if err != nil {
			return err.Error()
		}
		defer conn.Close()
		_, _ = io.WriteString(conn, "GET /version HTTP/1.0\r\n\r\n")
		if _, err := conn.Read(make([]byte, 1)); err != nil {
			return err.Error()
		}
		return conn.ConnectionState().PeerCertificates[0].Subject.CommonName
	}
	c := v.client("c")
	expect := func(what, want string) {
		t.Helper()
		assert.Equal(t, want, shown(c), what)
	}
	expect("at first", "server")
	cert, _ := v.issue("new", "new")
	require.NoError(t, os.Rename(cert, o.CertFile))
	expect("the certificate has changed, and its key not yet", "server")
	require.NoError(t, os.Rename(strings.TrimSuffix(cert, ".pem")+".key", o.KeyFile))
	expect("both have changed", "new")
	require.NoError(t, os.Remove(o.KeyFile))
	expect("the key is gone", "new")
	v.server()
	expect("there is another", "server")
	renewed := next.client("d")
	require.NoError(t, os.Rename(next.File, o.TrustedCAFile))
	assert.Contains(t, shown(c), "unknown certificate authority",
		"the authority is trusted no more")
	c.Certificates = renewed.Certificates
	expect("the new authority", "server")
}

// certAuth is an Authenticator that gets the user from the client certificate.
type certAuth struct{ prefixAuth }

func (certAuth) Identify(ctx context.Context) (string, uint64, error) {
	p, ok := peer.FromContext(ctx)
	if !ok { // the services Lock and Election renew leases themselves
		return "", 0, nil
	}
	info, _ := p.AuthInfo.(credentials.TLSInfo)
	if len(info.State.VerifiedChains) == 0 || len(metadata.ValueFromIncomingContext(ctx, "grpcgateway-accept")) > 0 {
		return "", 0, nil
	}
	return info.State.VerifiedChains[0][0].Subject.CommonName, 7, nil
}

func (certAuth) Query(*mvcc.Store, mvcc.Message) (mvcc.Message, error) {
	return &pb.AuthStatusResponse{Enabled: true}, nil
}

// TestTLSUsers checks when a certificate identifies the user: only with ClientCertAuth, and never
// for JSON.
func TestTLSUsers(t *testing.T) {
	v := newTestCA(t)
	o := v.server()
	o.TrustedCAFile = v.File
	named := *o
	named.ClientCertAuth = true
	const noUser = "etcdserver: user name is empty"
	const nameIgnored = "CommonName of client sending a request against gateway will be ignored and not used as expected\n"
	for name, c := range map[string]struct {
		tls        *gateway.TLSOptions
		commonName string
		grpc, json string
	}{
		"user":              {&named, "u", "", nameIgnored},
		"no name":           {&named, "", noUser, `"message":"` + noUser + `"`},
		"no ClientCertAuth": {o, "u", noUser, `"message":"` + noUser + `"`},
	} {
		t.Run(name, func(t *testing.T) {
			s := start(t, gatewaytest.Options{}, gateway.Options{TLS: c.tls, Authenticator: certAuth{}})
			ctx := testContext(t)
			config := v.client("x")
			config.Certificates = []tls.Certificate{must.Get(tls.LoadX509KeyPair(v.issue("client", c.commonName)))(t)}
			for _, protocols := range [][]string{nil, {"h2", "http/1.1"}} {
				config.NextProtos = protocols
				conn := s.dialTLS(t, config)
				_, err := pb.NewKVClient(conn).Range(ctx, &pb.RangeRequest{Key: []byte("k")})
				got := status.Convert(err).Message()
				assert.Equal(t, c.grpc, got, "%v", protocols)
				_, err = v3electionpb.NewElectionClient(conn).Leader(ctx, &v3electionpb.LeaderRequest{Name: []byte("e")})
				got = status.Convert(err).Message()
				assert.Equal(t, cmp.Or(c.grpc, "election: no leader"), got,
					"%v: election", protocols)
			}
			config.NextProtos = nil
			transport := &http.Transport{TLSClientConfig: config, ForceAttemptHTTP2: true}
			defer transport.CloseIdleConnections()
			resp := must.Get((&http.Client{Transport: transport}).Post("https://"+s.addr+"/v3/kv/range", "application/json", strings.NewReader(`{"key":"aw=="}`)))(t)
			text := must.Get(readAll(resp.Body))(t)
			assert.Contains(t, text, c.json, "JSON")
		})
	}
}

// TestTLSFiles checks that errors name the unusable file.
func TestTLSFiles(t *testing.T) {
	v := newTestCA(t)
	good := *v.server()
	good.TrustedCAFile = v.File
	require.NoError(t, good.Check())
	nonsense := filepath.Join(t.TempDir(), "nonsense")
	text := "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n"
	require.NoError(t, os.WriteFile(nonsense, []byte(text), 0o600))
	_, foreign := v.issue("other", "other")
	for _, c := range []struct {
		change func(o *gateway.TLSOptions)
		want   string
	}{
		{func(o *gateway.TLSOptions) { o.CertFile = "/nowhere" }, "certFile: expected a PEM file with the server's certificate: open /nowhere: no such file or directory"},
		{func(o *gateway.TLSOptions) { o.CertFile = o.KeyFile }, "certFile: expected a PEM file with the server's certificate: there is no certificate in "},
		{func(o *gateway.TLSOptions) { o.CertFile = nonsense }, "certFile: expected a PEM file with the server's certificate: " + nonsense + ": certificate 1: x509: "},
		{func(o *gateway.TLSOptions) { o.KeyFile = "/nowhere" }, "keyFile: expected a PEM file with the private key of that certificate: open /nowhere"},
		{func(o *gateway.TLSOptions) { o.KeyFile = o.CertFile }, "keyFile: expected a PEM file with the private key of that certificate: there is no private key in "},
		{func(o *gateway.TLSOptions) { o.KeyFile = foreign }, "keyFile: expected a PEM file with the private key of that certificate: " + foreign + " does not belong to "},
		{func(o *gateway.TLSOptions) { o.TrustedCAFile = good.KeyFile }, "trustedCAFile: expected a PEM file with CA certificates: there is no trusted certificate in "},
	} {
		o := good
		c.change(&o)
		err := o.Check()
		if !strings.HasPrefix(fmt.Sprint(err), c.want) {
			t.Errorf("%v, not %s", err, c.want)
		}
		var fault *gateway.TLSError
		assert.ErrorAs(t, err, &fault)
	}
}
