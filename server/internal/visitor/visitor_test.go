package visitor

import (
	"crypto/sha256"
	"crypto/tls"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"go.etcd.io/etcd/api/v3/authpb"
	"go.uber.org/zap"
	"golang.org/x/crypto/bcrypt"

	"zebu/conf"
	"zebu/internal/monitor/memberinfo"
	"zebu/internal/security/certs"
	"zebu/internal/security/certs/ca"
	"zebu/mvcc"
	"zebu/proto"
	"zebu/replica"
	"zebu/server/httpaccess"
	"zebu/server/internal/clients"
	"zebu/server/internal/env"
	"zebu/server/internal/health"
	"zebu/server/internal/keyspace"
	"zebu/server/internal/state"
	"zebu/storage/replicastore"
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

// newInspector returns that of an empty server without open ports. Its keys cannot be read.
func newInspector(t *testing.T) *Inspector {
	c := conf.Default()
	c.Auth.SuperDigest = "super:D/InIHSb7yEEbrWz8b9l71RjZJU="
	e := env.New(c, nil)
	in := &Inspector{
		Config:   c,
		State:    state.New(replica.New(replica.Options{})),
		Progress: health.NewProgress(e, time.Second),
		Security: must.Get(clients.LoadSecurity(c, e.Log))(t),
		Members:  oneMember{Announced: true},
	}
	in.Clients = clients.New(clients.Options{Env: e, State: in.State})
	keys := replicastore.BadgerKeys(t.TempDir(), mvcc.Options{}, e.Log)
	in.Keys = keyspace.New(e, in.State, keys, &replicastore.Recovered{})
	return in
}

func TestEtcdUsersConcernAdministrationOnlyWithoutZooKeeper(t *testing.T) {
	in := newInspector(t)
	for _, onlyEtcd := range []bool{false, true} {
		in.Config.Etcd.Member = onlyEtcd
		var f httpaccess.Facts
		assert.NoError(t, in.inspect(t.Context(), httpaccess.Administration, &httpaccess.Visit{}, &f))
		assert.Equal(t, onlyEtcd, f.OnlyEtcd)
		assert.Equal(t, onlyEtcd, f.EtcdUsers)
	}
}

func TestCallerAtTheSocketIsSuperInACLs(t *testing.T) {
	v, f := &httpaccess.Visit{}, &httpaccess.Facts{AtSocket: true}
	assert.NoError(t, newInspector(t).inspect(t.Context(), httpaccess.Znodes, v, f))
	assert.Equal(t, []proto.ID{super}, v.IDs)
}

func TestSuperCanDiagnoseAServerThatHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		in := newInspector(t)
		in.Config.Etcd.Member = true
		in.State.Lock()
		for _, need := range []httpaccess.Need{httpaccess.Diagnostics, httpaccess.Clients} {
			for password, want := range map[string]httpaccess.AuthLevel{
				"super:test":  httpaccess.Super,
				"super:wrong": httpaccess.NoPermission,
			} {
				var f httpaccess.Facts
				v := &httpaccess.Visit{Scheme: "digest", Data: password}
				assert.NoError(t, in.inspect(t.Context(), need, v, &f))
				assert.Equal(t, want, f.AuthLevel, password)
				assert.True(t, f.EtcdUsers, "users that cannot be read count as enabled")
			}
		}
	})
}
