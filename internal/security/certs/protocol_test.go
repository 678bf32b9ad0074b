package certs

import (
	"crypto/tls"
	"strings"
	"testing"
)

func TestProtocol(t *testing.T) {
	const old, modern = "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256", "TLS_AES_128_GCM_SHA256"
	for _, c := range []struct {
		protocols, suites string
		min, max          uint16
		notes             int
		err               string
	}{
		{"", "", tls.VersionTLS12, tls.VersionTLS13, 0, ""},
		{"TLSv1.2", "", tls.VersionTLS12, tls.VersionTLS12, 0, ""},
		{"TLSv1.3", "", tls.VersionTLS13, tls.VersionTLS13, 0, ""},
		{"TLSv1.3,TLSv1.2,TLSv1.1", "", tls.VersionTLS12, tls.VersionTLS13, 1, ""},
		{"TLSv1.1", "", 0, 0, 0, "ssl.enabledProtocols: none of these versions is secure"},
		{"TLS1.2", "", 0, 0, 0, `ssl.enabledProtocols: expected TLSv1.2 or TLSv1.3, got "TLS1.2"`},
		{"", old, tls.VersionTLS12, tls.VersionTLS12, 0, ""},
		{"", modern, tls.VersionTLS13, tls.VersionTLS13, 1, ""},
		{"", old + "," + modern, tls.VersionTLS12, tls.VersionTLS13, 1, ""},
		{"", old + ",TLS_ECDHE_RSA_WITH_AES_256_CBC_SHA384", tls.VersionTLS12, tls.VersionTLS12, 1, ""},
		{"TLSv1.3", old, 0, 0, 0, "ssl.ciphersuites: no cipher suite is left for the enabled versions"},
		{"", "TLS_ECDHE_RSA_WITH_AES_256_CBC_SHA384", 0, 0, 0, "ssl.ciphersuites: no cipher suite is left"},
	} {
		o := Options{KeyPrefix: "ssl."}
		if c.protocols != "" {
			o.Protocols = strings.Split(c.protocols, ",")
		}
		if c.suites != "" {
			o.CipherSuites = strings.Split(c.suites, ",")
		}
		p, notes, err := o.protocol()
		if c.err != "" {
			if err == nil || !strings.HasPrefix(err.Error(), c.err) {
				t.Errorf("%s, %s: %v, want %s", c.protocols, c.suites, err, c.err)
			}
			continue
		}
		if err != nil || p.min != c.min || p.max != c.max || len(notes) != c.notes {
			t.Errorf("%s, %s: %x to %x, %q, %v; want %x to %x and %d notes",
				c.protocols, c.suites, p.min, p.max, notes, err, c.min, c.max, c.notes)
		}
	}
}
