package httpaccess

import (
	"net/netip"

	"zebu/conf"
	"zebu/internal/security/certs"
)

// ClientPort describes the client port, or the secure client port, at an address.
func ClientPort(c *conf.Config, addr netip.Addr, secure bool) Port {
	return Port{
		Addr:             addr,
		TLS:              secure || c.Client.PortUnification,
		NeedsCertificate: secure && c.SSL.ClientAuth == certs.Need,
	}
}

// EtcdPort describes a port of the etcd API at an address.
func EtcdPort(c *conf.Config, addr netip.Addr, secure bool) Port {
	return Port{
		Addr:             addr,
		TLS:              secure,
		NeedsCertificate: secure && (c.Etcd.TrustedCAFile != "" || c.Etcd.ClientCertAuth),
	}
}
