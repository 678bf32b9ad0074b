package certs

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/security/certs/ca"
	"zebu/test/harness/certstest"
)

func TestCheck(t *testing.T) {
	now := time.Now()
	root := certstest.Authority(t, "root")
	member := certstest.Member(t, root, "zk1")
	quorum := func(o Options) Options {
		o.Link, o.KeyPrefix, o.Role, o.Hosts = "quorum", "ssl.quorum.", Member, []string{"zk1"}
		return o
	}
	soon := certstest.Issue(t, root, ca.Request{
		Name:      "soon",
		Hosts:     []string{"zk1"},
		NotBefore: now.AddDate(-1, 0, 0),
		NotAfter:  now.AddDate(0, 0, 10),
	})
	open := certstest.Dir(t, member, root)
	require.NoError(t, os.Chmod(filepath.Join(open, ca.KeyFile), 0o644))
	day := func(cert *ca.Pair) string { return formatTime(cert.Cert.NotAfter) }
	expired := certstest.Expired(t, root, "expired", "zk1")
	forServers := certstest.Server(t, root, "zk1")
	for _, c := range []struct {
		name string
		o    Options
		want []string
	}{
		{"good", quorum(dirOptions("", certstest.Dir(t, member, root))), nil},
		{"nothing set", quorum(Options{}), []string{
			"error: ssl.quorum.keyStore.location: not set, so TLS connections are impossible",
			"error: ssl.quorum.trustStore.location: not set, so no peer certificate can be trusted",
		}},
		{"client without certificate", Options{Role: Client, SystemTrust: true}, nil},
		{"missing", Options{KeyPrefix: "ssl.", ClientAuth: None, KeyStore: Store{Location: "/missing.p12"}}, []string{
			"error: ssl.keyStore.location: open /missing.p12: no such file or directory",
		}},
		{"missing password file", Options{KeyPrefix: "ssl.", ClientAuth: None, KeyStore: Store{Location: open, PasswordPath: "/missing"}}, []string{
			"error: ssl.keyStore.passwordPath: open /missing: no such file or directory",
			"warning: ssl.keyStore.location: every user of this host can read " + open + "/tls.key: chmod o-r " + open + "/tls.key",
		}},
		{"unknown type", Options{KeyPrefix: "ssl.", ClientAuth: None, KeyStore: Store{Location: open + "/tls.key", Type: "P12"}}, []string{
			`error: ssl.keyStore.type: expected JKS, PEM or PKCS12, got "P12"`,
			"warning: ssl.keyStore.location: every user of this host can read " + open + "/tls.key: chmod o-r " + open + "/tls.key",
		}},
		{"expires soon", quorum(dirOptions("", certstest.Dir(t, soon, root))), []string{
			"warning: ssl.quorum.keyStore.location: the certificate CN=soon expires in 10 days, on " + day(soon) + ": renew it",
		}},
		{"expired", quorum(dirOptions("", certstest.Dir(t, expired, root))), []string{
			"warning: ssl.quorum.keyStore.location: the certificate CN=expired expired on " + day(expired) + ": renew it",
		}},
		{"other host", quorum(dirOptions("", certstest.Dir(t, certstest.Member(t, root, "zk2"), root))), []string{
			"error: ssl.quorum.keyStore.location: the certificate CN=member is for zk2; expected zk1. " + NameRemedy,
		}},
		{"one purpose", quorum(dirOptions("", certstest.Dir(t, forServers, root))), []string{
			"warning: ssl.quorum.keyStore.location: the certificate CN=zk1 is not for clients: its extended key usage lacks clientAuth",
		}},
		{"old protocol", Options{KeyPrefix: "ssl.", Role: Client, SystemTrust: true, Protocols: []string{"TLSv1.1", "TLSv1.2"}}, []string{
			"warning: ssl.enabledProtocols: TLSv1.1 is insecure and remains disabled",
		}},
		{"revocation", Options{KeyPrefix: "ssl.", Role: Client, SystemTrust: true, OCSP: true}, []string{
			"error: ssl.ocsp: zebu does not query OCSP responders: remove the key, and set ssl.crl=true to use revocation lists",
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			var got []string
			for _, f := range Check(c.o, now) {
				kind := "error"
				if f.Warning {
					kind = "warning"
				}
				got = append(got, fmt.Sprintf("%s: %s: %s", kind, f.Key, f.Text))
			}
			assert.Equal(t, c.want, got)
		})
	}
}

// TestCheckExpiry checks the limit of 30 days for short-lived certificates in each position.
func TestCheckExpiry(t *testing.T) {
	now := time.Now().Truncate(time.Second)
	for left, want := range map[time.Duration]string{
		30*oneDay + time.Second: "",
		30 * oneDay:             "30 days",
		oneDay:                  "24 hours",
		20 * time.Minute:        "20 minutes",
	} {
		issue := func(issuer *ca.Pair, name string) *ca.Pair {
			return certstest.Issue(t, issuer, ca.Request{
				Name:      name,
				Authority: name != "leaf",
				NotBefore: now,
				NotAfter:  now.Add(left),
			})
		}
		root := issue(nil, "root")
		leaf := issue(issue(root, "middle"), "leaf")
		leaf.Intermediates = append(leaf.Intermediates, root.Cert)
		got := fmt.Sprint(Check(dirOptions("", certstest.Dir(t, leaf, issue(nil, "clients"))), now))
		for _, what := range []string{
			"certificate CN=leaf", "authority CN=middle", "authority CN=root", "authority CN=clients",
		} {
			assert.Equal(t, want != "", strings.Contains(got, what+" expires in "+want),
				"%s with %v left: %s", what, left, got)
		}
	}
}
