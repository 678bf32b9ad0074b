package localensemble

import (
	"crypto/x509"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"zebu/internal/client"
	"zebu/internal/security/certs"
	"zebu/internal/security/certs/ca"
	"zebu/internal/sys/vfs"
	"zebu/internal/text/terminal"
)

// serverCerts and clientCerts return directories with the files tls.crt, tls.key and ca.crt.
func (l *layout) serverCerts(id int) string { return filepath.Join(l.serverDir(id), "certs") }
func (l *layout) clientCerts() string       { return filepath.Join(l.dir, "client") }

// hasCerts reports whether an earlier run has left usable certificates for all servers and clients.
func (l *layout) hasCerts() bool {
	usable := func(dir string, role certs.Role) bool {
		o := certs.Options{
			Role:       role,
			KeyStore:   certs.Store{Location: dir},
			TrustStore: certs.Store{Location: l.clientCerts()},
		}
		chain, _ := certs.CheckChain(o, o)
		return chain.Trusted && len(certs.Check(o, time.Now())) == 0
	}
	for id := 1; id <= l.size(); id++ {
		if !usable(l.serverCerts(id), certs.Member) {
			return false
		}
	}
	return usable(l.clientCerts(), certs.Client)
}

// writeCerts makes a new authority and all certificates. The key of the authority is not stored.
func (l *layout) writeCerts() error {
	authority, err := ca.SelfSigned(ca.Request{Name: "zebu ensemble", Authority: true})
	if err != nil {
		return err
	}
	issue := func(dir string, r ca.Request) error {
		pair, err := authority.Issue(r)
		if err != nil {
			return err
		}
		if err := vfs.CheckDir(dir); err != nil {
			return err
		}
		return pair.Write(dir, authority)
	}
	for id := 1; id <= l.size(); id++ {
		r := ca.Request{Name: "server" + strconv.Itoa(id), Hosts: []string{loopback, "localhost"}}
		if err := issue(l.serverCerts(id), r); err != nil {
			return err
		}
	}
	return issue(l.clientCerts(), ca.Request{
		Name:     "client",
		Purposes: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	})
}

// tlsConfigText returns the lines of a server's zoo.cfg that name its certificates.
func (l *layout) tlsConfigText(id int) string {
	text := `ssl.keyStore.location=DIR
ssl.trustStore.location=DIR
etcd.certFile=DIR/tls.crt
etcd.keyFile=DIR/tls.key
`
	if l.admin { // a browser has no certificate, and the console grants no more than these ports
		text += "ssl.clientAuth=want\n"
	} else {
		text += "etcd.trustedCAFile=DIR/ca.crt\n"
	}
	if !l.standalone() || l.admin { // the AdminServer uses these stores too
		text += "ssl.quorum.keyStore.location=DIR\nssl.quorum.trustStore.location=DIR\n"
	}
	if !l.standalone() {
		text += "sslQuorum=true\n"
	}
	return strings.ReplaceAll(text, "DIR", propertyValue(l.serverCerts(id)))
}

func (l *layout) clientTLS() *client.TLSSettings {
	file := func(name string) string { return filepath.Join(l.clientCerts(), name) }
	return &client.TLSSettings{
		CACert: file(ca.TrustFile),
		Cert:   file(ca.CertFile),
		Key:    file(ca.KeyFile),
	}
}

// dialer returns the function that connects to the client ports.
func (l *layout) dialer() (client.DialFunc, error) {
	if !l.tls {
		return client.DialPlain, nil
	}
	return l.clientTLS().Dialer()
}

// clientFlags returns what 'zebu cli' and etcdctl need after the addresses.
func (l *layout) clientFlags() string {
	if !l.tls {
		return ""
	}
	t := l.clientTLS()
	return fmt.Sprintf(" --cacert %s --cert %s --key %s",
		terminal.ShellWord(t.CACert), terminal.ShellWord(t.Cert), terminal.ShellWord(t.Key))
}
