package guard

import (
	"context"
	"net/netip"
	"slices"
	"strings"

	"zebu/conf"
	"zebu/internal/security/certs"
)

// The texts of the warning about an open AdminServer.
const (
	OpenProblem = "other hosts can read or change data through the AdminServer without " +
		"credentials, even if a firewall protects the client ports"
	OpenRemedy = "Set admin.serverAddress=127.0.0.1 or " + conf.AnonymousKey + "=deny, or " +
		"restrict the ACL of / (which skipACL ignores)"
)

// The texts of the warning about local users.
const (
	LocalProblem = "every user of the server's host, and so every proxy on it, can download " +
		"znodes from the AdminServer that ACLs protect"
	LocalRemedy = "Set " + conf.AnonymousKey +
		"=owner. Backups then need --auth, unless root or the server's user runs them on that host"
)

// These addresses from a range for documentation stand for real ones. Nothing connects to them.
var (
	otherMachine = netip.MustParseAddr("192.0.2.254")
	thisMachine  = netip.MustParseAddr("192.0.2.253")
)

// IsOpen reports whether a visitor from another machine gets data without credentials now. addr is
// the address of the AdminServer.
func (g *Guard) IsOpen(c *conf.Admin, addr netip.Addr) bool {
	// Every password is valid in the scheme digest, so that is no credential.
	for _, scheme := range []string{"ip", "digest"} {
		v := &Visit{Remote: otherMachine, Scheme: scheme, Data: ":"}
		f := Facts{Policy: g.Policy}
		if g.Inspect(context.Background(), Restore, v, &f) == nil && isOpen(c, addr, f) {
			return true
		}
	}
	return false
}

// IsOpenLocally reports whether any user of this machine now gets znodes without credentials that
// their ACLs refuse. addr is the address of the AdminServer.
func (g *Guard) IsOpenLocally(c *conf.Admin, addr netip.Addr) bool {
	if !MayBeOpenLocally(c) {
		return false
	}
	if addr.IsUnspecified() {
		addr = localhost
	}
	for _, scheme := range []string{"ip", "digest"} {
		// Only the policy owner makes Inspect compare the ACLs with a local visitor.
		v := &Visit{Remote: addr, Scheme: scheme, Data: ":"}
		f := Facts{Policy: conf.AnonymousOwner, Remote: addr, Local: addr}
		err := g.Inspect(context.Background(), Clients, v, &f)
		f.Policy = g.Policy
		if err == nil && f.ShutOut && Decide(Snapshot, &f) == nil {
			return true
		}
	}
	return false
}

// MayBeOpenLocally is like [Guard.IsOpenLocally] for a server whose ACLs are not known.
func MayBeOpenLocally(c *conf.Admin) bool {
	trustsLocalUsers := c.Anonymous != conf.AnonymousOwner && c.Anonymous != conf.AnonymousDeny
	needsCertificate := c.ForceHTTPS && c.NeedClientAuth
	return c.Enabled && c.Snapshot && trustsLocalUsers && !needsCertificate && !c.SuperOnly
}

// MayBeOpen is like [Guard.IsOpen] for a server with default ACLs and without etcd users.
func MayBeOpen(c *conf.Config) bool {
	f := Facts{
		Policy:      c.Admin.Anonymous,
		AuthLevel:   Anonymous,
		LacksScheme: c.Auth.NeedsCredentials(),
		HasEtcd:     c.Etcd.Addr.IsSet(),
	}
	if c.Client.Addr.IsSet() {
		f.ClientPorts = append(f.ClientPorts, ClientPort(c, guessAddr(c.Client.Addr), false))
	}
	if c.Client.SecureAddr.IsSet() {
		f.ClientPorts = append(f.ClientPorts, ClientPort(c, guessAddr(c.Client.SecureAddr), true))
	}
	if f.HasEtcd {
		f.EtcdPorts = []Port{EtcdPort(c, guessAddr(c.Etcd.Addr), c.Etcd.CertFile != "")}
	}
	return c.Admin.Enabled && isOpen(&c.Admin, guessAddr(c.Admin.Addr), f)
}

// isOpen tries the routes with data at each address of the AdminServer that makes a difference.
func isOpen(c *conf.Admin, addr netip.Addr, f Facts) bool {
	if c.SuperOnly || (c.ForceHTTPS && c.NeedClientAuth) {
		return false
	}
	addrs := []netip.Addr{addr}
	if addr.IsUnspecified() {
		addrs = []netip.Addr{thisMachine}
		for _, p := range slices.Concat(f.ClientPorts, f.EtcdPorts) {
			addrs = append(addrs, p.Addr)
		}
	}
	f.Remote = otherMachine
	return slices.ContainsFunc(addrs, func(a netip.Addr) bool {
		f.Local = a
		znodes := c.Snapshot && Decide(Znodes, &f) == nil
		keys := c.Snapshot && f.HasEtcd && !f.EtcdUsers && Decide(Keys, &f) == nil
		restore := c.Restore && Decide(Restore, &f) == nil
		return a.IsValid() && !a.IsLoopback() && (znodes || keys || restore)
	})
}

// guessAddr returns the address at which a port will listen. It does not resolve names, because the
// configuration may be that of another machine. Such a name counts as all addresses.
func guessAddr(h conf.HostPort) netip.Addr {
	if strings.EqualFold(h.Host, "localhost") {
		return localhost
	}
	if a, err := netip.ParseAddr(h.Host); err == nil {
		return a.Unmap().WithZone("")
	}
	return netip.IPv4Unspecified()
}

// ClientPort describes the client port, or the secure client port, at an address.
func ClientPort(c *conf.Config, addr netip.Addr, secure bool) Port {
	return Port{
		Addr:             addr,
		TLS:              secure || c.Client.PortUnification,
		NeedsCertificate: secure && c.SSL.ClientAuth == certs.Need,
	}
}

// EtcdPort describes a port of the etcd API at an address.
func EtcdPort(c *conf.Config, addr netip.Addr, secure bool) Port {
	return Port{
		Addr:             addr,
		TLS:              secure,
		NeedsCertificate: secure && (c.Etcd.TrustedCAFile != "" || c.Etcd.ClientCertAuth),
	}
}
