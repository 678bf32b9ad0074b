// Package connect decides at which addresses, and with which certificates and credentials, the
// commands reach servers. On a server's machine, its zoo.cfg provides the defaults.
package connect

import (
	"context"
	"net"
	"strconv"
	"sync"

	"zebu/conf"
	"zebu/internal/client"
)

// Plain connects without TLS.
func Plain(ctx context.Context, network, addr string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, network, addr)
}

// AsServer returns a function that uses TLS for the port secureClientPort, with the
// certificates of the server's configuration.
func AsServer(c *conf.Config) client.DialFunc {
	t := client.TLSFromServer(c.LocalClient())
	// Only root may be able to read the key, and it is not needed for other ports.
	dialer := sync.OnceValues(t.Dialer)
	port := strconv.Itoa(c.Client.SecureAddr.Port)
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		dial := Plain
		if _, p, err := net.SplitHostPort(addr); err == nil && p == port {
			if dial, err = dialer(); err != nil {
				return nil, err
			}
		}
		return dial(ctx, network, addr)
	}
}

// Address returns the address for a client on this machine: the configured host, and the port of
// addr.
func Address(host string, addr net.Addr) string {
	if host == "" || net.ParseIP(host).IsUnspecified() {
		host = "127.0.0.1"
	}
	_, port, err := net.SplitHostPort(addr.String())
	if err != nil {
		return addr.String()
	}
	return net.JoinHostPort(host, port)
}
