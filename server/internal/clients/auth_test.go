package clients_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/conf"
	"zebu/internal/security/sasl"
	"zebu/proto"
	"zebu/server/internal/clients"
	"zebu/test/harness/zktest"
)

// whoAmI returns the identities of the connection, as scheme and user.
func whoAmI(r *zktest.Client) []proto.ClientInfo {
	r.T.Helper()
	d := proto.NewDecoder(r.Must(90, proto.OpWhoAmI, nil))
	var resp proto.WhoAmIResponse
	resp.Decode(&d)
	require.NoError(r.T, d.Err())
	return resp.ClientInfo
}

func wantIdentities(r *zktest.Client, want ...proto.ClientInfo) {
	r.T.Helper()
	got := whoAmI(r)
	if len(got) != len(want) {
		r.T.Fatalf("identities %v, want %v", got, want)
	}
	for _, w := range want {
		found := false
		for _, g := range got {
			found = found || g == w
		}
		if !found {
			r.T.Fatalf("identities %v, want %v", got, want)
		}
	}
}

func TestDigestIdentitiesDecidePerConnection(t *testing.T) {
	s, _ := startServer(t, zktest.Config(t))
	a, b := newClient(t, s), newClient(t, s)
	wantIdentities(a, proto.ClientInfo{AuthScheme: "ip", User: "127.0.0.1"})
	require.Equal(t, proto.OK, a.Auth("digest", "u:p"))
	wantIdentities(a, proto.ClientInfo{AuthScheme: "ip", User: "127.0.0.1"}, proto.ClientInfo{AuthScheme: "digest", User: "u"})
	mine := []proto.ACL{{Perms: proto.PermAll, ID: proto.ID{Scheme: "auth"}}}
	a.Must(1, proto.OpCreate, &proto.CreateRequest{Path: "/mine", ACL: mine})
	for _, tt := range []struct {
		op   proto.OpCode
		body zktest.Body
	}{
		{proto.OpGetData, zktest.Read("/mine", false)},
		{proto.OpExists, zktest.Read("/mine", false)},
		{proto.OpGetChildren2, zktest.Read("/mine", false)},
		{proto.OpGetACL, &proto.PathRequest{Path: "/mine"}},
		{proto.OpSetData, zktest.Set("/mine", nil)},
		{proto.OpCreate, zktest.Create("/mine/kid", 0)},
		{proto.OpSetACL, &proto.SetACLRequest{Path: "/mine", ACL: zktest.OpenACL, Version: -1}},
	} {
		code, _ := b.Call(2, tt.op, tt.body)
		assert.Equal(t, proto.ErrNoAuth, code, "op %d of another user", tt.op)
	}
	b.Auth("digest", "u:wrong")
	code, _ := b.Call(3, proto.OpGetData, zktest.Read("/mine", false))
	assert.Equal(t, proto.ErrNoAuth, code, "wrong password")
	b.Auth("digest", "u:p")
	b.Must(4, proto.OpGetData, zktest.Read("/mine", false))
	b.Auth("digest", "u:p") // adds no second identity
	wantIdentities(b, proto.ClientInfo{AuthScheme: "ip", User: "127.0.0.1"}, proto.ClientInfo{AuthScheme: "digest", User: "u"},
		proto.ClientInfo{AuthScheme: "digest", User: "u"}) // of the two passwords
}

// TestAuthKeepsRequestOrder checks that an identity applies only to requests that are sent
// after it.
func TestAuthKeepsRequestOrder(t *testing.T) {
	s, _ := startServer(t, zktest.Config(t))
	a := newClient(t, s)
	mine := []proto.ACL{{Perms: proto.PermAll, ID: proto.ID{Scheme: "auth"}}}
	a.Send(zktest.Request(1, proto.OpCreate, &proto.CreateRequest{Path: "/before", ACL: mine}),
		zktest.Request(proto.XidAuth, proto.OpAuth, &proto.AuthPacket{Scheme: "digest", Auth: []byte("u:p")}),
		zktest.Request(2, proto.OpCreate, &proto.CreateRequest{Path: "/after", ACL: mine}))
	codes := map[int32]proto.ErrCode{}
	for range 3 {
		hdr, _ := a.Reply()
		codes[hdr.Xid] = hdr.Err
	}
	assert.Equal(t, proto.ErrInvalidACL, codes[1])
	assert.Equal(t, proto.OK, codes[2])
	assert.Equal(t, proto.OK, codes[proto.XidAuth])
}

func TestSuperDigestPassesEveryACL(t *testing.T) {
	cfg := zktest.Config(t)
	cfg.Auth.SuperDigest = "super:D/InIHSb7yEEbrWz8b9l71RjZJU="
	s, _ := startServer(t, cfg)
	a, b := newClient(t, s), newClient(t, s)
	a.Auth("digest", "u:p")
	a.Must(1, proto.OpCreate, &proto.CreateRequest{Path: "/mine", ACL: []proto.ACL{{Perms: proto.PermRead, ID: proto.ID{Scheme: "auth"}}}})
	require.Equal(t, proto.OK, b.Auth("digest", "super:wrong"))
	code, _ := b.Call(1, proto.OpSetData, zktest.Set("/mine", nil))
	require.Equal(t, proto.ErrNoAuth, code, "wrong password of super")
	b.Auth("digest", "super:test")
	b.Must(2, proto.OpSetData, zktest.Set("/mine", nil))
	b.Must(3, proto.OpSetACL, &proto.SetACLRequest{Path: "/mine", ACL: zktest.OpenACL, Version: -1})
	b.Must(4, proto.OpDelete, &proto.PathVersion{Path: "/mine", Version: -1})
}

func TestWrongSchemesEndTheConnection(t *testing.T) {
	cfg := zktest.Config(t)
	cfg.Auth.Digest = false
	s, _ := startServer(t, cfg)
	for _, scheme := range []string{"nonsense", "", "world", "super", "sasl", "x509", "ensemble", "digest"} {
		r := newClient(t, s)
		assert.Equal(t, proto.ErrAuthFailed, r.Auth(scheme, "super:test"), "%q", scheme)
		r.Closed()
	}
	r := newClient(t, s)
	r.Send(zktest.Request(proto.XidAuth, proto.OpAuth, nil)) // the body is not an AuthPacket
	r.Closed()
}

func TestIdentitiesAreLimited(t *testing.T) {
	s, _ := startServer(t, zktest.Config(t))
	r := newClient(t, s)
	for i := range clients.MaxIdentities - 1 {
		require.Equal(t, proto.OK, r.Auth("digest", fmt.Sprintf("u:%d", i)))
	}
	assert.Equal(t, proto.ErrAuthFailed, r.Auth("digest", "u:p"), "one too many")
	r.Closed()
}

func TestIPAndEnsembleSchemes(t *testing.T) {
	cfg := zktest.Config(t)
	cfg.Auth.Schemes = []string{"ensemble"}
	cfg.Auth.EnsembleNames = []string{"east", "west"}
	s, _ := startServer(t, cfg)
	r := newClient(t, s)
	for _, a := range [][2]string{{"ip", ""}, {"ip", "1.2.3.4"}, {"ensemble", "west"}, {"ensemble", ""}} {
		assert.Equal(t, proto.OK, r.Auth(a[0], a[1]), "%v", a)
	}
	wantIdentities(r, proto.ClientInfo{AuthScheme: "ip", User: "127.0.0.1"})
	r.Must(1, proto.OpCreate, &proto.CreateRequest{
		Path: "/net",
		ACL:  []proto.ACL{{Perms: proto.PermAll, ID: proto.ID{Scheme: "ip", ID: "127.0.0.0/8"}}},
	})
	r.Must(2, proto.OpSetData, zktest.Set("/net", nil))
	r.Must(3, proto.OpSetACL, &proto.SetACLRequest{
		Path:    "/net",
		ACL:     []proto.ACL{{Perms: proto.PermAll, ID: proto.ID{Scheme: "ip", ID: "10.0.0.0/8"}}},
		Version: -1,
	})
	code, _ := r.Call(4, proto.OpSetData, zktest.Set("/net", nil))
	assert.Equal(t, proto.ErrNoAuth, code, "another network")
	r.Send(zktest.Request(proto.XidAuth, proto.OpAuth, &proto.AuthPacket{Scheme: "ensemble", Auth: []byte("north")}))
	r.Closed()
}

// saslConfig returns a configuration with SASL DIGEST-MD5 for the users bob and boss.
func saslConfig(t *testing.T) *conf.Config {
	t.Helper()
	cfg := zktest.Config(t)
	file := filepath.Join(t.TempDir(), "jaas.conf")
	text := `Server { org.apache.zookeeper.server.auth.DigestLoginModule required user_bob="builder" user_boss="chief"; };`
	require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
	cfg.Auth.JAASFile = file
	cfg.Auth.Schemes = []string{"sasl"}
	return cfg
}

// saslStep sends a token and returns the code and the token of the reply.
func saslStep(r *zktest.Client, token []byte) (proto.ErrCode, []byte) {
	r.T.Helper()
	code, body := r.Call(50, proto.OpSASL, &proto.TokenRecord{Token: token})
	d := proto.NewDecoder(body)
	var out proto.TokenRecord
	out.Decode(&d)
	require.NoError(r.T, d.Err(), "SASL reply %v: % x", code, body)
	return code, out.Token
}

func loginWithPassword(r *zktest.Client, user, password string) proto.ErrCode {
	r.T.Helper()
	c := sasl.NewClient(sasl.ClientPort, user, password, "a-fresh-nonce")
	code, token := saslStep(r, []byte{})
	for code == proto.OK && len(token) > 0 {
		answer, err := c.Step(token)
		require.NoError(r.T, err)
		if c.Done() {
			return proto.OK
		}
		code, token = saslStep(r, answer)
	}
	if code == proto.OK && !c.Done() {
		return proto.ErrAuthFailed // the connection stays open without authentication
	}
	return code
}

func TestSASLDigestMD5(t *testing.T) {
	cfg := saslConfig(t)
	cfg.Auth.SuperUsers = []string{"boss"}
	s, _ := startServer(t, cfg)
	bob, boss, other := newClient(t, s), newClient(t, s), newClient(t, s)
	require.Equal(t, proto.OK, loginWithPassword(bob, "bob", "builder"))
	wantIdentities(bob, proto.ClientInfo{AuthScheme: "ip", User: "127.0.0.1"}, proto.ClientInfo{AuthScheme: "sasl", User: "bob"})
	acl := []proto.ACL{{Perms: proto.PermAll, ID: proto.ID{Scheme: "sasl", ID: "bob"}}}
	bob.Must(1, proto.OpCreate, &proto.CreateRequest{Path: "/bobs", ACL: acl})
	code, _ := other.Call(1, proto.OpGetData, zktest.Read("/bobs", false))
	assert.Equal(t, proto.ErrNoAuth, code, "without SASL")
	require.Equal(t, proto.OK, loginWithPassword(boss, "boss", "chief"))
	boss.Must(1, proto.OpSetData, zktest.Set("/bobs", nil))
	code, token := saslStep(bob, []byte{})
	assert.Equal(t, proto.ErrAuthFailed, code, "second exchange")
	assert.Nil(t, token, "second exchange")
	bob.Closed()
}

func TestFailedSASLClosesConnection(t *testing.T) {
	s, _ := startServer(t, saslConfig(t))
	for user, password := range map[string]string{"bob": "wrong", "nobody": "builder", "": ""} {
		r := newClient(t, s)
		assert.Equal(t, proto.ErrAuthFailed, loginWithPassword(r, user, password), user)
		r.Closed()
	}
	r := newClient(t, s)
	saslStep(r, nil)
	code, _ := saslStep(r, []byte("not a digest response"))
	assert.Equal(t, proto.ErrAuthFailed, code, "nonsense")
	r.Closed()
}

func TestFailedSASLMayBeAllowed(t *testing.T) {
	cfg := saslConfig(t)
	cfg.Auth.AllowFailedSASL = true
	s, _ := startServer(t, cfg)
	r := newClient(t, s)
	require.Equal(t, proto.ErrAuthFailed, loginWithPassword(r, "bob", "wrong"))
	wantIdentities(r, proto.ClientInfo{AuthScheme: "ip", User: "127.0.0.1"})
	r.Must(1, proto.OpCreate, zktest.Create("/a", 0))
}

// everyOp contains a request of each type that needs a session.
var everyOp = map[proto.OpCode]zktest.Body{
	proto.OpPing:                 nil,
	proto.OpCreate:               zktest.Create("/x", 0),
	proto.OpCreate2:              zktest.Create("/x", 0),
	proto.OpDelete:               &proto.PathVersion{Path: "/x"},
	proto.OpExists:               zktest.Read("/", true),
	proto.OpGetData:              zktest.Read("/", false),
	proto.OpSetData:              zktest.Set("/", nil),
	proto.OpGetACL:               &proto.PathRequest{Path: "/"},
	proto.OpSetACL:               &proto.SetACLRequest{Path: "/", ACL: zktest.OpenACL},
	proto.OpGetChildren:          zktest.Read("/", false),
	proto.OpSync:                 &proto.PathRequest{Path: "/"},
	proto.OpGetChildren2:         zktest.Read("/", false),
	proto.OpMulti:                &proto.MultiHeader{Op: -1, Done: true},
	proto.OpReconfig:             &proto.ReconfigRequest{},
	proto.OpSetWatches:           &proto.SetWatches{},
	proto.OpSetWatches2:          &proto.SetWatches2{},
	proto.OpAddWatch:             &proto.AddWatchRequest{Path: "/"},
	proto.OpWhoAmI:               nil,
	proto.OpGetEphemerals:        &proto.PathRequest{Path: "/"},
	proto.OpGetAllChildrenNumber: &proto.PathRequest{Path: "/"},
	proto.OpMultiRead:            &proto.MultiHeader{Op: -1, Done: true},
	proto.OpCheckWatches:         &proto.PathWatcherType{Path: "/", Type: 3},
	proto.OpRemoveWatches:        &proto.PathWatcherType{Path: "/", Type: 3},
	proto.OpCreateContainer:      zktest.Create("/x", 4),
	proto.OpCreateTTL:            &proto.CreateTTLRequest{Path: "/x", ACL: zktest.OpenACL, Flags: 5, TTL: 1},
}

// TestEnforcedIPScheme checks that clients need not authenticate if the scheme ip is sufficient.
func TestEnforcedIPScheme(t *testing.T) {
	for _, schemes := range [][]string{{"ip"}, {"digest", "ip"}} {
		cfg := zktest.Config(t)
		cfg.Auth.Enforce, cfg.Auth.EnforceSchemes = true, schemes
		s, _ := startServer(t, cfg)
		newClient(t, s).Must(1, proto.OpCreate, zktest.Create("/a", 0))
	}
}

// TestNoDigestACLWithoutDigest checks that a node cannot get an ACL with an identity that no client
// can prove.
func TestNoDigestACLWithoutDigest(t *testing.T) {
	cfg := zktest.Config(t)
	cfg.Auth.Digest = false
	s, _ := startServer(t, cfg)
	r := newClient(t, s)
	r.Must(1, proto.OpCreate, zktest.Create("/a", 0))
	locked := []proto.ACL{{Perms: proto.PermAll, ID: proto.ID{Scheme: "digest", ID: "u:Jq7wMyA/w2Vd5WIDAKdu4OIIFEQ="}}}
	for op, body := range map[proto.OpCode]zktest.Body{
		proto.OpCreate:          &proto.CreateRequest{Path: "/b", ACL: locked},
		proto.OpCreateContainer: &proto.CreateRequest{Path: "/b", ACL: append(locked, zktest.OpenACL...), Flags: proto.Container},
		proto.OpSetACL:          &proto.SetACLRequest{Path: "/a", ACL: locked, Version: -1},
	} {
		code, _ := r.Call(2, op, body)
		assert.Equal(t, proto.ErrInvalidACL, code, "op %d", op)
	}
}

func TestResumedSessionIsNotClosedBeforeTheLogin(t *testing.T) {
	cfg := saslConfig(t)
	cfg.Auth.Enforce, cfg.Auth.EnforceSchemes = true, []string{"sasl"}
	s, _ := startServer(t, cfg)
	session := zktest.Dial(t, s).Connect(30_000)
	resume := func() *zktest.Client {
		c := zktest.Dial(t, s)
		resp, _ := c.Resume(session.SessionID, session.Passwd, 0)
		require.Equal(t, session.SessionID, resp.SessionID, "the resumed session")
		return c
	}
	stranger := resume()
	code, _ := stranger.Call(1, proto.OpCloseSession, nil)
	assert.Equal(t, proto.ErrSessionClosedRequireSASL, code)
	stranger.Closed()

	owner := resume()
	require.Equal(t, proto.OK, loginWithPassword(owner, "bob", "builder"))
	owner.Must(1, proto.OpCloseSession, nil)
}

func TestEnforcedAuthIsCheckedFirst(t *testing.T) {
	cfg := saslConfig(t)
	cfg.Auth.Enforce, cfg.Auth.EnforceSchemes = true, []string{"sasl", "digest"}
	s, _ := startServer(t, cfg)
	for op, body := range everyOp {
		r := newClient(t, s)
		code, rest := r.Call(7, op, body)
		assert.Equal(t, proto.ErrSessionClosedRequireSASL, code, "op %d", op)
		assert.Empty(t, rest, "op %d", op)
		r.Closed()
	}
	r := newClient(t, s)
	r.Must(1, proto.OpCloseSession, nil)
	r.Closed()

	r = newClient(t, s)
	r.Auth("ip", "")
	code, _ := r.Call(1, proto.OpGetData, zktest.Read("/", false))
	assert.Equal(t, proto.ErrSessionClosedRequireSASL, code, "a scheme that is not asked for")
	for _, prove := range []func(*zktest.Client) proto.ErrCode{
		func(r *zktest.Client) proto.ErrCode { return r.Auth("digest", "u:p") },
		func(r *zktest.Client) proto.ErrCode { return loginWithPassword(r, "bob", "builder") },
	} {
		r := newClient(t, s)
		require.Equal(t, proto.OK, prove(r))
		r.Must(1, proto.OpGetData, zktest.Read("/", false))
	}
	r = newClient(t, s)
	assert.Equal(t, proto.ErrSessionClosedRequireSASL, loginWithPassword(r, "bob", "wrong"),
		"wrong password")
	r.Closed()
	assert.False(t, s.exists("/x"), "a refused write was executed")
}

// TestFailedAuthenticationsAreCounted checks the count after wrong schemes and wrong passwords.
func TestFailedAuthenticationsAreCounted(t *testing.T) {
	s, _ := startServer(t, saslConfig(t))
	for _, fail := range []func(*zktest.Client) proto.ErrCode{
		func(r *zktest.Client) proto.ErrCode { return r.Auth("nope", "u:p") },
		func(r *zktest.Client) proto.ErrCode { return loginWithPassword(r, "bob", "wrong") },
	} {
		require.Equal(t, proto.ErrAuthFailed, fail(newClient(t, s)))
	}
	assert.EqualValues(t, 2, s.Server().AuthFailed, "are counted")
}
