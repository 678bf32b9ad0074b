package certs

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"zebu/internal/text/terminal"
)

// Problem is an error or a warning of [Check].
type Problem struct {
	Key     string // the configuration key
	Text    string
	Warning bool // the configuration is valid nevertheless
}

// Check returns errors and warnings about the options and their stores. [CheckChain] compares a
// key store with a trust store.
func Check(o Options, now time.Time) []Problem {
	c := checker{Options: o, now: now}
	if err := o.checkRevocation(); err != nil {
		c.addError(err)
	}
	p, notes, protocolErr := o.protocol()
	for _, note := range notes {
		key, text, _ := strings.Cut(note, ": ")
		c.problems = append(c.problems, Problem{Key: key, Text: text, Warning: true})
	}
	c.addError(protocolErr)
	if o.KeyStore.Location == "" && o.Role != Client {
		c.add("keyStore.location", false, "not set, so TLS connections are impossible")
	}
	pairs, notes, err := o.readKeys()
	c.addResult("keyStore.location", notes, err)
	t, notes, err := o.readTrust()
	c.addResult("trustStore.location", notes, err)
	if t != nil && t.missing != "" && (o.Role != Server || o.ClientAuth != None) {
		c.add("trustStore.location", false, "not set, so no peer certificate can be trusted")
	}
	c.checkPermissions("keyStore.passwordPath", o.KeyStore.PasswordPath)
	c.checkPermissions("trustStore.passwordPath", o.TrustStore.PasswordPath)
	if o.KeyStore.Location != "" {
		file, second := o.KeyStore.files(false)
		if second != "" {
			file = second
		}
		c.checkPermissions("keyStore.location", file)
		c.checkKeyStoreDates(pairs)
	}
	if pairs != nil {
		c.checkCertificates(pairs.usual(&o, cmp.Or(t, &trust{})))
	}
	if pairs != nil && protocolErr == nil && o.Role != Client {
		c.checkSuites(p, pairs)
	}
	if t != nil && t.pool != nil {
		c.checkAuthorities(t)
	}
	return c.problems
}

type checker struct {
	Options
	now      time.Time
	problems []Problem
}

func (c *checker) add(key string, warning bool, format string, args ...any) {
	f := Problem{Key: c.key(key), Warning: warning, Text: fmt.Sprintf(format, args...)}
	c.problems = append(c.problems, f)
}

func (c *checker) addError(err error) {
	var e *Error
	if errors.As(err, &e) {
		c.problems = append(c.problems, Problem{Key: e.Key, Text: e.Err.Error()})
	}
}

// addResult adds the warnings and the error from reading a store.
func (c *checker) addResult(key string, notes []string, err error) {
	for _, n := range notes {
		c.add(key, true, "%s", n)
	}
	c.addError(err)
}

// checkPermissions warns if all users can read a secret file.
func (c *checker) checkPermissions(key, file string) {
	if file == "" {
		return
	}
	if info, err := os.Stat(file); err == nil && info.Mode().Perm()&0o004 != 0 {
		c.add(key, true, "every user of this host can read %s: chmod o-r %s", file,
			terminal.ShellWord(file))
	}
}

// checkCertificates checks the names and purposes of the certificates that peers see. One of them
// can be nil.
func (c *checker) checkCertificates(server, client *tls.Certificate) {
	warn := func(pair *tls.Certificate, text string) {
		c.add("keyStore.location", true, "the certificate %s %s", subject(pair.Leaf), text)
	}
	for _, pair := range slices.Compact(keyPairs{server, client}) {
		if pair != nil && len(c.Hosts) > 0 && !MatchesHost(pair.Leaf, c.Hosts) {
			hosts := strings.Join(escapeAll(c.Hosts), " or ")
			c.add("keyStore.location", false, "the certificate %s is for %s; expected %s. %s",
				subject(pair.Leaf), namesOf(pair.Leaf), hosts, NameRemedy)
		}
	}
	if server != nil && !hasUsage(server.Leaf, x509.ExtKeyUsageServerAuth) {
		warn(server, missingUsage(x509.ExtKeyUsageServerAuth))
	}
	if client != nil && !hasUsage(client.Leaf, x509.ExtKeyUsageClientAuth) {
		warn(client, missingUsage(x509.ExtKeyUsageClientAuth))
	}
	if client != nil && !allowsSignatures(client.Leaf) {
		warn(client, noSignatures)
	}
}

// checkSuites checks that a server has a key for one of its cipher suites. Those of TLS 1.3 work
// with all keys.
func (c *checker) checkSuites(p protocol, pairs keyPairs) {
	if p.suites == nil || p.max == tls.VersionTLS13 {
		return
	}
	for _, id := range p.suites {
		needsRSA := !strings.Contains(tls.CipherSuiteName(id), "_ECDSA_")
		for _, pair := range pairs {
			if needsRSA == (pair.Leaf.PublicKeyAlgorithm == x509.RSA) {
				return
			}
		}
	}
	c.add("ciphersuites", false, "none of them works with the %v key of the certificate %s",
		pairs[0].Leaf.PublicKeyAlgorithm, subject(pairs[0].Leaf))
}

// checkKeyStoreDates checks all certificates in the key store. pairs is nil if no private key can
// be used.
func (c *checker) checkKeyStoreDates(pairs keyPairs) {
	store, _, _, err := c.readStore("keyStore", &c.KeyStore, false)
	if err != nil {
		return // Check has reported it
	}
	for _, cert := range store.certs {
		what := "the certificate"
		if cert.IsCA && !pairs.has(cert) {
			what = "the authority"
		}
		c.checkDates("keyStore.location", cert, what)
	}
}

// checkDates warns about a certificate that is not valid now, or expires within 30 days.
func (c *checker) checkDates(key string, cert *x509.Certificate, what string) {
	left := cert.NotAfter.Sub(c.now)
	entry := Certificate{NotBefore: cert.NotBefore, NotAfter: cert.NotAfter}
	switch {
	case c.now.Before(cert.NotBefore):
		c.add(key, true, "%s %s is valid only from %s",
			what, subject(cert), formatTime(cert.NotBefore))
	case c.now.After(cert.NotAfter):
		c.add(key, true, "%s %s expired on %s: renew it",
			what, subject(cert), formatTime(cert.NotAfter))
	case entry.WarningLevel(c.now) > 0:
		c.add(key, true, "%s %s expires in %s, on %s: renew it",
			what, subject(cert), formatDuration(left), formatTime(cert.NotAfter))
	case left <= time.Duration(warnDays[0])*oneDay:
		c.add(key, true, "%s %s expires in %s, on %s: it is short-lived, so check that it is "+
			"renewed automatically",
			what, subject(cert), formatDuration(left), formatTime(cert.NotAfter))
	}
}

func (c *checker) checkAuthorities(t *trust) {
	for _, cert := range t.certs {
		c.checkDates("trustStore.location", cert, "the authority")
	}
}
