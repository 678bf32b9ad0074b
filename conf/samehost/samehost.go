// Package samehost says how a client reaches a server on its own machine: at which address, and
// with which certificates. The commands and the server's console share it.
package samehost

import (
	"context"
	"net"
	"strconv"
	"strings"

	"zebu/conf"
	"zebu/internal/client"
)

// Dialer returns a function that uses TLS for the port secureClientPort, with the certificates of
// the server's configuration.
func Dialer(c *conf.Config) client.DialFunc {
	dialTLS := client.TLSFromServer(c.LocalClient()).LazyDialer()
	securePort := ":" + strconv.Itoa(c.Client.SecureAddr.Port)
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		if strings.HasSuffix(addr, securePort) {
			return dialTLS(ctx, network, addr)
		}
		return client.DialPlain(ctx, network, addr)
	}
}

// Address returns the configured host, and the port of addr. A wildcard host becomes 127.0.0.1.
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
