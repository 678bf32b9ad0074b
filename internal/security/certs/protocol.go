package certs

import (
	"crypto/tls"
	"slices"
	"strings"
)

// protocol is what crypto/tls can configure of the versions and cipher suites of TLS.
type protocol struct {
	min, max uint16
	suites   []uint16 // nil: the default
}

// versions are the names that Java gives the versions of TLS. Zero means that the version is known,
// but too old to be safe.
var versions = map[string]uint16{
	"TLSV1.3":    tls.VersionTLS13,
	"TLSV1.2":    tls.VersionTLS12,
	"TLSV1.1":    0,
	"TLSV1":      0,
	"SSLV3":      0,
	"SSLV2HELLO": 0,
}

// protocol translates the names of versions and cipher suites. It returns notes about names that
// have no effect, in the form "key: text".
func (o *Options) protocol() (protocol, []string, error) {
	p := protocol{min: tls.VersionTLS12, max: tls.VersionTLS13}
	var notes []string
	if len(o.Protocols) > 0 {
		p.min, p.max = tls.VersionTLS13, 0
	}
	for _, name := range o.Protocols {
		name = strings.TrimSpace(name)
		version, known := versions[strings.ToUpper(name)]
		switch {
		case !known:
			return p, nil, o.errorf("enabledProtocols", "expected TLSv1.2 or TLSv1.3, got %q", name)
		case version == 0:
			notes = append(notes, o.key("enabledProtocols")+": "+name+" is insecure and remains disabled")
		default:
			p.min, p.max = min(p.min, version), max(p.max, version)
		}
	}
	if p.max == 0 {
		err := o.errorf("enabledProtocols", "none of these versions is secure: use TLSv1.2,TLSv1.3")
		return p, nil, err
	}
	if len(o.CipherSuites) == 0 {
		return p, notes, nil
	}
	more, err := o.chooseSuites(&p)
	return p, append(notes, more...), err
}

// chooseSuites sets the cipher suites. Those of TLS 1.3 cannot be chosen one by one. If the list
// has none of them, TLS 1.3 is off, as with Java.
func (o *Options) chooseSuites(p *protocol) ([]string, error) {
	key := o.key("ciphersuites")
	var unknown, modern []string
	p.suites = []uint16{}
	all := append(tls.CipherSuites(), tls.InsecureCipherSuites()...)
	for _, name := range o.CipherSuites {
		name = strings.TrimSpace(name)
		i := slices.IndexFunc(all, func(s *tls.CipherSuite) bool { return s.Name == name })
		switch {
		case i < 0:
			unknown = append(unknown, name)
		case slices.Contains(all[i].SupportedVersions, tls.VersionTLS13):
			modern = append(modern, name)
		default:
			p.suites = append(p.suites, all[i].ID)
		}
	}
	if len(modern) == 0 {
		p.max = min(p.max, tls.VersionTLS12)
	}
	if len(p.suites) == 0 {
		p.min = max(p.min, tls.VersionTLS13)
	}
	var notes []string
	if unknown != nil {
		list := strings.Join(escapeAll(unknown), ", ")
		notes = append(notes, key+": not supported and ignored: "+list)
	}
	if p.min > p.max {
		return notes, o.errorf("ciphersuites", "no cipher suite is left for the enabled versions")
	}
	if len(modern) > 0 && len(modern) < 3 && p.max == tls.VersionTLS13 {
		notes = append(notes, key+": TLS 1.3 has three cipher suites, all of which remain enabled")
	}
	return notes, nil
}

// String lists the versions in the form of the configuration.
func (p protocol) String() string {
	switch {
	case p.min == tls.VersionTLS13:
		return "TLSv1.3"
	case p.max == tls.VersionTLS12:
		return "TLSv1.2"
	}
	return "TLSv1.2, TLSv1.3"
}
