package connect

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"slices"
	"strings"

	"zebu/conf"
	"zebu/internal/client"
)

// DefaultPort is the default client port of ZooKeeper.
const DefaultPort = "2181"

// Options say how to connect to the client ports of servers.
type Options struct {
	TLS client.TLSSettings // the files of the flags
	// Properties names a file with properties of ZooKeeper's client. They take precedence over
	// those in the environment.
	Properties string
	// Local selects the configuration of this machine's server.
	Local conf.Options
}

// Servers are the servers that a command talks to.
type Servers struct {
	Addrs []string
	Dial  client.DialFunc
	// Single means that Addrs has one server, which may be in an ensemble with others.
	Single bool
}

// Servers returns the servers that the arguments of a command name. Without arguments, that is the
// server of this machine.
func (o *Options) Servers(args []string) (Servers, error) {
	addrs, err := parseAddresses(args)
	if err != nil {
		return Servers{}, err
	}
	s := Servers{Addrs: addrs, Single: len(args) == 0}
	if s.Dial, err = o.dialer(); err != nil {
		return Servers{}, err
	}
	local, err := localServer(o.Local)
	if err != nil && (s.Single || o.Local.File != "") {
		return Servers{}, err
	}
	if local != nil && s.Single {
		addr := LocalAddress(local, s.Dial != nil)
		if addr == "" {
			return Servers{}, NoClientPort(local)
		}
		s.Addrs = []string{addr}
	}
	switch {
	case s.Dial != nil:
	case local != nil && local.Client.SecureAddr.IsSet():
		s.Dial = AsServer(local)
	default:
		s.Dial = Plain
	}
	return s, nil
}

// dialer returns the function for TLS if the flags or the properties of ZooKeeper's client enable
// it, and nil otherwise.
func (o *Options) dialer() (client.DialFunc, error) {
	settings := o.TLS
	settings.Properties = conf.ClientProperties(os.Getenv)
	if o.Properties != "" {
		more, err := conf.ReadProperties(o.Properties)
		if err != nil {
			return nil, fmt.Errorf("--client-configuration: %w", err)
		}
		maps.Copy(settings.Properties, more)
	}
	return settings.Dialer()
}

// parseAddresses returns the addresses of the servers in the arguments, in order and without
// duplicates.
func parseAddresses(args []string) ([]string, error) {
	if len(args) == 0 {
		return []string{net.JoinHostPort("127.0.0.1", DefaultPort)}, nil
	}
	var addrs []string
	for _, arg := range args {
		servers, _, _ := strings.Cut(arg, "/") // remove a chroot
		for server := range strings.SplitSeq(servers, ",") {
			addr, err := parseAddress(strings.TrimSpace(server))
			if err != nil {
				return nil, fmt.Errorf("%q: %w", arg, err)
			}
			if !slices.Contains(addrs, addr) {
				addrs = append(addrs, addr)
			}
		}
	}
	return addrs, nil
}

// parseAddress adds the default port if there is none. It accepts HOST, HOST:PORT, [IPV6] and
// [IPV6]:PORT.
func parseAddress(server string) (string, error) {
	host, port, err := net.SplitHostPort(server)
	if err != nil {
		bare := strings.TrimSuffix(strings.TrimPrefix(server, "["), "]")
		if strings.Contains(bare, ":") && net.ParseIP(bare) == nil {
			return "", errors.New("expected HOST:PORT, with an IPv6 address in brackets")
		}
		host, port = bare, DefaultPort
	}
	if n, err := net.LookupPort("tcp", port); err != nil || n < 1 || host == "" {
		return "", errors.New("expected HOST:PORT")
	}
	return net.JoinHostPort(host, port), nil
}
