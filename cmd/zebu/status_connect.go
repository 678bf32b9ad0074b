package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"os"
	"strconv"
	"sync"

	"github.com/spf13/cobra"

	"zebu/conf"
	"zebu/internal/client"
)

// dialPlain connects without TLS.
var dialPlain client.DialFunc = new(net.Dialer).DialContext

// connectFlags say how to connect to the client ports of servers.
type connectFlags struct {
	tls        client.TLSSettings
	properties string      // file with properties of ZooKeeper's client
	server     configFlags // of the server on this machine
}

func (f *connectFlags) add(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&f.tls.CACert, "cacert", "",
		"use TLS, and trust the CA certificates in `FILE` (default: the system's)")
	flags.StringVar(&f.tls.Cert, "cert", "", "use TLS with the client certificate in `FILE`")
	flags.StringVar(&f.tls.Key, "key", "",
		"`FILE` with the private key of the client certificate, if --cert does not contain it")
	flags.StringVar(&f.properties, "client-configuration", "",
		"`FILE` with properties of ZooKeeper's client for TLS")
	f.server.add(cmd)
}

// query returns the servers to query. Without arguments, that is the server of this machine.
func (f *connectFlags) query(cmd *cobra.Command, args []string) (*query, error) {
	addrs, err := parseAddresses(args)
	if err != nil {
		return nil, err
	}
	q := &query{addrs: addrs, single: len(args) == 0}
	if q.dial, err = f.dialer(); err != nil {
		return nil, err
	}
	local, err := f.localServer(cmd)
	if err != nil && (q.single || f.server.file != "") {
		return nil, err
	}
	if local != nil && q.single {
		addr := localAddress(local, q.dial != nil)
		if addr == "" {
			return nil, noClientPort(local)
		}
		q.addrs = []string{addr}
	}
	switch {
	case q.dial != nil:
	case local != nil && local.Client.SecureAddr.IsSet():
		q.dial = dialAsServer(local)
	default:
		q.dial = dialPlain
	}
	return q, nil
}

// dialer returns the function for TLS if the flags or the properties of ZooKeeper's client enable
// it, and nil otherwise.
func (f *connectFlags) dialer() (client.DialFunc, error) {
	f.tls.Properties = conf.ClientProperties(os.Getenv)
	if f.properties != "" {
		more, err := conf.ReadProperties(f.properties)
		if err != nil {
			return nil, fmt.Errorf("--client-configuration: %w", err)
		}
		maps.Copy(f.tls.Properties, more)
	}
	return f.tls.Dialer()
}

// localServer returns the configuration of this machine's server, or nil if there is none. Without
// --config, it reads the file that zkServer.sh uses.
func (f *connectFlags) localServer(cmd *cobra.Command) (*conf.Config, error) {
	flags := f.server
	if flags.file == "" {
		flags.file = conf.LocalFile(os.Getenv)
		if _, err := os.Stat(flags.file); errors.Is(err, fs.ErrNotExist) {
			return nil, nil
		}
	}
	return flags.inspect(cmd)
}

// localAddress returns the address for clients on this machine, or "" if there is none.
func localAddress(c *conf.Config, secure bool) string {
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
	return connectString(addr.Host, &net.TCPAddr{Port: addr.Port})
}

// dialAsServer returns a function that uses TLS for the port secureClientPort, with the
// certificates of the server's configuration.
func dialAsServer(c *conf.Config) client.DialFunc {
	t := client.TLSFromServer(c.LocalClient())
	// Only root may be able to read the key, and it is not needed for other ports.
	dialer := sync.OnceValues(t.Dialer)
	port := strconv.Itoa(c.Client.SecureAddr.Port)
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		dial := dialPlain
		if _, p, err := net.SplitHostPort(addr); err == nil && p == port {
			if dial, err = dialer(); err != nil {
				return nil, err
			}
		}
		return dial(ctx, network, addr)
	}
}
