package visitor

import (
	"crypto/sha256"
	"crypto/tls"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"go.etcd.io/etcd/api/v3/authpb"
	"go.uber.org/zap"
	"golang.org/x/crypto/bcrypt"

	"zebu/conf"
	"zebu/internal/monitor/memberinfo"
	"zebu/internal/security/certs"
	"zebu/internal/security/certs/ca"
	"zebu/server/httpaccess"
	"zebu/test/harness/certstest"
	"zebu/test/harness/must"
)

// oneMember is a roster of that member.
type oneMember memberinfo.Member

func (m oneMember) Roster() *memberinfo.Roster {
	return &memberinfo.Roster{Members: []memberinfo.Member{memberinfo.Member(m)}}
}

func (oneMember) RosterIsPublic() bool { return true }

func visitWith(cert *ca.Pair) *httpaccess.Visit {
	return &httpaccess.Visit{TLS: &tls.ConnectionState{PeerCertificates: cert.Chain()}}
}

// etcd's root is an administrator only if no client can have protected a znode.
func TestOnlyEtcdMeansThatNoMemberHasAClientPort(t *testing.T) {
	empty, used := func() bool { return true }, func() bool { return false }
	in := Inspector{Config: &conf.Config{}, Members: oneMember{Announced: true}}
	assert.False(t, in.isOnlyEtcd(nil, empty), "with a zoo.cfg")
	in.Config.Etcd.Member = true
	assert.True(t, in.isOnlyEtcd(nil, used))
	assert.False(t, in.isOnlyEtcd([]httpaccess.Port{{}}, empty))
	for _, other := range []oneMember{
		{Ports: memberinfo.Ports{Client: "zk2:2181"}},
		{Ports: memberinfo.Ports{SecureClient: "zk2:2281"}},
	} {
		in.Members = other
		assert.False(t, in.isOnlyEtcd(nil, empty), "%+v", other)
	}
	in.Members = oneMember{}
	assert.True(t, in.isOnlyEtcd(nil, empty), "with unknown ports, and no znodes")
	assert.False(t, in.isOnlyEtcd(nil, used), "with unknown ports, and znodes")
}

func TestCertificateOfAMemberCountsOnlyIfTheQuorumPortAcceptsIt(t *testing.T) {
	member := visitWith(certstest.Member(t, certstest.Authority(t, "ca"), "zk2", "0.0.0.0"))
	in := Inspector{Config: &conf.Config{}, Members: oneMember{Host: "zk2"}}
	assert.False(t, in.isMember(member), "without sslQuorum")
	in.Config.SSLQuorum = true
	assert.True(t, in.isMember(member))
	assert.False(t, in.isMember(&httpaccess.Visit{}))
	assert.False(t, in.isMember(&httpaccess.Visit{TLS: &tls.ConnectionState{}}))
	for _, host := range []string{"zk3", "0.0.0.0"} {
		other := Inspector{Config: in.Config, Members: oneMember{Host: host}}
		assert.False(t, other.isMember(member), host)
	}
	in.Config.Quorum.SASLServerRequired = true
	assert.False(t, in.isMember(member), "with SASL")
}

func TestCertificateCountsForKeysOnlyIfTheEtcdPortAcceptsIt(t *testing.T) {
	in := Inspector{Config: &conf.Config{}, Certificates: new(certs.Links)}
	visits := map[string]*httpaccess.Visit{}
	for _, link := range []string{"etcd API", "AdminServer"} {
		authority := certstest.Authority(t, link)
		store := certs.Store{Location: certstest.Dir(t, certstest.Server(t, authority, "zk1"), authority)}
		o := certs.Options{Link: link, KeyStore: store, TrustStore: store, Role: certs.Server}
		in.Certificates.Add(must.Get(certs.New(o, zap.NewNop()))(t))
		visits[link] = visitWith(certstest.Client(t, authority, "app"))
	}
	client, c := visits["etcd API"], &in.Config.Etcd
	assert.False(t, in.etcdAccepts(client), "if the port asks for no certificate")
	c.ClientCertAuth = true
	assert.True(t, in.etcdAccepts(client))
	c.ClientCertAuth, c.TrustedCAFile = false, "ca.crt"
	assert.True(t, in.etcdAccepts(client))
	for link, v := range visits {
		var f httpaccess.Facts
		assert.NoError(t, in.inspectEtcd(httpaccess.AllKeys, v, &f))
		assert.Equal(t, link == "etcd API", f.EtcdCertificate, link)
	}
	c.TLSPolicy.AllowedCNs = []string{"other"}
	assert.False(t, in.etcdAccepts(client))
}

func TestPasswordOfAnEtcdUser(t *testing.T) {
	in := Inspector{matched: new(atomic.Pointer[[sha256.Size]byte])}
	user := &authpb.User{Password: must.Get(bcrypt.GenerateFromPassword([]byte("pw"), bcrypt.MinCost))(t)}
	right := &httpaccess.Visit{EtcdPassword: "pw"}
	assert.True(t, in.passwordMatches(right, user))
	remembered := in.matched.Load()
	assert.False(t, in.passwordMatches(&httpaccess.Visit{EtcdPassword: "guess"}, user))
	assert.False(t, in.passwordMatches(&httpaccess.Visit{}, &authpb.User{}))

	user.Options = &authpb.UserAddOptions{}
	assert.True(t, in.passwordMatches(right, user))
	assert.Same(t, remembered, in.matched.Load(), "bcrypt has run again")
	user.Options.NoPassword = true
	assert.False(t, in.passwordMatches(right, user))
}
