package etcdauth

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"zebu/mvcc"
)

// with returns a context with metadata.
func (s *server) with(pairs ...string) context.Context {
	return metadata.NewIncomingContext(s.Context(), metadata.Pairs(pairs...))
}

func (s *server) login(user, password string) string {
	s.Helper()
	r, err := s.keeper.Authenticator(s).Authenticate(s.Context(), &pb.AuthenticateRequest{Name: user, Password: password})
	require.NoError(s, err)
	return r.Token
}

// identify returns the user, or the text of the error.
func (s *server) identify(ctx context.Context) string {
	s.Helper()
	user, revision, err := s.keeper.Authenticator(s).Identify(ctx)
	if err != nil {
		return status.Convert(err).Message()
	}
	assert.Equal(s, revision == 0, user == "", "user %q has revision %d", user, revision)
	return user
}

func TestLogin(t *testing.T) {
	s := enabled(t, Options{})
	const failed = "etcdserver: authentication failed, invalid user ID or password"
	for _, c := range []struct{ user, password, want string }{
		{"r", "pr", ""},
		{"r", "pw", failed},
		{"r", "", failed},
		{"nobody", "p", failed},
		// This text comes from etcd, which has no code for the error.
		{"both", "", "auth: authentication failed, password was given for no password user"},
	} {
		_, err := s.keeper.Authenticator(s).Authenticate(t.Context(), &pb.AuthenticateRequest{Name: c.user, Password: c.password})
		assert.Equal(t, c.want, status.Convert(err).Message(), c.user)
	}
	s.must("root", &pb.AuthDisableRequest{})
	_, err := s.keeper.Authenticator(s).Authenticate(t.Context(), &pb.AuthenticateRequest{Name: "r", Password: "pr"})
	assert.Equal(t, "etcdserver: authentication is not enabled", status.Convert(err).Message())
}

// TestLoginWithConcurrentChange changes the password after it was checked and before the token is
// assigned.
func TestLoginWithConcurrentChange(t *testing.T) {
	s := enabled(t, Options{})
	s.before = func() { s.must("root", &pb.AuthUserChangePasswordRequest{Name: "r", Password: "other"}) }
	_, err := s.keeper.Authenticator(s).Authenticate(t.Context(), &pb.AuthenticateRequest{Name: "r", Password: "pr"})
	got := status.Convert(err).Message()
	assert.Equal(t, "etcdserver: authentication failed, invalid user ID or password", got)
	// After any other change, the password is only checked again.
	s.before = func() { s.must("root", &pb.AuthRoleAddRequest{Name: "new"}) }
	reads := s.reads
	token := s.login("r", "other")
	got = s.identify(s.with("token", token))
	assert.Equal(t, "r", got)
	assert.Equal(t, reads+2, s.reads)
}

func TestIdentify(t *testing.T) {
	s := newServer(t, Options{})
	assert.Empty(t, s.identify(s.with("token", "x")))
	s = enabled(t, Options{})
	token := s.login("r", "pr")
	const invalid = "etcdserver: invalid auth token"
	for _, c := range []struct {
		ctx  context.Context
		want string
	}{
		{t.Context(), ""},
		{s.with("token", token), "r"},
		{s.with("token", "Bearer "+token), "r"},
		{s.with("authorization", token), "r"},
		{s.with("authorization", "Bearer "+token), "r"},
		{s.with("token", "x", "authorization", token), invalid},
		{s.with("token", ""), invalid},
		{s.with("token", "x.9223372036854775807"), invalid},
		{s.with("token", "x.-1"), invalid},
		{s.with("token", token+"1"), invalid},
	} {
		assert.Equal(t, c.want, s.identify(c.ctx), "%v", c.ctx)
	}
}

func TestCertificate(t *testing.T) {
	s := enabled(t, Options{})
	shown := func(ctx context.Context, info credentials.AuthInfo) context.Context {
		return peer.NewContext(ctx, &peer.Peer{AuthInfo: info})
	}
	tlsInfo := func(chains ...[]*x509.Certificate) credentials.TLSInfo {
		return credentials.TLSInfo{State: tls.ConnectionState{VerifiedChains: chains}}
	}
	root := []*x509.Certificate{{Subject: pkix.Name{CommonName: "root"}}}
	_, plain, err := insecure.NewCredentials().ServerHandshake(nil)
	require.NoError(t, err)
	for name, c := range map[string]struct {
		ctx  context.Context
		want string
	}{
		"verified":      {shown(t.Context(), tlsInfo(root)), "root"},
		"JSON gateway":  {shown(s.with("grpcgateway-accept", "x"), tlsInfo(root)), ""},
		"no chain":      {shown(t.Context(), tlsInfo()), ""},
		"empty chain":   {shown(t.Context(), tlsInfo(nil)), ""},
		"not TLS":       {shown(t.Context(), plain), ""},
		"nothing":       {shown(t.Context(), nil), ""},
		"token as well": {shown(s.with("token", s.login("r", "pr")), tlsInfo(root)), "r"},
	} {
		assert.Equal(t, c.want, s.identify(c.ctx), name)
	}
}

// TestTokenNotYetApplied sends a token to a server that has not applied the token's record yet.
func TestTokenNotYetApplied(t *testing.T) {
	s := enabled(t, Options{})
	b, err := mvcc.NewRecord(&pb.InternalAuthenticateRequest{Name: "r", SimpleToken: "abc"}).Encode()
	require.NoError(t, err)
	s.unapplied = append(s.unapplied, b)
	token := simpleToken("abc", s.store.Applied()+1)
	assert.Equal(t, "r", s.identify(s.with("token", token)))
}

func TestTokensBecomeInvalid(t *testing.T) {
	now := time.Unix(1000, 0)
	s := enabled(t, Options{TokenTTL: time.Minute})
	s.keeper.tokens.now = func() time.Time { return now }
	const invalid = "etcdserver: invalid auth token"
	check := func(token, want string) {
		t.Helper()
		assert.Equal(t, want, s.identify(s.with("token", token)))
	}
	token := s.login("r", "pr")
	for range 3 { // each use resets the expiry
		now = now.Add(time.Minute)
		check(token, "r")
	}
	now = now.Add(time.Minute + 1)
	check(token, invalid)
	other := s.login("w", "pw")
	assert.Len(t, s.keeper.tokens.users, 1, "tokens are kept")
	token = s.login("r", "pr")
	s.must("root", &pb.AuthUserChangePasswordRequest{Name: "r", Password: "new"})
	check(token, invalid)
	check(other, "w")
	token = s.login("r", "new")
	s.must("root", &pb.AuthUserDeleteRequest{Name: "r"})
	check(token, invalid)
	s.must("root", &pb.AuthDisableRequest{})
	s.must("", &pb.AuthEnableRequest{})
	check(other, invalid)
}

func TestWebTokens(t *testing.T) {
	dir := t.TempDir()
	write := func(name string, b []byte) string {
		path := filepath.Join(dir, name)
		require.NoError(t, os.WriteFile(path, b, 0o600))
		return path
	}
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(t, err)
	der, err := x509.MarshalPKCS8PrivateKey(private)
	require.NoError(t, err)
	pub, err := x509.MarshalPKIXPublicKey(private.Public())
	require.NoError(t, err)
	hmac := write("hmac", []byte("a secret"))
	priv := write("priv", pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}))
	public := write("pub", pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: pub}))

	for _, options := range []string{
		"jwt,sign-method=HS256,priv-key=" + hmac,
		"jwt,sign-method=ES256,priv-key=" + priv + ",pub-key=" + public + ",ttl=1m",
	} {
		s := enabled(t, Options{Tokens: options})
		applied := s.store.Applied()
		token := s.login("w", "pw")
		assert.Equal(t, applied, s.store.Applied(), "a web token went through the log")
		user, revision, err := s.keeper.Authenticator(s).Identify(s.with("token", token))
		require.NoError(t, err)
		assert.Equal(t, "w", user)
		assert.Equal(t, s.revision(), revision)
		// The token contains its revision, so a later change makes it invalid.
		s.must("root", &pb.AuthRoleAddRequest{Name: "new"})
		user, revision, err = s.keeper.Authenticator(s).Identify(s.with("authorization", "Bearer "+token))
		got := s.at(user, revision, &pb.PutRequest{Key: []byte("d")})
		require.NoError(t, err)
		assert.Equal(t, "etcdserver: revision of auth store is old", got)
		forged := token[:len(token)-8] + strings.Repeat("A", 8)
		assert.Equal(t, "etcdserver: invalid auth token", s.identify(s.with("token", forged)))
		// A server with only the public key accepts tokens from other servers.
		if strings.Contains(options, "ES256") {
			v := newServer(t, Options{Tokens: "jwt,sign-method=ES256,pub-key=" + public})
			v.memory = s.memory
			v.open()
			assert.Equal(t, "w", v.identify(v.with("token", token)))
			_, err := v.keeper.Authenticator(v).Authenticate(t.Context(), &pb.AuthenticateRequest{Name: "w", Password: "pw"})
			got := status.Convert(err).Message()
			assert.Equal(t, "auth: token signing attempted with verify-only key", got)
		}
	}
	expired := enabled(t, Options{Tokens: "jwt,sign-method=HS256,ttl=-1s,priv-key=" + hmac})
	got := expired.identify(expired.with("token", expired.login("w", "pw")))
	assert.Equal(t, "etcdserver: invalid auth token", got)
}

func TestBadOptions(t *testing.T) {
	for _, o := range []Options{
		{Tokens: "simple,x=y"}, {Tokens: "other"}, {Tokens: "jwt"}, {Tokens: "jwt,sign-method=none"},
		{Tokens: "jwt,sign-method=HS256"}, {Tokens: "jwt,sign-method=RS256,pub-key=/does/not/exist"},
		{Cost: 3}, {Cost: 32},
	} {
		_, err := New(o)
		assert.Error(t, err, "%+v was accepted", o)
	}
}

func TestPermit(t *testing.T) {
	s := enabled(t, Options{})
	s.must("root", addRole("everything", perm(authpb.READ, "\x00", "\x00"))...)
	s.must("root", addUser("all", "pa", "everything")...)
	key := func(k string) []byte { return []byte(k) }
	s.must("root", &pb.LeaseGrantRequest{ID: 7, TTL: 10}, &pb.LeaseGrantRequest{ID: 8, TTL: 10},
		&pb.PutRequest{Key: key("e"), Lease: 7})
	readOnly := func(k string) *pb.TxnRequest {
		o := &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: key(k)}}}
		return &pb.TxnRequest{Failure: []*pb.RequestOp{o}}
	}
	const (
		denied = "etcdserver: permission denied"
		empty  = "etcdserver: user name is empty"
	)
	cases := []struct {
		user    string
		request mvcc.Message
		want    string
	}{
		{"", &pb.RangeRequest{Key: key("a")}, empty},
		{"none", &pb.RangeRequest{Key: key("a")}, denied},
		{"r", &pb.RangeRequest{Key: key("a")}, ""},
		{"r", &pb.RangeRequest{Key: key("a"), RangeEnd: key("f")}, ""},
		{"r", &pb.RangeRequest{Key: key("a"), RangeEnd: key("f\x00")}, denied},
		{"r", &pb.RangeRequest{Key: key("z"), RangeEnd: key("a")}, denied},
		{"r", &pb.RangeRequest{Key: key("x")}, ""},
		{"r", &pb.RangeRequest{Key: key("x"), RangeEnd: key("\x00")}, denied},
		{"w", &pb.RangeRequest{Key: key("y"), RangeEnd: key("\x00")}, ""},
		{"w", &pb.RangeRequest{Key: key("d")}, denied},
		{"root", &pb.RangeRequest{Key: key("\x00"), RangeEnd: key("\x00")}, ""},
		{"r", &pb.WatchCreateRequest{Key: key("a"), RangeEnd: key("f")}, ""},
		{"r", &pb.WatchCreateRequest{Key: key("x"), RangeEnd: key("\x00")}, denied},
		{"r", &pb.WatchCreateRequest{}, denied},
		{"all", &pb.WatchCreateRequest{RangeEnd: key("\x00")}, ""},
		{"r", readOnly("a"), ""},
		{"w", readOnly("a"), denied},
		{"w", &pb.LeaseKeepAliveRequest{ID: 7}, ""},
		{"r", &pb.LeaseKeepAliveRequest{ID: 7}, denied},
		{"r", &pb.LeaseKeepAliveRequest{ID: 8}, ""},
		{"r", &pb.LeaseKeepAliveRequest{ID: 99}, ""},
		{"", &pb.LeaseKeepAliveRequest{ID: 99}, empty},
		{"none", &pb.LeaseTimeToLiveRequest{ID: 7}, ""},
		{"", &pb.LeaseTimeToLiveRequest{ID: 7}, empty},
		{"none", &pb.LeaseTimeToLiveRequest{ID: 7, Keys: true}, denied},
		{"r", &pb.LeaseTimeToLiveRequest{ID: 7, Keys: true}, ""},
		{"r", &pb.LeaseLeasesRequest{}, ""},
		{"none", &pb.LeaseLeasesRequest{}, denied},
		{"root", &pb.LeaseLeasesRequest{}, ""},
		{"", &pb.LeaseLeasesRequest{}, empty},
		{"", &pb.LeaseGrantRequest{}, empty},
		{"none", &pb.LeaseGrantRequest{}, ""},
		{"none", &pb.LeaseRevokeRequest{}, ""},
		{"none", &pb.StatusRequest{}, ""},
		{"", &pb.StatusRequest{}, empty},
		{"none", &pb.MemberListRequest{}, ""},
		{"none", &pb.AlarmRequest{}, ""},
		{"none", &pb.AlarmRequest{Action: pb.AlarmRequest_DEACTIVATE}, denied},
		{"none", &pb.AuthUserGetRequest{Name: "none"}, ""},
		{"none", &pb.AuthUserGetRequest{Name: "r"}, denied},
		{"", &pb.AuthUserGetRequest{}, empty},
		{"r", &pb.AuthRoleGetRequest{Role: "reader"}, ""},
		{"r", &pb.AuthRoleGetRequest{Role: "writer"}, denied},
		{"", &pb.AuthStatusRequest{}, ""},
		{"r", &pb.AuthStatusRequest{}, ""},
		{"root", &pb.AuthStatusRequest{}, ""},
		{"r", &pb.CompactionRequest{}, denied},
		{"root", &pb.CompactionRequest{}, ""},
		{"", &pb.MemberAddRequest{}, empty},
		{"r", &pb.SnapshotRequest{}, denied},
		{"gone", &pb.SnapshotRequest{}, "etcdserver: user name not found"},
	}
	a := s.keeper.Authenticator(s)
	ask := func(user string, revision uint64, m mvcc.Message) string {
		if user == "" {
			revision = 0
		}
		return status.Convert(a.Permit(s.store, user, revision, m)).Message()
	}
	for i, c := range cases {
		assert.Equal(t, c.want, ask(c.user, s.revision(), c.request),
			"%d: %s: %T %v", i, c.user, c.request, c.request)
	}
	got := ask("r", s.revision()-1, &pb.RangeRequest{Key: key("a")})
	assert.Equal(t, "etcdserver: revision of auth store is old", got)
	s.must("root", &pb.AuthDisableRequest{})
	for i, c := range cases {
		assert.Empty(t, ask(c.user, s.revision(), c.request),
			"%d without authentication: %T", i, c.request)
	}
	bare, err := mvcc.Open(&mvcc.Memory{}, mvcc.Options{})
	require.NoError(t, err)
	assert.NoError(t, a.Permit(bare, "", 0, &pb.CompactionRequest{}))
	_, err = a.Query(bare, &pb.AuthUserListRequest{})
	assert.Equal(t, "etcdserver: authentication is not enabled", status.Convert(err).Message(),
		"%v", err)
}

func TestQuery(t *testing.T) {
	s := enabled(t, Options{})
	s.must("root", &pb.AuthRoleAddRequest{Name: "root"})
	state := &pb.AuthStatusResponse{Enabled: true, AuthRevision: s.revision()}
	for _, c := range []struct {
		request mvcc.Message
		want    mvcc.Message
		text    string
	}{
		{&pb.AuthStatusRequest{}, state, ""},
		{&pb.AuthUserListRequest{}, &pb.AuthUserListResponse{Users: []string{"both", "none", "r", "root", "w"}}, ""},
		{&pb.AuthUserGetRequest{Name: "both"}, &pb.AuthUserGetResponse{Roles: []string{"reader", "writer"}}, ""},
		{&pb.AuthUserGetRequest{Name: "x"}, nil, "etcdserver: user name not found"},
		{&pb.AuthRoleListRequest{}, &pb.AuthRoleListResponse{Roles: []string{"reader", "root", "writer"}}, ""},
		{&pb.AuthRoleGetRequest{Role: "writer"}, &pb.AuthRoleGetResponse{Perm: []*authpb.Permission{
			perm(authpb.WRITE, "d", "g"), perm(authpb.READWRITE, "y", "\x00"),
		}}, ""},
		{&pb.AuthRoleGetRequest{Role: "root"}, &pb.AuthRoleGetResponse{Perm: []*authpb.Permission{perm(authpb.READWRITE, "", "\x00")}}, ""},
		{&pb.AuthRoleGetRequest{Role: "x"}, nil, "etcdserver: role name not found"},
		{&pb.RangeRequest{}, nil, "unexpected request *etcdserverpb.RangeRequest"},
	} {
		got, err := s.keeper.Authenticator(s).Query(s.store, c.request)
		assert.Equal(t, c.text, status.Convert(err).Message(), "%T", c.request)
		if c.want == nil {
			if got != nil {
				t.Errorf("%T: got the response %v, want none", c.request, got)
			}
			continue
		}
		if got == nil || string(marshal(got)) != string(marshal(c.want)) {
			t.Errorf("%T: %v, want %v", c.request, got, c.want)
		}
	}
}
