// Package visitor collects the facts with which the guard decides about a visitor of the
// AdminServer: the open ports, the ACLs and etcd's users.
package visitor

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"net"
	"slices"
	"sync/atomic"

	"go.etcd.io/etcd/api/v3/authpb"
	"golang.org/x/crypto/bcrypt"

	"zebu/conf"
	"zebu/internal/monitor/memberinfo"
	"zebu/internal/security/certs"
	"zebu/internal/security/etcdauth"
	"zebu/mvcc"
	"zebu/proto"
	"zebu/replica"
	"zebu/server/httpaccess"
	"zebu/server/internal/clients"
	"zebu/server/internal/health"
	"zebu/server/internal/keyspace"
	"zebu/server/internal/state"
	"zebu/znode"
)

// Inspector has the parts of a server in which the facts are.
type Inspector struct {
	Config       *conf.Config
	State        *state.State
	Progress     *health.Progress
	Clients      *clients.Set
	Security     *clients.Security
	Keys         *keyspace.Service // nil without the etcd API
	Certificates *certs.Links
	EtcdPorts    []httpaccess.Port
	Members      memberinfo.Source

	// matched is a digest of the last etcd password that was right, and of its hash. Some visitors
	// ask every second, and bcrypt is slow.
	matched *atomic.Pointer[[sha256.Size]byte]
}

// NewGuard returns a guard that gets its facts from in. If in.EtcdPorts is nil, the configuration
// determines them.
func NewGuard(in Inspector) *httpaccess.Guard {
	in.matched = new(atomic.Pointer[[sha256.Size]byte])
	c := &in.Config.Etcd
	if in.EtcdPorts == nil && c.Addr.IsSet() && c.Addr.Host != "" {
		if addr, err := net.ResolveTCPAddr("tcp", c.Addr.String()); err == nil {
			port := httpaccess.EtcdPort(in.Config, httpaccess.AddrOf(addr), c.CertFile != "")
			in.EtcdPorts = []httpaccess.Port{port}
		}
	}
	return &httpaccess.Guard{
		Inspect: in.inspect,
		Policy:  in.Config.Admin.Anonymous,
		Names:   httpaccess.Names(in.Config),
		Audit:   in.Security.Audit.Logger(),
	}
}

func (in *Inspector) inspect(
	ctx context.Context, need httpaccess.Need, v *httpaccess.Visit, f *httpaccess.Facts,
) error {
	f.SuperOnly = in.Config.Admin.SuperOnly
	f.HasEtcd, f.EtcdPorts = in.Keys != nil, in.EtcdPorts
	in.inspectClientPorts(ctx, v, f)
	in.inspectIdentity(need, v, f)
	f.HasViewers = len(in.Config.Admin.Viewers) > 0
	f.IsViewer = need == httpaccess.Clients && (in.isViewer(v) || in.isMember(v))
	concernsEtcd := f.OnlyEtcd || need > httpaccess.Orders
	if in.Keys == nil || need == httpaccess.Reports || !concernsEtcd {
		return nil
	}
	if worksWhileHanging(need) && in.hangs() {
		f.EtcdUsers = true // what is not known counts as enabled
		return nil
	}
	return in.inspectEtcd(need, v, f)
}

// isViewer reports whether zebu.admin.viewers has the visitor's password or certificate.
func (in *Inspector) isViewer(v *httpaccess.Visit) bool {
	var ids []proto.ID
	if v.Scheme == "digest" {
		ids, _ = in.Security.Authenticate(v.Scheme, []byte(v.Data), v.Remote)
	}
	if subject, ok := v.Subject(); ok {
		ids = append(ids, proto.ID{Scheme: "x509", ID: subject})
	}
	for _, viewer := range in.Config.Admin.Viewers {
		for _, id := range ids {
			if hmac.Equal([]byte(viewer), []byte(id.Scheme+":"+id.ID)) {
				return true
			}
		}
	}
	return false
}

// isMember reports whether the visitor has the certificate of a member, as its console has. That
// counts only if the quorum port, which has the same trust store, would give it all data.
func (in *Inspector) isMember(v *httpaccess.Visit) bool {
	hasCertificate := v.TLS != nil && len(v.TLS.PeerCertificates) > 0
	if !hasCertificate || !in.Config.SSLQuorum || in.Config.Quorum.SASLServerRequired {
		return false
	}
	return slices.ContainsFunc(in.Members.Roster().Members, func(m memberinfo.Member) bool {
		return !memberinfo.IsWildcard(m.Host) &&
			certs.CheckNames(v.TLS.PeerCertificates[0], []string{m.Host}) == nil
	})
}

// inspectClientPorts describes the ports that are open now. A reconfiguration can move them.
func (in *Inspector) inspectClientPorts(
	ctx context.Context, v *httpaccess.Visit, f *httpaccess.Facts,
) {
	add := func(addr net.Addr, secure bool) {
		if addr != nil {
			port := httpaccess.ClientPort(in.Config, httpaccess.AddrOf(addr), secure)
			f.ClientPorts = append(f.ClientPorts, port)
		}
	}
	plain, secure := in.Clients.Addrs()
	add(plain, false)
	add(secure, true)
	f.OnlyEtcd = in.isOnlyEtcd(f.ClientPorts, in.hasNoZnodes)
	// The AdminServer has another trust store than the client ports.
	source := in.Security.Certificates()
	f.ClientCertificate = source != nil && v.TLS != nil &&
		source.AcceptsClient(ctx, v.TLS.PeerCertificates, v.Remote)
	f.CertificateIsScheme = slices.Contains(in.Config.Auth.EnforceSchemes, "x509")
}

// isOnlyEtcd reports whether no member serves ZooKeeper's clients. own are this server's ports.
// The ports of a member that has been down since this server started are unknown. Then the tree
// must show no sign of such clients.
func (in *Inspector) isOnlyEtcd(own []httpaccess.Port, hasNoZnodes func() bool) bool {
	if !in.Config.Etcd.Member || len(own) > 0 {
		return false
	}
	members := in.Members.Roster().Members
	hasPort := func(m memberinfo.Member) bool { return m.Client != "" || m.SecureClient != "" }
	isUnknown := func(m memberinfo.Member) bool { return !m.Announced }
	return !slices.ContainsFunc(members, hasPort) &&
		(!slices.ContainsFunc(members, isUnknown) || hasNoZnodes())
}

// hasNoZnodes reports whether the tree is known to have only the server's own nodes.
func (in *Inspector) hasNoZnodes() bool {
	r := in.Progress.LockForReport(in.State)
	if r == nil {
		return false
	}
	defer in.State.RUnlock()
	return r.Tree().IsUnused()
}

// super is the identity of the password superDigest, and of the certificate superUser.
var super = proto.ID{Scheme: "super"}

// inspectIdentity compares the visitor's credentials with the ACLs.
func (in *Inspector) inspectIdentity(
	need httpaccess.Need, v *httpaccess.Visit, f *httpaccess.Facts,
) {
	if f.AtSocket {
		f.AuthLevel, v.IDs = httpaccess.Super, []proto.ID{super}
		return
	}
	if v.Scheme == "" {
		f.AuthLevel = httpaccess.NoCredentials
		return
	}
	subject, hasSubject := v.Subject()
	ids, valid := in.Security.Authenticate(v.Scheme, []byte(v.Data), v.Remote)
	if v.Scheme == "x509" && hasSubject {
		ids, valid = in.Security.CertificateIDs(subject), true
	}
	if !valid || v.Malformed {
		f.AuthLevel = httpaccess.BadCredentials
		return
	}
	// On a client port, the visitor would also have the identity of the address.
	atPort, _ := in.Security.Authenticate("ip", nil, v.Remote)
	if f.ClientCertificate {
		atPort = append(atPort, in.Security.CertificateIDs(subject)...)
	}

	r := in.lock(need)
	if r == nil {
		// Profiles show why a server hangs. Its ACLs cannot be read then, but super needs none.
		f.AuthLevel = httpaccess.NoPermission
		if slices.Contains(ids, super) {
			f.AuthLevel, v.IDs = httpaccess.Super, ids
		}
		return
	}
	defer in.State.RUnlock()
	f.AuthLevel = authLevel(r.Tree(), v.Scheme, ids)
	isNamed := f.AuthLevel == httpaccess.Super ||
		(f.AuthLevel > httpaccess.Anonymous && !f.SuperOnly)
	if v.Scheme == "x509" && !isNamed {
		ids = nil // the subject counts only if a client port accepts it
	}
	f.LacksScheme = in.Security.LacksScheme(ids)
	atPort = append(atPort, ids...)
	v.IDs = ids
	if ids == nil || f.LacksScheme {
		v.IDs = atPort
	}
}

func worksWhileHanging(need httpaccess.Need) bool {
	return need <= httpaccess.Diagnostics || need == httpaccess.Clients
}

// lock takes the state lock for reading. For what must also work on a server that hangs, it may
// give up and return nil.
func (in *Inspector) lock(need httpaccess.Need) *replica.Replica {
	if !worksWhileHanging(need) {
		return in.State.RLock()
	}
	return in.Progress.LockForReport(in.State)
}

// hangs reports whether the state cannot be read.
func (in *Inspector) hangs() bool {
	if in.Progress.LockForReport(in.State) == nil {
		return true
	}
	in.State.RUnlock()
	return false
}

// authLevel returns what the ACL of / says about identities.
func authLevel(tree *znode.Tree, scheme string, ids []proto.ID) httpaccess.AuthLevel {
	if slices.Contains(ids, super) {
		return httpaccess.Super
	}
	acl := tree.ACL(tree.Lookup("/"))
	if !tree.PermitsAll(acl, proto.PermAll, ids) {
		return httpaccess.NoPermission
	}
	// The caller is anonymous if it has full access only thanks to world:anyone.
	named := true
	for bit := int32(1); bit <= proto.PermAdmin; bit <<= 1 {
		named = named && tree.PermitsExplicitly(acl, bit, ids)
	}
	switch {
	case !named && tree.PermitsAll(acl, proto.PermAll, nil):
		return httpaccess.Anonymous
	case scheme == "ip":
		return httpaccess.NamedAddress
	}
	return httpaccess.NamedSecret
}

// inspectEtcd checks the visitor's certificate and user for the etcd API.
func (in *Inspector) inspectEtcd(
	need httpaccess.Need, v *httpaccess.Visit, f *httpaccess.Facts,
) (err error) {
	f.EtcdCertificate = v.TLS != nil && in.etcdAccepts(v)
	name := v.EtcdUser
	byCertificate := name == "" && f.EtcdCertificate && in.Config.Etcd.ClientCertAuth
	if byCertificate {
		name = v.TLS.PeerCertificates[0].Subject.CommonName
	}
	var users etcdauth.State
	var user *authpb.User
	hasKeys := in.Keys.Read(func(store *mvcc.Store) {
		if record, ok := store.Auth(etcdauth.StateKey); ok {
			users, err = etcdauth.DecodeState(record)
		}
		if record, ok := store.Auth(etcdauth.UserKey(name)); ok && err == nil {
			user, _, err = etcdauth.Parse(etcdauth.UserKey(name), record)
		}
	})
	f.EtcdUsers = users.Enabled || !hasKeys || err != nil // what is not known counts as enabled
	switch {
	case need != httpaccess.Backup:
	case in.Keys.Differs():
		return keyspace.ErrNoBackup
	case !hasKeys:
		return health.ErrNotInSync
	}
	f.EtcdRoot = users.Enabled && user != nil &&
		(byCertificate || in.passwordMatches(v, user)) && slices.Contains(user.Roles, "root")
	return err
}

func (in *Inspector) etcdAccepts(v *httpaccess.Visit) bool {
	c, chain := &in.Config.Etcd, v.TLS.PeerCertificates
	verifies := func(source *certs.Source) bool {
		return source.Link() == "etcd API" && source.VerifyClient(chain) == nil
	}
	return (c.TrustedCAFile != "" || c.ClientCertAuth) &&
		slices.ContainsFunc(in.Certificates.All(), verifies) && c.TLSPolicy.Accepts(chain)
}

func (in *Inspector) passwordMatches(v *httpaccess.Visit, u *authpb.User) bool {
	if u.Options != nil && u.Options.NoPassword {
		return false
	}
	digest := sha256.Sum256(fmt.Appendf(nil, "%x:%s", u.Password, v.EtcdPassword))
	if last := in.matched.Load(); last != nil && hmac.Equal(last[:], digest[:]) {
		return true
	}
	if bcrypt.CompareHashAndPassword(u.Password, []byte(v.EtcdPassword)) != nil {
		return false
	}
	in.matched.Store(&digest)
	return true
}
