package certs

import (
	"context"
	"crypto/x509"
	"net/netip"
	"slices"
	"strings"
)

// MatchesHost reports whether a certificate is for one of these hosts, which are DNS names and IP
// addresses. The rules are those of ZooKeeper, without reverse lookups: an address must be among
// the addresses in the certificate, and a name among its DNS names. The common name counts as a
// name if there is no DNS name, and as an address if there are neither. One asterisk in a DNS
// name stands for any text without a dot.
func MatchesHost(cert *x509.Certificate, hosts []string) bool {
	names, hasOnlyCommon := hostNames(cert), len(cert.DNSNames)+len(cert.IPAddresses) == 0
	return slices.ContainsFunc(hosts, func(host string) bool {
		host = strings.TrimSuffix(strings.TrimPrefix(host, "["), "]")
		if addr, err := netip.ParseAddr(host); err == nil {
			return hasAddr(cert, addr) || (hasOnlyCommon && host == cert.Subject.CommonName)
		}
		host = strings.TrimSuffix(host, ".")
		fits := func(name string) bool { return matches(host, name) }
		return host != "" && slices.ContainsFunc(names, fits)
	})
}

// hostNames returns the DNS names of a certificate, or else its common name.
func hostNames(cert *x509.Certificate) []string {
	if len(cert.DNSNames) == 0 && cert.Subject.CommonName != "" {
		return []string{cert.Subject.CommonName}
	}
	return cert.DNSNames
}

// matches compares a host name with a name in a certificate.
func matches(host, name string) bool {
	host, name = strings.ToLower(host), strings.ToLower(strings.TrimSuffix(name, "."))
	before, after, wildcard := strings.Cut(name, "*")
	if !wildcard {
		return host == name
	}
	rest, ok := strings.CutPrefix(host, before)
	if !ok {
		return false
	}
	rest, ok = strings.CutSuffix(rest, after)
	return ok && !strings.Contains(rest, ".")
}

func hasAddr(cert *x509.Certificate, addr netip.Addr) bool {
	addr = addr.Unmap().WithZone("")
	return slices.ContainsFunc(addrs(cert), func(a netip.Addr) bool { return a == addr })
}

func addrs(cert *x509.Certificate) []netip.Addr {
	var list []netip.Addr
	for _, ip := range cert.IPAddresses {
		if a, ok := netip.AddrFromSlice(ip); ok {
			list = append(list, a.Unmap())
		}
	}
	return list
}

// CheckNames returns an error that names both sides if a certificate does not fit any of the hosts.
func CheckNames(cert *x509.Certificate, hosts []string) error {
	if MatchesHost(cert, hosts) {
		return nil
	}
	expected := strings.Join(escapeAll(hosts), " or ")
	return reject(cert, ReasonName, "is for %s; expected %s", namesOf(cert), expected)
}

// NameRemedy says what to do if the certificate of a member does not fit its server line.
const NameRemedy = "Issue a certificate for that host, or set " +
	"ssl.quorum.hostnameVerification=false, which admits any certificate of the CA"

// IsOwn reports whether the key store has the private key of a certificate.
func (s *Source) IsOwn(cert *x509.Certificate) bool {
	_, own, _ := s.current()
	return own.has(cert)
}

// namesOf returns the names in a certificate for messages.
func namesOf(cert *x509.Certificate) string {
	list := escapeAll(hostNames(cert))
	for _, a := range addrs(cert) {
		list = append(list, a.String())
	}
	if len(list) == 0 {
		return "no host"
	}
	return strings.Join(shorten(list), ", ")
}

// checkAddr returns an error if a client's certificate does not fit its address. It looks up the
// DNS names of the certificate, and never the address.
func (s *Source) checkAddr(ctx context.Context, cert *x509.Certificate, addr netip.Addr) error {
	addr = addr.Unmap().WithZone("")
	if hasAddr(cert, addr) {
		return nil
	}
	equal := func(a netip.Addr) bool { return a.Unmap() == addr }
	for _, name := range cert.DNSNames {
		if strings.Contains(name, "*") {
			continue
		}
		found, err := s.options.Lookup(ctx, name)
		if err == nil && slices.ContainsFunc(found, equal) {
			return nil
		}
	}
	return reject(cert, ReasonName, "is for %s, which does not resolve to %s", namesOf(cert), addr)
}
