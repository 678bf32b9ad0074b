// Package zktls reads ZooKeeper's TLS settings for Go programs, as 'zebu cli' does. Its results are
// for the option TLSForHost of package recipes.
//
// Key stores and trust stores can be PEM, PKCS#12 or JKS files, or directories with tls.crt,
// tls.key and ca.crt. After the files have changed, new connections use the new certificates.
// Without a trust store, the authorities of the system are trusted.
//
// Other modules may use this package.
package zktls

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"os"

	"zebu/conf"
	"zebu/internal/client"
)

// ConfigFunc returns the configuration for connections to a host name or an IP address.
type ConfigFunc func(host string) *tls.Config

// FromEnv reads the properties zookeeper.ssl.* from the environment variables CLIENT_JVMFLAGS and
// JVMFLAGS, as zkCli.sh does. Unless they contain -Dzookeeper.client.secure=true, it returns nil,
// which means plain text.
func FromEnv() (ConfigFunc, error) {
	settings, err := client.TLSFromProperties(conf.ClientProperties(os.Getenv))
	if err != nil || settings == nil {
		return nil, err
	}
	return load(settings)
}

// FromServerConfig reads the keys ssl.* from a server's zoo.cfg. If file is empty, it reads the
// file that zkServer.sh uses: zoo.cfg in ZOOCFGDIR or in /etc/zookeeper/conf. It returns an error
// if the server has no client port with TLS.
//
// The client shows the certificate in ssl.client.keyStore, or else the server's certificate, which
// must then be valid for clients too. It accepts a server with that same certificate at any host.
func FromServerConfig(file string) (ConfigFunc, error) {
	file = cmp.Or(file, conf.LocalFile(os.Getenv))
	c, faults := conf.Inspect(conf.Options{File: file, Env: os.Getenv})
	switch {
	case c.ClientTLS() && c.SSL.KeyStore.Location != "":
		// Other faults, such as an unreadable myid, do not concern a client.
		return load(client.TLSFromServer(c.LocalClient()))
	case len(faults) > 0:
		return nil, faults
	}
	return nil, fmt.Errorf("%s has no client port with TLS: expected secureClientPort", file)
}

func load(settings *client.TLS) (ConfigFunc, error) {
	dialer, err := settings.Load()
	if err != nil {
		return nil, err
	}
	return dialer.Config, nil
}
