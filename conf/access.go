package conf

import (
	"net"
	"regexp"
	"slices"
	"strings"

	"zebu/internal/security/certs"
)

// The keys that say who may use the AdminServer (docs/reference/adminserver.md).
const (
	AnonymousKey = "zebu.admin.anonymous"
	HostNamesKey = "zebu.admin.hostNames"
	viewersKey   = "zebu.admin.viewers"
	SuperOnlyKey = "zebu.admin.superOnly"
	socketKey    = "zebu.admin.socket"

	SuperDigestKey = "DigestAuthenticationProvider.superDigest"
)

// The values of [Admin.Anonymous]. They say what a visitor gets who is no administrator.
const (
	AnonymousDeny  = "deny"  // no data
	AnonymousAuto  = "auto"  // the znodes and keys that a client port would give
	AnonymousAllow = "allow" // all that the ACL of / allows
)

var accessKeys = []keyDef{
	{
		name:  AnonymousKey,
		scope: zebuKey,
		value: func(c *Config) value { return anonymousValue{&c.Admin.Anonymous} },
	},
	{
		name:  SuperOnlyKey,
		scope: zebuKey,
		value: func(c *Config) value { return boolValue{&c.Admin.SuperOnly} },
	},
	{
		name:  HostNamesKey,
		scope: zebuKey,
		value: func(c *Config) value {
			return listValue{&c.Admin.HostNames}
		},
	},
	{
		name:  viewersKey,
		scope: zebuKey,
		value: func(c *Config) value { return identitiesValue{&c.Admin.Viewers} },
	},
	{
		name:  socketKey,
		scope: zebuKey,
		value: func(c *Config) value { return boolValue{&c.Admin.Socket} },
	},
}

// anonymousValue takes an unknown text for the safest value.
type anonymousValue struct{ p *string }

func (v anonymousValue) set(text string) error {
	values := []string{AnonymousDeny, AnonymousAuto, AnonymousAllow}
	if err := (enumValue{v.p, values, nil}).set(text); err != nil {
		*v.p = AnonymousDeny
		return surprise("this means deny: " + err.Error())
	}
	return nil
}

func (v anonymousValue) String() string { return *v.p }

// resolveAccess lets the value allow turn superOnly off. If the two contradict each other, the
// restriction wins.
func (l *loader) resolveAccess() {
	a := &l.c.Admin
	_, isGiven := l.c.settings[SuperOnlyKey]
	switch {
	case a.Anonymous != AnonymousAllow:
	case isGiven && a.SuperOnly:
		a.Anonymous = AnonymousDeny
		l.warnKey(Serious, AnonymousKey, "this means deny, because "+SuperOnlyKey+" is true")
	default:
		a.SuperOnly = false
	}
}

// identitiesValue is a list of identities as in ACLs. Semicolons separate them, because the subject
// of a certificate has commas.
type identitiesValue struct{ p *[]string }

// identityPattern requires a hash in base64, which refuses most passwords in its place.
var identityPattern = regexp.MustCompile(`^(digest:[^:]+:[A-Za-z0-9+/]{22,}={0,2}|x509:.+=.+)$`)

func (v identitiesValue) set(text string) error {
	*v.p = nil
	for id := range strings.SplitSeq(text, ";") {
		id = strings.TrimSpace(id)
		if id == "" {
			continue
		}
		if !identityPattern.MatchString(id) {
			return expected("digest:USER:HASH or x509:SUBJECT, separated by semicolons")
		}
		*v.p = append(*v.p, id)
	}
	return nil
}

func (v identitiesValue) String() string { return strings.Join(*v.p, ";") }

func (l *loader) checkHostNames() {
	for _, name := range l.c.Admin.HostNames {
		if name != "*" && strings.ContainsAny(name, ":/* ") {
			l.reject(HostNamesKey, "expected * or a list of host names without ports")
			return
		}
	}
}

// checkDiscoveryAccess warns if discovery shows to everybody what clients must authenticate for.
func (l *loader) checkDiscoveryAccess() {
	c := l.c
	// A plain port on loopback, as for probes, does not serve the machines that discovery serves.
	onlyProbes := c.Client.Addr.IsLoopback() && !c.Discovery.address.IsLoopback()
	onlySecure := c.Client.SecureAddr.IsSet() && (!c.Client.Addr.IsSet() || onlyProbes)
	needsCertificate := onlySecure && c.SSL.ClientAuth == certs.Need
	needsScheme := c.Auth.Enforce && !slices.Contains(c.Auth.EnforceSchemes, "ip")
	if !needsCertificate && !needsScheme {
		return
	}
	const text = "discovery exposes the registered services to anyone who can reach this port, " +
		"although clients must authenticate to read them. To hide a service, remove world:anyone " +
		"from the ACL of its znode"
	if c.Discovery.DNS.IsSet() {
		l.warnKey(Serious, "discovery.dnsPort", text)
	}
	if c.Discovery.HTTP.IsSet() {
		l.warnKey(Serious, "discovery.httpPort", text)
	}
}

// loopbackNames are the names of the loopback addresses in the usual /etc/hosts files.
var loopbackNames = []string{
	"localhost", "localhost.localdomain", "localhost4", "localhost4.localdomain4",
	"localhost6", "localhost6.localdomain6", "ip6-localhost", "ip6-loopback",
}

// IsLoopback reports whether other hosts cannot reach the address.
func (h HostPort) IsLoopback() bool {
	host, _, _ := strings.Cut(strings.ToLower(h.Host), "%") // without an IPv6 zone
	return net.ParseIP(host).IsLoopback() ||
		slices.Contains(loopbackNames, strings.TrimSuffix(host, "."))
}
