package configcheck

import (
	"errors"
	"fmt"

	"zebu/conf"
	"zebu/internal/security/certs"
	"zebu/server/gateway"
)

// AdminUsesHTTPS reports whether the AdminServer needs certificates.
func AdminUsesHTTPS(c *conf.Config) bool {
	return c.Admin.Enabled && (c.Admin.ForceHTTPS || c.Admin.PortUnification)
}

// AdminCerts returns the AdminServer's certificates. As in ZooKeeper, they are those of the links
// between servers.
func AdminCerts(c *conf.Config) certs.Options {
	o := c.QuorumSSL.Options("AdminServer", "ssl.quorum.", certs.Server)
	o.Keys["clientAuth"], o.ClientAuth = "admin.needClientAuth", certs.None
	if c.Admin.NeedClientAuth {
		o.ClientAuth = certs.Need
	}
	return o
}

// MetricsCerts returns the certificates of the HTTPS port for metrics.
func MetricsCerts(c *conf.Config) certs.Options {
	o := c.Metrics.SSL.Options("metrics", "metricsProvider.ssl.", certs.Server)
	o.Keys["clientAuth"] = "metricsProvider.ssl.need.client.auth"
	return o
}

// EtcdTLS returns the certificates of the etcd API, or nil if its port does not use TLS.
func EtcdTLS(c *conf.Config) *gateway.TLSOptions {
	if c.Etcd.CertFile == "" {
		return nil
	}
	return &gateway.TLSOptions{
		CertFile:       c.Etcd.CertFile,
		KeyFile:        c.Etcd.KeyFile,
		TrustedCAFile:  c.Etcd.TrustedCAFile,
		ClientCertAuth: c.Etcd.ClientCertAuth,
	}
}

// CheckEtcdTLS checks the certificates of the etcd API.
func CheckEtcdTLS(c *conf.Config) error {
	o := EtcdTLS(c)
	if o == nil {
		return nil
	}
	if err := c.Etcd.TLSPolicy.CheckRevocation(nil); err != nil {
		return c.Fault("etcd.clientCrlFile", err.Error())
	}
	err := o.Check()
	var fault *gateway.TLSError
	if errors.As(err, &fault) {
		return c.Fault("etcd."+fault.File, fmt.Sprintf("expected %s: %v", fault.Want, fault.Err))
	}
	return err
}

const needsSuper = "console, remote backups and the AdminServer's commands about data or clients " +
	"need the password of super"

func isOnlyForSuper(c *conf.Config) bool {
	return c.Admin.Enabled && c.Admin.SuperOnly && !c.IsBuiltIn()
}

func hasSuper(c *conf.Config) bool { return c.Auth.SuperDigest != "" || c.Auth.X509SuperUser != "" }

// AdminPasswordNote says who needs the password of super. It returns "" if nobody does, or if there
// is none, which causes a warning.
func AdminPasswordNote(c *conf.Config) string {
	switch {
	case isOnlyForSuper(c) && hasSuper(c):
		return "the " + needsSuper
	case c.Admin.Enabled && !c.Admin.SuperOnly && c.Admin.Anonymous != conf.AnonymousAllow:
		return "the " + needsSuper + ", or of an identity that the ACL of / names"
	}
	return ""
}

// warnOfAdminPassword says who will need a password that does not exist yet.
func warnOfAdminPassword(c *conf.Config) {
	if isOnlyForSuper(c) && !hasSuper(c) {
		c.Warn(conf.Warning{
			Source:   c.SourceOf(conf.SuperDigestKey),
			Key:      conf.SuperDigestKey,
			Message:  "is not set, but the " + needsSuper + ". See docs/security.md#add-a-password",
			Severity: conf.Serious,
		})
	}
}
