package guard

import (
	"net/netip"
	"slices"

	"zebu/conf"
	"zebu/internal/security/origin"
)

// Need is what a route gives or changes. The zero value is always refused, so that no route is open
// because its author has forgotten to choose.
type Need int

// The needs of routes.
const (
	Nothing    Need = iota + 1 // ZooKeeper's commands without authentication, and static files
	Reports                    // zebu's own reports of what these commands show
	Profiles                   // pprof
	Settings                   // changes of the log level
	Znodes                     // single znodes, whose ACLs apply
	Keys                       // single etcd keys while etcd's users are disabled
	KeysOfUser                 // the same with a password or token, which the etcd API checks
	Snapshot                   // all znodes
	Restore                    // replaces all znodes
	Backup                     // all znodes and all etcd keys
	Orders                     // limits clients and ends sessions
	Leadership                 // moves the leader
	// Clients is only for [Guard.View], which decides about the two APIs separately.
	Clients
	// Sessions is for the ids of sessions, with which a client can take them over, and for the
	// paths of their ephemeral nodes and watches. [Guard.Admit] decides it by the policy.
	Sessions
)

// AuthLevel is what the ACL of / says about a visitor's credentials.
type AuthLevel int

// The levels, from the worst to the best.
const (
	NoCredentials  AuthLevel = iota
	BadCredentials           // the scheme is unknown, or the data is not valid
	NoPermission             // a permission is missing
	Anonymous                // only world:anyone or skipACL gives all permissions
	NamedAddress             // the ACL names the visitor's address
	NamedSecret              // the ACL names the password or certificate, or that is super
)

// Port is a port for clients of one of the APIs.
type Port struct {
	Addr             netip.Addr // not valid for a Unix socket
	TLS              bool       // clients can use TLS
	NeedsCertificate bool
}

// Facts is all that a decision depends on.
type Facts struct {
	Policy    string   // the value of zebu.admin.anonymous
	Names     []string // the host names of this server
	SuperOnly bool     // the value of zebu.admin.superOnly

	Host          string // see [HostToCheck]
	Remote, Local netip.Addr
	HTTPS         bool
	AuthLevel     AuthLevel
	// AtSocket is true if the visitor has come through the local socket, and so is root or the
	// server's user. Unlike IsOwner, it is never true for a browser or a forwarded TCP port.
	AtSocket bool
	// IsOwner is true if the visitor is a process of root or of the server's user on this machine.
	// It is determined only for the policy owner and for the need [Orders].
	IsOwner bool
	// IsViewer is true if the visitor is in zebu.admin.viewers, or is another member. Only
	// [Guard.View] uses it.
	IsViewer bool
	// HasViewers is true if zebu.admin.viewers is set.
	HasViewers bool

	ClientPorts []Port
	// ClientCertificate is true if the client ports accept the visitor's certificate.
	ClientCertificate bool
	// LacksScheme is true if enforce.auth requires a scheme that the visitor has not used.
	// CertificateIsScheme is true if x509 is sufficient.
	LacksScheme, CertificateIsScheme bool
	// ShutOut is true if the ACL of some znode forbids a part of the snapshot or the restore.
	ShutOut bool
	// MayReconfigure is true if a client port would accept the visitor's reconfig.
	MayReconfigure bool

	HasEtcd         bool
	OnlyEtcd        bool // the server has no client port, because the command is 'zebu etcd'
	EtcdPorts       []Port
	EtcdCertificate bool // the etcd API accepts the visitor's certificate
	EtcdUsers       bool // etcd's authentication is enabled
	EtcdRoot        bool // the visitor is an etcd user with the role root
}

// Refusal is the reason why a request is refused.
type Refusal struct {
	// AuthLevel is the visitor's if that is the reason, and otherwise [Anonymous].
	AuthLevel AuthLevel
	Text      string
}

// Error implements error.
func (r *Refusal) Error() string { return r.Text }

func refuse(text string) *Refusal { return &Refusal{Anonymous, text} }

// The remedies in refusals.
const (
	useIdentity = ". Use the password or certificate of super, or of an identity to which the " +
		"ACL of / gives all permissions"
	orAllow = ". " + conf.AnonymousKey + "=allow turns this check off"
)

// Decide returns nil if a visitor may use a route.
func Decide(need Need, f *Facts) *Refusal {
	switch {
	case need < Nothing || need > Leadership:
		return refuse("this route has no access rule")
	case need == Nothing, f.AtSocket:
		return nil
	case need == KeysOfUser:
		return f.checkEtcdPorts(need)
	case need == Reports, need == Profiles && f.Policy == conf.AnonymousAllow:
		return f.checkHost()
	case f.SuperOnly && f.AuthLevel == NoPermission:
		return refuse("zebu.admin.superOnly is true. Use the password or certificate of super")
	case f.AuthLevel < Anonymous:
		return &Refusal{f.AuthLevel, "this needs an identity with all permissions on /"}
	}
	if r := f.checkHost(); r != nil {
		return r
	}
	if need == Orders {
		return f.checkAdministrator()
	}
	if r := f.checkConsoleScheme(need); r != nil {
		return r
	}
	if r := f.checkAnonymous(need); r != nil {
		return r
	}
	if need == Keys || (need == Backup && f.HasEtcd) {
		if r := f.checkEtcdPorts(need); r != nil {
			return r
		}
	}
	if need == Backup && f.EtcdUsers && !f.EtcdRoot {
		return refuse("a backup needs the name and password of an etcd user with the role root " +
			"(--etcd-user)")
	}
	return nil
}

// checkHost refuses a web page whose name has been pointed at this machine (DNS rebinding). Such a
// page can send any header except Host, so a password counts only if the server knows it.
func (f *Facts) checkHost() *Refusal {
	if f.AuthLevel == NamedSecret || f.EtcdRoot || origin.IsOwnHost(f.Host, f.Names) {
		return nil
	}
	return refuse("the request is for " + f.Host + ", which is not a name of this server. Use an " +
		"IP address or localhost, or add the name to " + conf.HostNamesKey + " in zoo.cfg")
}

// checkAdministrator refuses a visitor whose rights come only from world:anyone, whatever the
// policy allows otherwise. No client port would let that visitor stop other clients.
func (f *Facts) checkAdministrator() *Refusal {
	switch {
	case f.AuthLevel > Anonymous:
		return nil
	case f.Policy == conf.AnonymousDeny:
		return refuse(conf.AnonymousKey + " is deny" + useIdentity)
	case f.IsOwner:
		return nil
	case f.OnlyEtcd && f.EtcdRoot:
		return f.checkEtcdPorts(Orders)
	}
	return refuse("this needs an administrator; permissions granted to world:anyone are " +
		"not enough" +
		useIdentity + ". On a member's host, root and the server's user need no credentials")
}

// checkConsoleScheme applies enforce.auth to all users of the console, even to super.
func (f *Facts) checkConsoleScheme(need Need) *Refusal {
	isConsole := need == Znodes || need == Keys
	byCertificate := f.CertificateIsScheme && f.ClientCertificate
	if !isConsole || !f.LacksScheme || byCertificate || f.Policy == conf.AnonymousAllow {
		return nil
	}
	return refuse("enforce.auth.schemes does not contain this scheme. Use one that it " +
		"contains, or a client such as zebu cli" + orAllow + "; restrict the ACL of / first")
}

// checkAnonymous refuses an anonymous visitor what a client port would refuse.
func (f *Facts) checkAnonymous(need Need) *Refusal {
	if f.AuthLevel != Anonymous || f.Policy == conf.AnonymousAllow {
		return nil
	}
	if f.Policy == conf.AnonymousDeny {
		return refuse(conf.AnonymousKey + " is deny" + useIdentity)
	}
	if need == Keys {
		return nil // the client ports have no keys
	}
	problem := f.clientPortProblem()
	isWhole := need == Snapshot || need == Restore || need == Backup
	if problem == "" && isWhole && f.ShutOut && !f.CountsAsLocal() {
		problem = "the ACL of a znode does not allow this, and " + f.whyNotLocal()
	}
	if problem == "" && need == Leadership && !f.CountsAsLocal() && !f.mayMoveLeader() {
		problem = "a client with this identity could not move the leader, and " + f.whyNotLocal()
	}
	if problem == "" {
		return nil
	}
	return refuse(problem + useIdentity + orAllow)
}

// mayMoveLeader reports whether the visitor could replace the leader as a client: with reconfig,
// or with etcd's MoveLeader.
func (f *Facts) mayMoveLeader() bool {
	byEtcd := f.HasEtcd && (!f.EtcdUsers || f.EtcdRoot) && f.checkEtcdPorts(Leadership) == nil
	return f.MayReconfigure || byEtcd
}

// CountsAsLocal reports whether the visitor passes the ACLs below / for being on this machine.
func (f *Facts) CountsAsLocal() bool {
	return !f.fromOtherMachine() && (f.Policy != conf.AnonymousOwner || f.IsOwner)
}

func (f *Facts) whyNotLocal() string {
	if f.fromOtherMachine() {
		return "the request comes from another host"
	}
	return "the request is not known to come from root or the server's user (" +
		conf.AnonymousKey + " is owner)"
}

// fromOtherMachine reports whether the request comes from another machine. A connection to an
// address of the same machine comes from that address.
func (f *Facts) fromOtherMachine() bool { return !f.Remote.IsLoopback() && f.Remote != f.Local }

// clientPortProblem says why no client port would serve the visitor. It returns "" if one would.
func (f *Facts) clientPortProblem() string {
	ports, certificate := f.ClientPorts, f.ClientCertificate
	if f.OnlyEtcd {
		ports, certificate = f.EtcdPorts, f.EtcdCertificate
	}
	ports = f.reachable(ports)
	if len(ports) == 0 {
		return "no client port listens at " + f.Local.String()
	}
	if !certificate {
		ports = slices.DeleteFunc(ports, func(p Port) bool { return p.NeedsCertificate })
	}
	byCertificate := f.CertificateIsScheme && certificate &&
		slices.ContainsFunc(ports, func(p Port) bool { return p.TLS })
	switch {
	case len(ports) == 0:
		return "clients of this server need a certificate"
	case f.LacksScheme && !byCertificate, f.OnlyEtcd && f.EtcdUsers && !f.EtcdRoot:
		return "clients of this server must authenticate"
	}
	return ""
}

// checkEtcdPorts refuses a visitor who could not connect to the etcd API. It applies to super too,
// who is no user of that API.
func (f *Facts) checkEtcdPorts(need Need) *Refusal {
	if f.Policy == conf.AnonymousAllow {
		return nil
	}
	ports := f.reachable(f.EtcdPorts)
	if f.Local.IsLoopback() && (f.AuthLevel > Anonymous || need == KeysOfUser) {
		ports = slices.Clone(f.EtcdPorts)
	}
	if len(ports) == 0 {
		return refuse("the etcd API does not listen at " + f.Local.String() + ". Use an address " +
			"at which it listens" + orAllow)
	}
	isPlain := func(p Port) bool { return !p.TLS }
	if need == Backup && !f.HTTPS && !slices.ContainsFunc(ports, isPlain) {
		return refuse("the etcd API uses TLS, so a backup needs HTTPS (admin.forceHttps)" + orAllow)
	}
	if !f.EtcdCertificate {
		ports = slices.DeleteFunc(ports, func(p Port) bool { return p.NeedsCertificate })
	}
	if len(ports) == 0 {
		return refuse("the etcd API requires client certificates. Use HTTPS with " +
			"admin.needClientAuth=true and a client certificate that the etcd API accepts" +
			orAllow)
	}
	return nil
}

// reachable returns a copy of ports without those that the visitor may be unable to connect to.
func (f *Facts) reachable(ports []Port) []Port {
	outOfReach := func(p Port) bool { return !reaches(f.Local, p.Addr) }
	return slices.DeleteFunc(slices.Clone(ports), outOfReach)
}

// reaches reports whether a visitor who has used one address can connect to a port at another.
func reaches(used, port netip.Addr) bool {
	switch {
	case !port.IsValid():
		return false // the permissions of a Unix socket are not known
	case port.IsUnspecified(), port == used:
		return true
	case port.IsLoopback():
		return isLocalhost(used) && isLocalhost(port)
	}
	return used.IsLoopback() // the visitor is on this machine
}

// isLocalhost reports whether a is one of the two addresses for which the name localhost stands.
func isLocalhost(a netip.Addr) bool { return a == localhost || a == netip.IPv6Loopback() }

var localhost = netip.AddrFrom4([4]byte{127, 0, 0, 1})
