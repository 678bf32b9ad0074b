package provision

import (
	"bytes"
	"crypto"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"software.sslmate.com/src/go-pkcs12"

	"zebu/internal/security/certs"
	"zebu/internal/security/certs/ca"
)

// A client's directory also has its certificate and private key as PKCS#12, for Java and browsers.
const (
	bundleFile   = "tls.p12"
	passwordFile = "tls.p12.password"
)

// Kind says whom a certificate identifies.
type Kind string

// The kinds of certificates.
const (
	Team          Kind = "team"
	Host          Kind = "host"
	Administrator Kind = "administrator"
)

// Certificate describes a certificate that [Issue] has written.
type Certificate struct {
	Name    string    `json:"name"`
	Kind    Kind      `json:"kind"`
	Dir     string    `json:"directory"`
	Hosts   []string  `json:"hosts,omitempty"`
	Expires time.Time `json:"expires"`
	Renewed bool      `json:"renewed"`
}

// Issue issues or renews a certificate with the CA in dir. A host's certificate is also valid for
// altNames, or if that is nil, for the names in the certificate that it replaces.
func Issue(dir, name string, kind Kind, altNames []string) (*Certificate, error) {
	name, altNames, err := parseNames(name, kind, altNames)
	if err != nil {
		return nil, err
	}
	a, err := loadAuthority(dir)
	if err != nil {
		return nil, err
	}
	c := &Certificate{Name: name, Kind: kind, Dir: a.path(name)}
	old, err := readCertificate(filepath.Join(c.Dir, ca.CertFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	c.Renewed = old != nil
	if c.Renewed {
		wasHost := kind != Administrator && certs.MatchesHost(old, []string{name})
		switch {
		case wasHost && kind != Host:
			return nil, invalid("%s is a host: add --host to renew its certificate, or choose "+
				"another name for the team", name)
		case !wasHost && kind == Host:
			return nil, invalid("%s is a team: omit --host to renew its certificate, or use the "+
				"host's full name", name)
		case wasHost && altNames == nil:
			altNames = slices.DeleteFunc(hostsOf(old), func(h string) bool { return h == name })
		}
	}
	var cert *x509.Certificate
	if kind == Host {
		c.Hosts = append([]string{name}, altNames...)
		cert, err = a.issueHost(name, altNames)
	} else {
		cert, err = a.issueClient(name)
	}
	if err != nil {
		return nil, err
	}
	c.Expires = cert.NotAfter
	return c, nil
}

// parseNames checks and normalises the arguments of [Issue].
func parseNames(name string, kind Kind, altNames []string) (string, []string, error) {
	switch {
	case kind == Host:
		hosts, err := parseHosts(append([]string{name}, altNames...))
		if err != nil {
			return "", nil, err
		}
		if altNames == nil {
			return hosts[0], nil, nil
		}
		return hosts[0], hosts[1:], nil
	case altNames != nil:
		return "", nil, invalid("--alt-name needs --host")
	case kind == Team:
		return name, nil, checkTeam(name)
	case name != Admin:
		return "", nil, invalid("the administrator's certificate is named %q, not %q", Admin, name)
	}
	return name, nil, nil
}

func hostsOf(cert *x509.Certificate) []string {
	hosts := slices.Clone(cert.DNSNames)
	for _, ip := range cert.IPAddresses {
		hosts = append(hosts, ip.String())
	}
	return hosts
}

func readCertificate(path string) (*x509.Certificate, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	if block, _ := pem.Decode(text); block != nil {
		if cert, err := x509.ParseCertificate(block.Bytes); err == nil {
			return cert, nil
		}
	}
	return nil, invalid("%s is not a PEM certificate: move it away to get a new one", path)
}

// authority is the CA in an ensemble's directory.
type authority struct {
	dir  string
	pair *ca.Pair
	// trusted is the content of ca.crt. While the CA is rotated, it has a second certificate.
	trusted []byte
}

func (a *authority) path(name string) string { return filepath.Join(a.dir, name) }

func newAuthority(dir string) (*authority, error) {
	// Browsers confuse the CAs of two ensembles if they have the same name.
	pair, err := ca.SelfSigned(ca.Request{Name: "zebu CA " + rand.Text()[:8], Authority: true})
	if err != nil {
		return nil, err
	}
	key, err := pair.KeyPEM()
	if err != nil {
		return nil, err
	}
	a := &authority{dir, pair, pair.CertPEM()}
	return a, writeFiles(dir, file{caKeyFile, key}, file{ca.TrustFile, a.trusted})
}

func loadAuthority(dir string) (*authority, error) {
	a := &authority{dir: dir}
	own, err := tls.LoadX509KeyPair(a.path(ca.TrustFile), a.path(caKeyFile))
	if err != nil {
		return nil, invalid("cannot read the CA in %s: %w; --out must name the directory that "+
			"'zebu config init' wrote", dir, err)
	}
	key, canSign := own.PrivateKey.(crypto.Signer)
	switch {
	case !canSign || !own.Leaf.IsCA:
		return nil, invalid("%s is not the certificate of a CA", a.path(ca.TrustFile))
	case time.Now().After(own.Leaf.NotAfter):
		return nil, invalid("the CA in %s expired on %s; see docs/security.md#certificates",
			dir, own.Leaf.NotAfter.Format(time.DateOnly))
	}
	a.pair = &ca.Pair{Cert: own.Leaf, Key: key}
	a.trusted, err = os.ReadFile(a.path(ca.TrustFile))
	return a, err
}

// issue writes a certificate that is valid for a year, or until the CA expires.
func (a *authority) issue(r ca.Request) (*ca.Pair, error) {
	r.NotAfter = time.Now().AddDate(1, 0, 0)
	if r.NotAfter.After(a.pair.Cert.NotAfter) {
		r.NotAfter = a.pair.Cert.NotAfter
	}
	pair, err := a.pair.Issue(r)
	if err != nil {
		return nil, err
	}
	key, err := pair.KeyPEM()
	if err != nil {
		return nil, err
	}
	return pair, writeFiles(a.path(r.Name),
		file{ca.KeyFile, key}, file{ca.CertFile, pair.CertPEM()}, file{ca.TrustFile, a.trusted})
}

func (a *authority) issueHost(name string, altNames []string) (*x509.Certificate, error) {
	pair, err := a.issue(ca.Request{Name: name, Hosts: append([]string{name}, altNames...)})
	if err != nil {
		return nil, err
	}
	return pair.Cert, nil
}

func (a *authority) issueClient(name string) (*x509.Certificate, error) {
	// A renewal keeps the password, which may be in the configuration of an application.
	password, err := os.ReadFile(filepath.Join(a.path(name), passwordFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	password = bytes.TrimSpace(password)
	if len(password) == 0 {
		password = []byte(rand.Text())
	}
	pair, err := a.issue(ca.Request{
		Name:     name,
		Hosts:    []string{strings.ReplaceAll(name, "_", "-") + clientDomain},
		Purposes: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	})
	if err != nil {
		return nil, err
	}
	// Older key stores cannot import the modern ciphers. The random password protects the file.
	bundle, err := pkcs12.LegacyDES.Encode(pair.Key, pair.Cert, nil, string(password))
	if err != nil {
		return nil, fmt.Errorf("encode %s: %w", bundleFile, err)
	}
	return pair.Cert, writeFiles(a.path(name),
		file{passwordFile, append(password, '\n')}, file{bundleFile, bundle})
}
