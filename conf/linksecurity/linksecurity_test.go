package linksecurity

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/jcmturner/gokrb5/v8/iana/etypeID"
	"github.com/jcmturner/gokrb5/v8/keytab"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"zebu/conf"
	"zebu/internal/security/certs"
	"zebu/internal/security/certs/ca"
	"zebu/proto"
	"zebu/test/harness/certstest"
	"zebu/test/harness/freeport"
	"zebu/test/harness/must"
	"zebu/test/harness/zoocfg"
	"zebu/transport"
)

const (
	timeout = time.Minute
	members = "initLimit=5\nsyncLimit=5\nserver.1=127.0.0.1:1:2\nserver.2=127.0.0.1:3:4\n"
)

// settings has lines of zoo.cfg by name. A system property may follow them, after " -D".
type settings map[string]string

// config returns the configuration of a member with the named settings.
func (s settings) config(t *testing.T, id int, names string) *conf.Config {
	t.Helper()
	dir := t.TempDir()
	lines := []string{members, "dataDir=" + filepath.ToSlash(dir), "clientPort=2181"}
	var o conf.Options
	for name := range strings.FieldsSeq(names) {
		require.Contains(t, s, name)
		text, property, hasProperty := strings.Cut(s[name], " -D")
		lines = append(lines, text)
		if hasProperty {
			o.Define = append(o.Define, property)
		}
	}
	o.File = zoocfg.WriteMember(t, dir, id, strings.Join(lines, "\n"))
	return must.Get(conf.Load(o))(t)
}

func (s settings) net(t *testing.T, id int, names string) transport.Net {
	t.Helper()
	cfg := s.config(t, id, names)
	security := must.Get(Load(cfg, zap.NewNop(), &certs.Links{}))(t)
	t.Cleanup(security.Close)
	security.Members.Set(&cfg.Quorum.Config, nil)
	return transport.Net{TLS: security.TLS, Auth: security.Auth}
}

// join connects server 2 to the quorum port of server 1. It returns nil if both accept the link.
func (s settings) join(t *testing.T, leader, learner string) error {
	t.Helper()
	addrs := []proto.HostPort{{Host: "127.0.0.1", Port: must.Get(freeport.Next())(t)}}
	// The first event is the learner's packet at the leader, or the learner's error.
	events := make(chan transport.LinkEvent)
	options := transport.LinkOptions{Events: events, Timeout: timeout}
	listener := must.Get(transport.Listen(t.Context(), transport.ListenOptions{
		Net:              s.net(t, 1, leader),
		Addrs:            addrs,
		HandshakeTimeout: timeout,
		Link:             options,
	}))(t)
	defer listener.Close()
	link, err := transport.Dial(t.Context(), transport.DialOptions{
		Net:     s.net(t, 2, learner),
		Server:  1,
		Addrs:   addrs,
		Timeout: timeout,
		Link:    options,
	})
	if err != nil {
		return err
	}
	defer link.Close(nil)
	link.Send(proto.QuorumPacket{Type: proto.PacketFollowerInfo, Data: proto.AppendInt64(nil, 2)})
	return (<-events).Err
}

func tlsSettings(t *testing.T) settings {
	root, other := certstest.Authority(t, "root"), certstest.Authority(t, "other")
	store := func(name string, own, trusted *ca.Pair) string {
		dir := filepath.ToSlash(certstest.Dir(t, own, trusted))
		return fmt.Sprintf("ssl.quorum.%s.location=%s\n", name, dir)
	}
	stores := func(own, trusted *ca.Pair) string {
		return store("keyStore", own, trusted) + store("trustStore", own, trusted)
	}
	member := certstest.Member(t, root, "127.0.0.1")
	foreign := certstest.Member(t, other, "127.0.0.1")
	return settings{
		"tls":                "sslQuorum=true",
		"unified":            "portUnification=true",
		"member":             stores(member, root),
		"other-host":         stores(certstest.Member(t, root, "app"), root),
		"other-ca":           stores(foreign, root),
		"dials-as-other-ca":  store("client.keyStore", foreign, root),
		"accepts-other-ca":   store("server.trustStore", member, other),
		"removed":            "zebu.ssl.quorum.strictNames=false",
		"fips":               "fips-mode=true",
		"no-names":           "ssl.quorum.hostnameVerification=false",
		"no-names-of-client": "ssl.quorum.clientHostnameVerification=false",
	}
}

func TestTLSSettingsDecideWhoJoins(t *testing.T) {
	s := tlsSettings(t)
	for _, tt := range []struct {
		leader, learner string
		joins           bool
	}{
		{"", "", true},
		{"tls member", "tls member", true},
		{"tls member", "", false},
		{"", "tls member", false},
		{"tls member", "tls other-ca", false},
		{"tls other-ca", "tls member", false},

		// The steps of a rolling migration to TLS.
		{"unified member", "", true},
		{"", "unified member", true},
		{"unified member", "tls unified member", true},
		{"unified member", "tls other-ca", false},

		{"tls member", "tls other-host", false},
		{"tls other-host", "tls member", false},
		{"tls member fips", "tls other-host", false},
		{"tls member removed", "tls other-host", false},
		{"tls member no-names", "tls other-host", true},
		{"tls member no-names-of-client", "tls other-host", true},
		{"tls other-host", "tls member no-names-of-client", false},
		{"tls other-host", "tls member no-names", true},

		{"tls member accepts-other-ca", "tls member", false},
		{"tls member accepts-other-ca", "tls member dials-as-other-ca", true},
		{"tls member", "tls member dials-as-other-ca", false},
	} {
		err := s.join(t, tt.leader, tt.learner)
		assert.Equal(t, tt.joins, err == nil, "%q joins %q: %v", tt.learner, tt.leader, err)
	}
}

func saslSettings(t *testing.T) settings {
	file := func(password string) string {
		path := filepath.Join(t.TempDir(), "jaas.conf")
		text := `QuorumServer { DigestLoginModule required user_zk=right; };
			QuorumLearner { DigestLoginModule required username=zk password=` + password + `; };`
		require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
		return "quorum.auth.enableSasl=true -Djava.security.auth.login.config=" + path
	}
	return settings{
		"right":    file("right"),
		"wrong":    file("wrong"),
		"logs-in":  "quorum.auth.learnerRequireSasl=true",
		"requires": "quorum.auth.learnerRequireSasl=true\nquorum.auth.serverRequireSasl=true",
	}
}

func TestSASLSettingsDecideWhoJoins(t *testing.T) {
	s := saslSettings(t)
	for _, tt := range []struct {
		leader, learner string
		joins           bool
	}{
		{"right requires", "right logs-in", true},
		{"right requires", "wrong logs-in", false},
		{"right requires", "right", false},
		{"right requires", "", false},
		{"right logs-in", "", true},
		{"right logs-in", "wrong logs-in", false},
		{"", "right logs-in", false},
	} {
		err := s.join(t, tt.leader, tt.learner)
		assert.Equal(t, tt.joins, err == nil, "%q joins %q: %v", tt.learner, tt.leader, err)
	}
}

// The links would otherwise use DIGEST-MD5 with an empty password.
func TestKerberosReplacesPasswords(t *testing.T) {
	keys, dir := keytab.New(), t.TempDir()
	const cipher = etypeID.AES256_CTS_HMAC_SHA1_96
	require.NoError(t, keys.AddEntry("zkquorum/zk1", "A", "password", time.Unix(1, 0), 1, cipher))
	write := func(name, text string) string {
		path := filepath.Join(dir, name)
		require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
		return filepath.ToSlash(path)
	}
	section := ` { Krb5LoginModule required useKeyTab=true principal="zkquorum/zk1@A" keyTab="` +
		write("zk.keytab", string(must.Get(keys.Marshal())(t))) + `"; };`
	cfg := saslSettings(t).config(t, 1, "right requires")
	cfg.Auth.JAASFile = write("jaas.conf", "QuorumServer"+section+"QuorumLearner"+section)
	cfg.Kerberos.File = write("krb5.conf", "[realms]\nA = {\nkdc = 127.0.0.1\n}\n")
	security := must.Get(Load(cfg, zap.NewNop(), &certs.Links{}))(t)
	defer security.Close()
	assert.True(t, security.Auth.AccepterRequired)
	require.NotNil(t, security.Auth.Kerberos)
	assert.Same(t, &security.Members, security.Auth.Kerberos.Members, "the accepted hosts")
}

// The server would otherwise run with open quorum and election ports.
func TestMissingCredentialsPreventStartup(t *testing.T) {
	withTLS := tlsSettings(t).config(t, 1, "tls member")
	withSASL := saslSettings(t).config(t, 1, "right requires")
	require.NoError(t, os.RemoveAll(withTLS.QuorumSSL.KeyStore.Location))
	require.NoError(t, os.Remove(withSASL.Auth.JAASFile))
	for name, cfg := range map[string]*conf.Config{"TLS": withTLS, "SASL": withSASL} {
		_, err := Load(cfg, zap.NewNop(), &certs.Links{})
		assert.Error(t, err, name)
	}
}

// Only the certificates in the list are reloaded, together with their revocation lists.
func TestCertificatesAreListed(t *testing.T) {
	var all certs.Links
	_, err := Load(tlsSettings(t).config(t, 1, "tls member accepts-other-ca"), zap.NewNop(), &all)
	require.NoError(t, err)
	assert.Len(t, all.All(), 2)
}
