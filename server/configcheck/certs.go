package configcheck

import (
	"errors"
	"net"
	"slices"
	"time"

	"go.uber.org/zap"

	"zebu/conf"
	"zebu/internal/security/certs"
)

// requiredCerts returns the certificates without which a server does not start, except those of the
// etcd API.
func requiredCerts(c *conf.Config) []certs.Options {
	var links []certs.Options
	if c.ClientTLS() {
		links = append(links, c.ClientCerts())
	}
	if c.QuorumTLS() {
		links = append(links, c.QuorumCerts()...)
	}
	return links
}

// storeErrors returns the errors in key stores and trust stores that prevent a start.
func storeErrors(c *conf.Config) (errs []error) {
	for _, o := range requiredCerts(c) {
		_, err := certs.New(o, zap.NewNop())
		var store *certs.Error
		if errors.As(err, &store) {
			err = c.Fault(store.Key, store.Err.Error())
		}
		if err != nil {
			errs = append(errs, err)
		}
	}
	return errs
}

// certReport is the result of checking the certificates of all ports.
type certReport struct {
	problems []certs.Problem
	chains   []Chain
}

// Chain says whether the certificate chain of a port leads to its trust store.
type Chain struct {
	Link    string `json:"link"`
	Key     string `json:"key"` // the key that names the trust store
	Trusted bool   `json:"trusted"`
	Message string `json:"message"`
}

func checkCerts(c *conf.Config, now time.Time) (r certReport) {
	if c.QuorumTLS() {
		r.checkQuorum(c.QuorumCerts(), now)
		r.checkMembers(c)
	}
	for _, o := range certsForClients(c) {
		r.checkStores(o, now)
		r.checkChainForClients(o)
	}
	if c.Etcd.CertFile != "" {
		r.addWarnings(certs.Check(etcdCerts(c), now)) // fileErrors reports the errors
		r.checkChainForClients(etcdCerts(c))
	}
	if c.ClientTLS() {
		// Commands and the console can have their own stores. The server starts without them.
		o, _ := c.LocalClient()
		if c.SSL.ClientKeyStore.Location == "" {
			o.KeyStore = certs.Store{}
		}
		r.addWarnings(certs.Check(o, now))
	}
	if c.Client.Addr.IsSet() && c.Client.SecureAddr.IsSet() && !isLoopbackHost(c.Client.Addr.Host) {
		r.warn("clientPort", "accepts clients without TLS: remove it when all use secureClientPort")
	}
	if c.QuorumTLS() && c.PortUnification {
		r.warn("portUnification",
			"accepts servers without TLS: remove it when all have sslQuorum=true")
	}
	return r
}

func (r *certReport) checkStores(o certs.Options, now time.Time) {
	if o.KeyStore.Location != "" { // otherwise package conf has reported an error
		r.problems = append(r.problems, certs.Check(o, now)...)
	}
}

// checkQuorum assumes that the other servers have the same trust stores. If each direction has its
// own stores, the certificate of one direction must lead to the trust store of the other.
func (r *certReport) checkQuorum(links []certs.Options, now time.Time) {
	for i, sender := range links {
		r.checkStores(sender, now)
		receiver := links[len(links)-1-i]
		chain, ok := certs.CheckChain(sender, receiver)
		switch {
		case !ok:
			continue
		case chain.NoList:
			r.warn(chain.Key, "the other servers refuse this one while "+chain.Text)
		case chain.Trusted:
		case receiver.Role == certs.Server && receiver.ClientAuth == certs.None:
			chain.Text += ". That has no effect with ssl.quorum.clientAuth=none"
		default:
			const refused = "the other servers would refuse this one if they trust the same CAs: "
			r.problems = append(r.problems, certs.Problem{
				Key:  chain.Key,
				Text: refused + chain.Text,
			})
		}
		r.chains = append(r.chains, Chain{sender.Link, chain.Key, chain.Trusted, chain.Text})
	}
}

// checkChainForClients reports no error. The trust store of such a port is for the certificates
// of clients, which may have their own authority.
func (r *certReport) checkChainForClients(o certs.Options) {
	chain, ok := certs.CheckChain(o, o)
	switch {
	case !ok:
		return
	case chain.OtherAuthority:
		chain.Text += ". That is correct if clients have their own authority: they then need " +
			"another trust store to verify this server. Otherwise a store is wrong, or the key " +
			"store is missing an intermediate certificate"
	case chain.NoList || chain.NoSource:
		r.warn(chain.Key, "clients are refused if they have the same problem: "+chain.Text)
	case !chain.Trusted:
		r.warn(chain.Key, "clients may refuse this server: "+chain.Text)
	}
	r.chains = append(r.chains, Chain{o.Link, chain.Key, chain.Trusted, chain.Text})
}

func (r *certReport) warn(key, text string) {
	r.problems = append(r.problems, certs.Problem{Key: key, Text: text, Warning: true})
}

// addWarnings adds the problems that are not errors.
func (r *certReport) addWarnings(problems []certs.Problem) {
	for _, f := range problems {
		if f.Warning {
			r.problems = append(r.problems, f)
		}
	}
}

func (r *certReport) hasProblem(text string) bool {
	return slices.ContainsFunc(r.problems, func(f certs.Problem) bool { return f.Text == text })
}

// apply adds the warnings to the configuration, and returns the errors.
func (r *certReport) apply(c *conf.Config) (errs []error) {
	for i, f := range r.problems {
		switch {
		case slices.Contains(r.problems[:i], f): // several ports use the same store
		case f.Warning:
			c.Warn(conf.Warning{
				Source:   c.SourceOf(f.Key),
				Key:      f.Key,
				Message:  f.Text,
				Severity: conf.Serious,
			})
		default:
			errs = append(errs, c.Fault(f.Key, f.Text))
		}
	}
	return errs
}

func isLoopbackHost(host string) bool {
	return host == "localhost" || net.ParseIP(host).IsLoopback()
}

// certsForClients returns the certificates of the client port, the AdminServer and the metrics
// port, if they use TLS.
func certsForClients(c *conf.Config) (links []certs.Options) {
	if c.ClientTLS() {
		links = append(links, c.ClientCerts())
	}
	if AdminUsesHTTPS(c) {
		links = append(links, AdminCerts(c))
	}
	if c.Metrics.Prometheus && c.Metrics.SecureAddr.IsSet() {
		links = append(links, MetricsCerts(c))
	}
	return links
}

func etcdCerts(c *conf.Config) certs.Options {
	return certs.Options{
		Link: "etcd API",
		Keys: map[string]string{
			"keyStore.location":   "etcd.certFile",
			"trustStore.location": "etcd.trustedCAFile",
		},
		KeyStore:   certs.Store{Location: c.Etcd.CertFile, KeyLocation: c.Etcd.KeyFile},
		TrustStore: certs.Store{Location: c.Etcd.TrustedCAFile},
	}
}
