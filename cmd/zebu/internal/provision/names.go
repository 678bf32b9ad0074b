package provision

import (
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"zebu/internal/monitor/memberinfo"
	"zebu/internal/sys/exit"
)

// The names in an ensemble's directory, besides those of hosts and teams.
const (
	// Admin is the name of the certificate that has all permissions.
	Admin      = "admin"
	prometheus = "prometheus"
	caKeyFile  = "ca.key"
	envFile    = "env"
)

var reserved = []string{Admin, prometheus, caKeyFile, envFile, "ca.crt", "super.auth"}

// clientDomain ends the only DNS name of a client's certificate. Without a DNS name, the common
// name would count as a host name, and the certificate could pass as a member's.
const clientDomain = ".invalid"

var (
	hostLabel = regexp.MustCompile(`^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$`)
	// teamName needs no quoting in a subject, an ACL, a path or a shell.
	teamName = regexp.MustCompile(`^[a-z0-9]([a-z0-9_-]{0,61}[a-z0-9])?$`)
)

func invalid(format string, args ...any) error {
	return exit.With(exit.Invalid, fmt.Errorf(format, args...))
}

// parseHosts returns DNS names and IP addresses in their canonical form.
func parseHosts(texts []string) (hosts []string, err error) {
	for _, text := range texts {
		host, problem := parseHost(text)
		if problem == "" && slices.Contains(hosts, host) {
			problem = "is given twice"
		}
		if problem == "" && len(texts) > 1 && memberinfo.IsLoopback(host) {
			problem = "is a loopback address, which other servers cannot reach"
		}
		if problem != "" {
			return nil, invalid("the host name %q %s", text, problem)
		}
		hosts = append(hosts, host)
	}
	return hosts, nil
}

func parseHost(text string) (host, problem string) {
	if addr, err := netip.ParseAddr(text); err == nil {
		addr = addr.Unmap()
		if addr.IsUnspecified() || addr.IsMulticast() || addr.Zone() != "" {
			return "", "is not an address at which other hosts can reach one server"
		}
		return addr.String(), ""
	}
	host = strings.ToLower(text)
	labels := strings.Split(host, ".")
	isBad := func(label string) bool { return !hostLabel.MatchString(label) }
	isNumber := strings.Trim(labels[len(labels)-1], "0123456789") == ""
	switch {
	case len(host) > 253 || slices.ContainsFunc(labels, isBad) || isNumber:
		return "", "is not valid: expected one DNS name or IP address without a port, such as " +
			"zk1.example.com"
	case slices.Contains(reserved, host) || strings.HasSuffix(host, clientDomain):
		return "", "is reserved: use the host's full name or its address"
	}
	return host, ""
}

func checkTeam(name string) error {
	switch {
	case name == Admin:
		return invalid("the certificate %q has all permissions: choose another name for a team, "+
			"or add --admin to renew the administrator's", name)
	case !teamName.MatchString(name):
		return invalid("the team name %q is not valid: expected at most 63 lowercase letters and "+
			"digits, with - or _ between them. For a server, add --host", name)
	case name == envFile:
		return invalid("the team name %q is reserved", name)
	}
	return nil
}
