// Package connect decides at which addresses, and with which certificates and credentials, the
// commands reach servers. On a server's machine, its zoo.cfg provides the defaults.
package connect

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"strconv"
	"sync"

	"zebu/conf"
	"zebu/internal/client"
	"zebu/internal/tool/preflight"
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

// LocalAddress returns the address for clients on this machine, or "" if there is none.
func LocalAddress(c *conf.Config, secure bool) string {
	addr, other := c.Client.Addr, c.Client.SecureAddr
	if secure {
		addr, other = other, addr
	}
	if !addr.IsSet() {
		addr = other
	}
	if !addr.IsSet() {
		return ""
	}
	return Address(addr.Host, &net.TCPAddr{Port: addr.Port})
}

// NoClientPort returns the error for a server for which [LocalAddress] finds no address.
func NoClientPort(c *conf.Config) error {
	return fmt.Errorf("%s has neither clientPort nor secureClientPort", c.File)
}

// LocalSecureServer returns the configuration of this machine's server if it has a secure client
// port, and nil otherwise. A file that cannot be read is no error: the user may want another
// server.
func LocalSecureServer() *conf.Config {
	local, _ := localServer(conf.Options{Env: os.Getenv})
	if local == nil || !local.Client.SecureAddr.IsSet() {
		return nil
	}
	return local
}

// localServer returns the configuration of this machine's server, or nil if there is none. If o
// names no file, it reads the one that zkServer.sh uses.
func localServer(o conf.Options) (*conf.Config, error) {
	if o.File == "" {
		o.File = conf.LocalFile(os.Getenv)
		if _, err := os.Stat(o.File); errors.Is(err, fs.ErrNotExist) {
			return nil, nil
		}
	}
	return preflight.Inspect(o)
}
