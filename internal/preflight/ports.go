package preflight

import (
	"errors"
	"fmt"

	"zebu/conf"
	"zebu/gateway"
	"zebu/internal/access/guard"
	"zebu/internal/security/certs"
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

// warnOpenAdmin adds a warning if a server with this configuration and default ACLs is open.
func warnOpenAdmin(c *conf.Config) {
	if !guard.MayBeOpen(c) {
		return
	}
	const key = "admin.serverAddress"
	c.Warn(conf.Warning{
		Source:   c.SourceOf(key),
		Key:      key,
		Message:  "while / has its default ACL, " + guard.OpenProblem + ". " + guard.OpenRemedy,
		Severity: conf.Serious,
	})
}
