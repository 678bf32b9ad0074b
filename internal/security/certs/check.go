package certs

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"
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
	_, notes, err := o.protocol()
	for _, note := range notes {
		key, text, _ := strings.Cut(note, ": ")
		c.problems = append(c.problems, Problem{Key: key, Text: text, Warning: true})
	}
	c.addError(err)
	if o.KeyStore.Location == "" && o.Role != Client {
		c.add("keyStore.location", false, "not set, so no connection with TLS is possible")
	}
	pair, notes, err := o.readKeys()
	c.addResult("keyStore.location", notes, err)
	t, notes, err := o.readTrust()
	c.addResult("trustStore.location", notes, err)
	if t != nil && t.missing != "" && (o.Role != Server || o.ClientAuth != None) {
		c.add("trustStore.location", false, "not set, so no certificate of a peer can be trusted")
	}
	c.checkPermissions("keyStore.passwordPath", o.KeyStore.PasswordPath)
	c.checkPermissions("trustStore.passwordPath", o.TrustStore.PasswordPath)
	if o.KeyStore.Location != "" {
		file, second := o.KeyStore.files(false)
		if second != "" {
			file = second
		}
		c.checkPermissions("keyStore.location", file)
		c.checkKeyStoreDates(pair)
	}
	if pair != nil {
		c.checkCertificate(pair.Leaf)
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
		c.add(key, true, "every user of this machine can read %s: chmod o-r %s", file, file)
	}
}

// checkCertificate checks the names and purposes of the certificate that peers see.
func (c *checker) checkCertificate(cert *x509.Certificate) {
	if len(c.Hosts) > 0 && !MatchesHost(cert, c.Hosts) {
		c.add("keyStore.location", true, "the certificate %s is for %s; expected %s",
			subject(cert), namesOf(cert), strings.Join(escapeAll(c.Hosts), " or "))
	}
	for _, p := range []struct {
		purpose x509.ExtKeyUsage
		other   Role
	}{{x509.ExtKeyUsageServerAuth, Client}, {x509.ExtKeyUsageClientAuth, Server}} {
		if c.Role != p.other && !hasUsage(cert, p.purpose) {
			text := missingUsage(p.purpose)
			c.add("keyStore.location", true, "the certificate %s %s", subject(cert), text)
		}
	}
}

// checkKeyStoreDates checks all certificates in the key store. pair is nil if the private key
// cannot be used.
func (c *checker) checkKeyStoreDates(pair *tls.Certificate) {
	store, _, _, err := c.readStore("keyStore", &c.KeyStore, false)
	if err != nil {
		return // Check has reported it
	}
	for _, cert := range store.certs {
		what := "the certificate"
		if cert.IsCA && (pair == nil || !cert.Equal(pair.Leaf)) {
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
