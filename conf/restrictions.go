package conf

import (
	"maps"
	"os"
	"slices"
	"strings"
)

// StartErrors returns the restrictions that zebu would not obey. A server must not start with them.
// They do not concern commands that only read the configuration.
func (c *Config) StartErrors() []error { return slices.Clone(c.startErrs) }

func (l *loader) refuseStart(src Source, key, problem string) {
	err := &Error{Source: src, Key: key, Problem: problem}
	if !slices.ContainsFunc(l.c.startErrs, func(e error) bool { return e.Error() == err.Error() }) {
		l.c.startErrs = append(l.c.startErrs, err)
	}
}

// Property returns the value of a Java system property. Unlike [Config.Properties], it does not
// hide secrets.
func (c *Config) Property(name string) (value string, ok bool) {
	set, ok := c.props[name]
	return set.Value, ok
}

// restrictionPrefixes begin the names of the properties that decide who has access, or that record
// it. "zookeeper." is left out.
var restrictionPrefixes = []string{
	"enforce.auth.", "sessionRequireClientSASLAuth", "allowSaslFailedClients", "authProvider.",
	"DigestAuthenticationProvider.enabled", "ensembleAuthName", "sasl.serverconfig", "kerberos.",
	"security.", "requireKerberosConfig", "java.security.auth.login.config", "ssl.",
	"admin.enableServer", "admin.serverAddress", "admin.snapshot.", "admin.restore.",
	"admin.forceHttps", "admin.needClientAuth", "audit.enable", "enforceQuota",
	"zebu.", "etcd.", revocationProperty, protocolsProperty,
}

// ownRestrictions are zebu's own keys without which a server would be more open than intended. A
// misspelt one stops the start.
var ownRestrictions = []string{
	"etcd.certFile", "etcd.trustedCAFile", "etcd.clientCertAuth",
	"etcd.clientCrlFile", "zebu.ssl.crlFile", "zebu.ssl.quorum.crlFile",
	"etcd.clientCertAllowedCN", "etcd.clientCertAllowedHostname", socketKey,
}

// zooKeeperSwitches are ZooKeeper's switches that restrict access, each with the value that does.
var zooKeeperSwitches = map[string]string{
	"sslQuorum":                      "true",
	"quorum.auth.enableSasl":         "true",
	"quorum.auth.serverRequireSasl":  "true",
	"quorum.auth.learnerRequireSasl": "true",
	"sessionRequireClientSASLAuth":   "true",
	"enforce.auth.enabled":           "true",
	"admin.enableServer":             "false",
	"admin.forceHttps":               "true",
	"admin.needClientAuth":           "true",
	"ssl.crl":                        "true",
	"ssl.ocsp":                       "true",
	"ssl.quorum.crl":                 "true",
	"ssl.quorum.ocsp":                "true",
}

// misspeltSwitch returns the one of zooKeeperSwitches that an unknown key fails to turn on, or "".
// ZooKeeper starts with such a key, and vendors add their own, so only an obvious typo counts.
func (l *loader) misspeltSwitch(key, value string) string {
	near := closestKey(key)
	on, isSwitch := zooKeeperSwitches[near]
	_, isSet := l.c.settings[near]
	if isSwitch && !isSet && strings.EqualFold(value, on) && editDistance(key, near) <= 2 {
		return near
	}
	return ""
}

// intendedRestriction returns the one of ownRestrictions that an unknown key is a likely
// abbreviation of, or "".
func intendedRestriction(key string) string {
	switch strings.ToLower(key) {
	case "ssl.crlfile":
		return "zebu.ssl.crlFile"
	case "ssl.quorum.crlfile":
		return "zebu.ssl.quorum.crlFile"
	case "etcd.cafile":
		return "etcd.trustedCAFile"
	case "etcd.clientauth":
		return "etcd.clientCertAuth"
	}
	return ""
}

func isRestriction(property string) bool {
	name := strings.TrimPrefix(property, "zookeeper.")
	begins := func(prefix string) bool { return strings.HasPrefix(name, prefix) }
	return slices.ContainsFunc(restrictionPrefixes, begins)
}

// Properties with which Java restricts every use of TLS.
const (
	revocationProperty = "com.sun.net.ssl.checkRevocation"
	protocolsProperty  = "jdk.tls.server.protocols"
)

// checkJavaTLS refuses Java's own restriction of the versions of TLS, and names its other settings.
func (l *loader) checkJavaTLS() {
	c := l.c
	usesTLS := c.ClientTLS() || c.QuorumTLS()
	l.checkSecurityFile(usesTLS)
	if !usesTLS {
		return
	}
	for _, name := range slices.Sorted(maps.Keys(c.props)) {
		if strings.HasPrefix(name, "jdk.tls.") && name != protocolsProperty {
			l.warnAs(Serious, c.props[name].Source, name, noSecurity)
		}
	}
	clientDefault := c.ClientTLS() && len(c.SSL.Protocols) == 0
	quorumDefault := c.QuorumTLS() && len(c.QuorumSSL.Protocols) == 0
	set, given := c.props[protocolsProperty]
	if given && !strings.Contains(set.Value, "TLSv1.2") && (clientDefault || quorumDefault) {
		l.refuseStart(set.Source, protocolsProperty, "has no effect: set ssl.enabledProtocols and "+
			"ssl.quorum.enabledProtocols to the same value")
	}
}

// checkSecurityFile refuses the restrictions in Java's file of security properties, for a server in
// Java's place. Most such files only set how long names are cached.
func (l *loader) checkSecurityFile(usesTLS bool) {
	const property = "java.security.properties"
	set := l.c.props[property]
	path := strings.TrimPrefix(set.Value, "=") // a second "=" replaces Java's own file
	path = strings.TrimPrefix(strings.TrimPrefix(path, "file:"), "//")
	if info, err := os.Stat(path); !l.standsIn || err != nil || !info.Mode().IsRegular() {
		return
	}
	settings, _ := ReadProperties(path) // Java also ignores a file that it cannot read
	_, namesJAAS := l.c.props["java.security.auth.login.config"]
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		switch {
		case strings.HasPrefix(name, "login.config.url.") && !namesJAAS:
			l.refuseStart(set.Source, property, "zebu does not apply "+name+" in "+path+
				": name the JAAS file with -Djava.security.auth.login.config")
		case usesTLS && settings[name] != "" && strings.HasSuffix(name, ".disabledAlgorithms"):
			l.refuseStart(set.Source, property, "zebu does not apply "+name+" in "+path+
				": remove that line, and use ssl.enabledProtocols and ssl.ciphersuites")
		}
	}
}
