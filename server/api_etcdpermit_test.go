package server

import (
	"crypto/x509"
	"net/netip"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/conf"
	"zebu/internal/security/certs"
	"zebu/proto"
	"zebu/server/internal/keyspace"
	"zebu/server/internal/state"
	"zebu/test/harness/certstest"
	"zebu/test/harness/memnet"
	"zebu/test/harness/peertest"
	"zebu/test/harness/zktest"
)

var operatorAddr, otherAddr = netip.MustParseAddr("127.0.0.7"), netip.MustParseAddr("127.0.0.8")

func TestReconfigPermissionFollowsTheACL(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		root, other := certstest.Authority(t, "root"), certstest.Authority(t, "other")
		stores := filepath.ToSlash(certstest.Dir(t, certstest.Server(t, root, "zk"), root))
		s, _, _ := startHangingEnsemble(t, "reconfigEnabled=true", peertest.SuperDigest[len("zookeeper."):],
			"client.portUnification=true", "X509AuthenticationProvider.superUser=CN=admin",
			"ssl.keyStore.location="+stores, "ssl.trustStore.location="+stores)
		permit := func(from netip.Addr, chain ...*x509.Certificate) error {
			return s.PermitReconfig(t.Context(), from, chain)
		}
		assert.ErrorContains(t, permit(operatorAddr), "add ip:127.0.0.7:w to the ACL")
		assert.NoError(t, permit(otherAddr, certstest.Client(t, root, "admin").Cert))
		assert.Error(t, permit(otherAddr, certstest.Client(t, root, "app").Cert))
		assert.Error(t, permit(otherAddr, certstest.Client(t, other, "admin").Cert), "only the etcd port trusts it")

		c := zktest.Dial(t, s)
		c.Connect(30_000)
		require.Equal(t, proto.OK, c.Auth("digest", "super:test"))
		acl := []proto.ACL{
			{Perms: proto.PermAll &^ proto.PermWrite, ID: proto.ID{Scheme: "world", ID: "anyone"}},
			{Perms: proto.PermWrite, ID: proto.ID{Scheme: "ip", ID: operatorAddr.String()}},
		}
		c.Must(1, proto.OpSetACL, &proto.SetACLRequest{Path: "/zookeeper/config", Version: -1, ACL: acl})
		assert.NoError(t, permit(operatorAddr))
		assert.Error(t, permit(otherAddr))
		assert.Error(t, permit(netip.Addr{}))
	})
}

func TestReconfigPermissionFollowsTheSettings(t *testing.T) {
	const open = "reconfigEnabled=true\nskipACL=yes\n"
	for lines, want := range map[string]string{
		"reconfigEnabled=false": "reconfigEnabled is false",
		open:                    "",
		open + "enforce.auth.enabled=true\nenforce.auth.schemes=digest": "requires authentication",
	} {
		memnet.Run(t, want, func(t *testing.T) {
			s, _, _ := startHangingEnsemble(t, lines)
			if err := s.PermitReconfig(t.Context(), otherAddr, nil); want == "" {
				assert.NoError(t, err, lines)
			} else {
				assert.ErrorContains(t, err, want, lines)
			}
		})
	}
}

// The etcd port must be no way around a client port that requires a certificate.
func TestReconfigPermissionFollowsTheClientPorts(t *testing.T) {
	root := certstest.Authority(t, "root")
	store := certs.Store{Location: certstest.Dir(t, certstest.Server(t, root, "zk"), root)}
	trusted := []*x509.Certificate{certstest.Client(t, root, "app").Cert}
	for name, tt := range map[string]struct {
		hasPlain         bool
		auth             certs.ClientAuth
		needsCertificate bool
	}{
		"only mutual TLS":     {false, certs.Need, true},
		"optional mutual TLS": {false, certs.Want, false},
		"also plaintext":      {true, certs.Need, false},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := hangingConfigs(t, 1, "reconfigEnabled=true", "skipACL=yes")[0]
			cfg.SSL.KeyStore, cfg.SSL.TrustStore, cfg.SSL.ClientAuth = store, store, tt.auth
			cfg.Client.SecureAddr = conf.Address("127.0.0.1", 0)
			if !tt.hasPlain {
				cfg.Client.Addr = conf.HostPort{}
			}
			s := startHanging(t, cfg)
			awaitServing(t, s.Server)
			err := s.PermitReconfig(t.Context(), otherAddr, nil)
			assert.Equal(t, tt.needsCertificate, err != nil, "without a certificate: %v", err)
			assert.NoError(t, s.PermitReconfig(t.Context(), otherAddr, trusted))
		})
	}
}

func TestReconfigPermissionOfAStalledServer(t *testing.T) {
	s := Server{state: state.New(nil), ensemble: &ensemble{}}
	memnet.Test(t, func(t *testing.T) {
		leader, _, _ := startHangingEnsemble(t)
		s.clients, s.security, s.env = leader.clients, leader.security, leader.env
		s.state.Stalled = func() bool { return true }
		s.state.Lock()
		assert.ErrorIs(t, s.PermitReconfig(t.Context(), otherAddr, nil), keyspace.ErrTryElsewhere)
		s.ensemble = nil
		assert.NoError(t, s.PermitReconfig(t.Context(), otherAddr, nil), "a standalone one refuses later")
	})
}
