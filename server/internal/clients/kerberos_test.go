package clients_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/conf"
	"zebu/internal/security/kerberos"
	"zebu/proto"
	"zebu/test/harness/kdctest"
	"zebu/test/harness/level"
	"zebu/test/harness/zktest"
)

const zookeeperService = "zookeeper/localhost"

// kerberosConfig returns a configuration with Kerberos, and with the password of the user bob.
func kerberosConfig(t *testing.T, kdc *kdctest.KDC, keytab string) *conf.Config {
	t.Helper()
	cfg := zktest.Config(t)
	cfg.Auth.JAASFile = filepath.Join(t.TempDir(), "jaas.conf")
	text := fmt.Sprintf(`Server {
	com.sun.security.auth.module.Krb5LoginModule required
	useKeyTab=true storeKey=true keyTab="%s" principal="%s@%s";
	org.apache.zookeeper.server.auth.DigestLoginModule optional user_bob="builder";
};`, keytab, zookeeperService, kdctest.Realm)
	require.NoError(t, os.WriteFile(cfg.Auth.JAASFile, []byte(text), 0o600))
	cfg.Auth.Schemes = []string{"sasl"}
	cfg.Kerberos.File = kdc.Config
	return cfg
}

// loginWithKerberos authenticates as a user of the KDC, whose keytab is given.
func loginWithKerberos(r *zktest.Client, kdc *kdctest.KDC, user, keytab string) proto.ErrCode {
	r.T.Helper()
	principal, err := kerberos.ParsePrincipal(user, kdctest.Realm)
	require.NoError(r.T, err)
	profile, err := kerberos.ReadProfile(kdc.Config)
	require.NoError(r.T, err)
	login, err := kerberos.NewLogin(profile, keytab, principal)
	require.NoError(r.T, err)
	defer login.Close()
	ticket, err := login.Ticket(zookeeperService)
	require.NoError(r.T, err)
	client := kerberos.NewClient(ticket, time.Now())
	var offer []byte
	for done := false; !done; {
		var token []byte
		token, done, err = client.Step(offer)
		require.NoError(r.T, err)
		code, answer := saslStep(r, token)
		if code != proto.OK {
			return code
		}
		offer = answer
	}
	if offer != nil {
		r.T.Errorf("the last answer is %x, want a null token", offer)
	}
	return proto.OK
}

func TestKerberos(t *testing.T) {
	level.NeedAll(t)
	kdc := kdctest.Start(t)
	keytab := kdc.AddPrincipal(t, zookeeperService)
	alice, root := kdc.AddPrincipal(t, "alice"), kdc.AddPrincipal(t, "root/admin")
	cfg := kerberosConfig(t, kdc, keytab)
	cfg.Auth.SuperUsers = []string{"root/admin@EXAMPLE.COM"}
	cfg.Auth.Enforce, cfg.Auth.EnforceSchemes = true, []string{"sasl"}
	s, _ := startServer(t, cfg)
	ip := proto.ClientInfo{AuthScheme: "ip", User: "127.0.0.1"}

	a := newClient(t, s)
	require.Equal(t, proto.OK, loginWithKerberos(a, kdc, "alice", alice))
	wantIdentities(a, ip, proto.ClientInfo{AuthScheme: "sasl", User: "alice@EXAMPLE.COM"})
	mine := []proto.ACL{{Perms: proto.PermAll, ID: proto.ID{Scheme: "auth"}}}
	a.Must(1, proto.OpCreate, &proto.CreateRequest{Path: "/mine", ACL: mine})

	bob := newClient(t, s)
	require.Equal(t, proto.OK, loginWithPassword(bob, "bob", "builder"),
		"DIGEST-MD5 beside Kerberos")
	code, _ := bob.Call(1, proto.OpGetData, zktest.Read("/mine", false))
	assert.Equal(t, proto.ErrNoAuth, code, "another user")
	super := newClient(t, s)
	require.Equal(t, proto.OK, loginWithKerberos(super, kdc, "root/admin", root))
	super.Must(1, proto.OpGetData, zktest.Read("/mine", false))

	refused := newClient(t, s)
	code, _ = saslStep(refused, []byte("no token"))
	assert.Equal(t, proto.ErrSessionClosedRequireSASL, code, "nonsense")
	refused.Closed()
	code, _ = saslStep(a, []byte{})
	assert.Equal(t, proto.ErrSessionClosedRequireSASL, code, "second exchange")
	a.Closed()

	kdc.ChangeKey(t, zookeeperService, keytab)
	assert.Equal(t, proto.OK, loginWithKerberos(newClient(t, s), kdc, "alice", alice),
		"after a change of the keytab")
}

// TestKerberosNames checks the names that the rules and the kerberos.remove… properties make.
func TestKerberosNames(t *testing.T) {
	level.NeedAll(t)
	kdc := kdctest.Start(t)
	keytab := kdc.AddPrincipal(t, zookeeperService)
	hbase := kdc.AddPrincipal(t, "hbase/h1")
	for _, tt := range []struct {
		rules  string
		remove bool
		want   string
	}{
		{"", false, "hbase/h1@EXAMPLE.COM"},
		{"", true, "hbase"},
		{`RULE:[2:$1](hbase)s/^.*$/db/ DEFAULT`, true, "db"},
		{`RULE:[1:$1](alice)`, true, "hbase/h1@EXAMPLE.COM"}, // no rule matches
	} {
		cfg := kerberosConfig(t, kdc, keytab)
		cfg.Kerberos.AuthToLocal, cfg.Auth.RemoveHost, cfg.Auth.RemoveRealm = tt.rules, tt.remove, tt.remove
		s, _ := startServer(t, cfg)
		r := newClient(t, s)
		require.Equal(t, proto.OK, loginWithKerberos(r, kdc, "hbase/h1", hbase))
		wantIdentities(r, proto.ClientInfo{AuthScheme: "ip", User: "127.0.0.1"}, proto.ClientInfo{AuthScheme: "sasl", User: tt.want})
	}
}
