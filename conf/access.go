package conf

import (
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
	superOnlyKey = "zebu.admin.superOnly"
	socketKey    = "zebu.admin.socket"
)

// The values of [Admin.Anonymous]. They say what a visitor gets whom the ACL of / does not name.
const (
	AnonymousAuto  = "auto"  // what a client port would give; on this machine, snapshots too
	AnonymousOwner = "owner" // the same, but those snapshots only for root and the server's user
	AnonymousAllow = "allow" // all that the ACL of / allows
	AnonymousDeny  = "deny"  // nothing
)

var accessKeys = []keyDef{
	{
		name:  AnonymousKey,
		scope: zebuKey,
		value: func(c *Config) value {
			values := []string{AnonymousAuto, AnonymousOwner, AnonymousAllow, AnonymousDeny}
			return enumValue{&c.Admin.Anonymous, values, nil}
		},
	},
	{
		name:  superOnlyKey,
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

// NeedsCredentials reports whether enforce.auth refuses clients that know no secret. The schemes ip
// and digest accept every client.
func (a *Auth) NeedsCredentials() bool {
	return a.Enforce && !slices.Contains(a.EnforceSchemes, "ip") &&
		!slices.Contains(a.EnforceSchemes, "digest")
}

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
	onlyProbes := c.Client.Addr.isLoopback() && !c.Discovery.address.isLoopback()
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

func (h HostPort) isLoopback() bool {
	return h.Host == "localhost" || h.Host == "::1" || strings.HasPrefix(h.Host, "127.")
}
