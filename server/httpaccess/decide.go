package httpaccess

import (
	"net/netip"
	"slices"
	"strings"

	"zebu/conf"
	"zebu/internal/security/origin"
)

// Need is what a route gives or changes. The zero value is always refused, so that no route is open
// because its author has forgotten to choose.
type Need int

// The needs of routes.
const (
	Nothing Need = iota + 1 // shows no data, secret or client, and changes nothing
	Reports                 // the same for zebu's own routes, which check Host
	// Diagnostics is for clients, sessions, settings and profiles, and for resetting counters. Its
	// tools send no credentials, so the scheme ip is the default. It works on a server that hangs.
	Diagnostics
	Administration // snapshots, restores, the log level, shedding connections, moving the leader
	Orders         // limits clients and ends sessions
	Backup         // all znodes and all etcd keys, with their earlier values
	Znodes         // single znodes, whose ACLs apply
	Keys           // single etcd keys while etcd's users are disabled
	KeysOfUser     // the same with a password or token, which the etcd API checks
	AllKeys        // the earlier values of all etcd keys, and the clients that use them
	// Clients is only for [Guard.View], which decides about the two APIs separately.
	Clients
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
	NamedSecret              // the ACL names the password or certificate
	Super                    // the password or certificate is that of super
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

	Host      string     // see [HostToCheck]
	Local     netip.Addr // the address to which the visitor has connected
	HTTPS     bool
	AuthLevel AuthLevel
	// AtSocket is true if the visitor has come through the local socket, and so is root or the
	// server's user. It is never true for a browser or a forwarded TCP port.
	AtSocket bool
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

	HasEtcd         bool
	OnlyEtcd        bool // no member has a client port, because the command is 'zebu etcd'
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

// Decide returns nil if a visitor may use a route.
func Decide(need Need, f *Facts) *Refusal {
	switch {
	case need < Nothing || need >= Clients:
		return refuse("this route has no access rule")
	case need == Nothing, f.AtSocket:
		return nil
	case need == KeysOfUser, need == AllKeys && f.EtcdRoot:
		return f.checkEtcdPorts(KeysOfUser)
	case need == Reports, need == Diagnostics && f.Policy == conf.AnonymousAllow:
		return f.checkHost()
	}
	if r := f.checkIdentity(need); r != nil {
		return r
	}
	if r := f.checkHost(); r != nil {
		return r
	}
	if r := f.checkConsoleScheme(need); r != nil {
		return r
	}
	if need == Keys || need == AllKeys || (need == Backup && f.HasEtcd) {
		if r := f.checkEtcdPorts(need); r != nil {
			return r
		}
	}
	if need == AllKeys || need == Backup {
		return f.checkRoot()
	}
	return nil
}

// isAdministrator reports whether the visitor may bypass ACLs. While the ACL of / has its default,
// any client can put itself there, and while etcd's users are disabled, any client can become root.
func (f *Facts) isAdministrator() bool {
	byACL := !f.SuperOnly && f.AuthLevel > Anonymous
	byEtcd := f.OnlyEtcd && f.EtcdRoot && f.checkEtcdPorts(KeysOfUser) == nil
	return f.AuthLevel == Super || byACL || byEtcd
}

// checkIdentity admits administrators, and others as far as zebu.admin.anonymous allows.
func (f *Facts) checkIdentity(need Need) *Refusal {
	isSingle := need == Znodes || need == Keys || need == AllKeys
	switch {
	case f.isAdministrator():
		return nil
	case f.AuthLevel < Anonymous:
		return &Refusal{f.AuthLevel, f.howToAdminister()}
	case f.Policy == conf.AnonymousAllow && need != Orders:
		return nil
	case !isSingle:
		return refuse(f.howToAdminister())
	case f.Policy != conf.AnonymousAuto:
		return refuse(f.howToAdminister() + ". With " + conf.AnonymousKey + "=auto, data that no " +
			"ACL protects needs no password")
	}
	if problem := f.clientPortProblem(); need == Znodes && problem != "" {
		return refuse(problem + ", so " + f.howToAdminister())
	}
	return nil
}

// howToAdminister returns the text of a refusal for somebody who is no administrator.
func (f *Facts) howToAdminister() string {
	text := "this needs an administrator. Authenticate as super, whose password is set by " +
		conf.SuperDigestKey
	if f.Policy == conf.AnonymousAuto {
		text += ", or is in the file super.auth of a test server"
	}
	switch {
	case f.OnlyEtcd && f.EtcdUsers:
		text += ". An etcd user with the role root also qualifies"
	case !f.SuperOnly:
		text += ". An identity that the ACL of / names with all permissions also qualifies"
	case f.AuthLevel > Anonymous:
		text += ". The ACL of / counts only with " + conf.SuperOnlyKey + "=false"
	}
	return text + sudoHint
}

// These parts of refusals concern only zebu's commands.
const (
	sudoHint     = ". On the server's Linux host, run zebu's commands with sudo and no --auth"
	etcdUserHint = " (--etcd-user)"
)

// WithoutFlags removes the advice about commands from a text that contains refusals.
var WithoutFlags = strings.NewReplacer(sudoHint, "", etcdUserHint, "").Replace

// checkHost refuses a web page whose name has been pointed at this machine (DNS rebinding). Such a
// page can send any header except Host, so a password counts only if the server knows it.
func (f *Facts) checkHost() *Refusal {
	if f.AuthLevel >= NamedSecret || f.EtcdRoot || origin.IsOwnHost(f.Host, f.Names) {
		return nil
	}
	return refuse("the request is for " + f.Host + ", which is not a name of this server. Use an " +
		"IP address or localhost, or add the name to " + conf.HostNamesKey + " in zoo.cfg")
}

// checkConsoleScheme applies enforce.auth to all users of the console, even to super.
func (f *Facts) checkConsoleScheme(need Need) *Refusal {
	isConsole := need == Znodes || need == Keys
	byCertificate := f.CertificateIsScheme && f.ClientCertificate
	if !isConsole || !f.LacksScheme || byCertificate || f.Policy == conf.AnonymousAllow {
		return nil
	}
	return refuse("clients must authenticate with one of enforce.auth.schemes. Sign in with such " +
		"a scheme, or use a client such as zebu cli")
}

func (f *Facts) checkRoot() *Refusal {
	if f.EtcdUsers && !f.EtcdRoot {
		return refuse("this needs the name and password of an etcd user with the role root" +
			etcdUserHint)
	}
	return nil
}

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
	hasTLS := slices.ContainsFunc(ports, func(p Port) bool { return p.TLS })
	switch {
	case len(ports) == 0:
		return "clients of this server need a certificate"
	case f.LacksScheme && !hasTLS, f.OnlyEtcd && f.EtcdUsers: // see also checkConsoleScheme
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
			"at which it listens")
	}
	isPlain := func(p Port) bool { return !p.TLS }
	if need == Backup && !f.HTTPS && !slices.ContainsFunc(ports, isPlain) {
		return refuse("the etcd API uses TLS, so a backup needs HTTPS (admin.forceHttps)")
	}
	if !f.EtcdCertificate {
		ports = slices.DeleteFunc(ports, func(p Port) bool { return p.NeedsCertificate })
	}
	if len(ports) == 0 {
		return refuse("the etcd API requires client certificates. Use HTTPS with " +
			"admin.needClientAuth=true and a client certificate that the etcd API accepts")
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
