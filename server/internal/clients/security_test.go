package clients

import (
	"fmt"
	"net/netip"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"zebu/conf"
	"zebu/conf/jaas"
	"zebu/proto"
	"zebu/test/harness/zktest"
)

func TestWhoLacksAnEnforcedScheme(t *testing.T) {
	ip, digest := proto.ID{Scheme: "ip"}, proto.ID{Scheme: "digest"}
	for _, c := range []struct {
		enforce bool
		schemes []string
		ids     []proto.ID
		want    bool
	}{
		{false, []string{"digest"}, nil, false},
		{true, []string{"digest"}, []proto.ID{ip}, true},
		{true, []string{"sasl", "digest"}, []proto.ID{ip, digest}, false},
		{true, []string{"digest", "ip"}, nil, false},
	} {
		cfg := conf.Default()
		cfg.Auth.Enforce, cfg.Auth.EnforceSchemes = c.enforce, c.schemes
		s, err := LoadSecurity(cfg, zap.NewNop())
		require.NoError(t, err)
		assert.Equal(t, c.want, s.LacksScheme(c.ids), "%+v", c)
	}
}

func TestWhichEnsembleNamesAreAccepted(t *testing.T) {
	for _, c := range []struct {
		names []string
		given string
		want  bool
	}{
		{nil, "a", true},
		{[]string{"a", "b"}, "", true},
		{[]string{"a", "b"}, "b", true},
		{[]string{"a", "b"}, "c", false},
	} {
		cfg := &conf.Auth{Schemes: []string{"ensemble"}, EnsembleNames: c.names}
		s := Security{auth: newAuthenticator(cfg)}
		_, got := s.Authenticate("ensemble", []byte(c.given), netip.Addr{})
		assert.Equal(t, c.want, got, "%+v", c)
	}
}

func TestSecurityNeedsTheFilesThatItNames(t *testing.T) {
	dir := t.TempDir()
	missing := filepath.Join(dir, "missing.conf")
	for key, change := range map[string]func(*conf.Config){
		"zebu.audit.file": func(c *conf.Config) { c.Audit, c.AuditFile.Path = true, dir },
		"login.config":    func(c *conf.Config) { c.Auth.JAASFile = missing },
	} {
		cfg := conf.Default()
		change(cfg)
		_, err := LoadSecurity(cfg, zap.NewNop())
		if err == nil || !strings.Contains(err.Error(), key) {
			t.Errorf("got %v, want an error that names %s", err, key)
		}
	}
}

func TestFailedSASLIsAllowedUnlessSASLIsEnforced(t *testing.T) {
	refused := []string{"2 " + proto.ErrSessionClosedRequireSASL.String(), "end"}
	for _, c := range []struct {
		allow, enforce bool
		scheme         string
		want           []string
	}{
		{true, true, "digest", []string{"2 OK"}},
		{true, false, "sasl", []string{"2 OK"}},
		{true, true, "sasl", refused},
		{false, true, "digest", []string{"2 AUTHFAILED", "end"}},
	} {
		withRig(t, func(cfg *conf.Config) {
			cfg.Auth.AllowFailedSASL, cfg.Auth.Enforce = c.allow, c.enforce
			cfg.Auth.EnforceSchemes = []string{c.scheme}
		}, func(r *rig) {
			login := &jaas.ClientLogin{Users: map[string]string{"alice": "secret"}}
			r.security.sasl = newSASLServer(login, false, false, r.env.Log)
			client := r.connect()
			client.send(zktest.Request(1, proto.OpSASL, &proto.TokenRecord{}))
			client.want("the challenge", "1 OK")
			client.send(zktest.Request(2, proto.OpSASL, &proto.TokenRecord{Token: []byte("x")}))
			client.want(fmt.Sprintf("%+v", c), c.want...)
			r.equal("warnings", r.logs.FilterMessageSnippet("SASL authentication").Len(), 1)
		})
	}
}

func TestClientWithACertificateAddsOtherIdentities(t *testing.T) {
	x509 := func(c *conf.Config) { c.Auth.Schemes = []string{"x509"} }
	withTLSRig(t, x509, func(r *rig, dial func(*port) *rigClient) {
		c := dial(r.secure).open(rigTimeout).login("alice")
		var schemes []string
		for _, id := range c.conn().rc.IDs {
			schemes = append(schemes, id.Scheme)
		}
		r.equal("schemes", schemes, []string{"ip", "x509", "digest"})
		c.send(zktest.Request(1, proto.OpAuth, &proto.AuthPacket{Scheme: "unknown"}))
		c.want("an unknown scheme", "1 AUTHFAILED", "end")
	})
}
