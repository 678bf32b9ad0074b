package connect

import (
	"errors"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"
)

const (
	// DefaultPort is the default client port of ZooKeeper.
	DefaultPort      = "2181"
	defaultAdminPort = "8080"
	defaultEtcdPort  = "2379"
)

// name is a server as the user has written it. Without a scheme, it can be a client port or an
// AdminServer.
type name struct {
	client, admin string // the addresses that it may stand for, or ""
	scheme        string // "http", "https" or ""
	adminFirst    bool   // it is more likely an AdminServer
	plainAdmin    bool   // the user has chosen HTTP for it
}

// likely returns the address that the name most likely stands for.
func (n *name) likely() string {
	if n.adminFirst || n.scheme != "" {
		return n.scheme + "://" + n.admin
	}
	return n.client
}

var (
	clientScheme = regexp.MustCompile(`(^|,)(zk|zookeeper)://`)
	// pagePath matches what follows the port in the URLs that people have in their browsers.
	pagePath = regexp.MustCompile(`^(https?://[^/]+)/(console|commands)(/[^,]*)?$`)
)

// respell turns the addresses of applications, of 'zebu copy' and of the console into a connect
// string or into URLs without a path.
func respell(arg string) string {
	for from, to := range map[string]string{"etcd://": "http://", "etcds://": "https://"} {
		if !strings.HasPrefix(arg, from) {
			continue
		}
		var urls []string
		for server := range strings.SplitSeq(strings.ReplaceAll(arg, from, ""), ",") {
			addr, err := parseAddress(server, defaultEtcdPort)
			if err != nil {
				return arg
			}
			urls = append(urls, to+addr)
		}
		return strings.Join(urls, ",")
	}
	return pagePath.ReplaceAllString(clientScheme.ReplaceAllString(arg, "$1"), "$1")
}

// parseNames returns the named servers, in order and without duplicates.
func (o *Options) parseNames() (names []name, err error) {
	for i, arg := range slices.Concat(o.AdminServers, o.Servers) {
		arg = respell(arg)
		adminFirst := i < len(o.AdminServers)
		if !adminFirst {
			arg, _ = CutChroot(arg)
		}
		if strings.Contains(arg, "@") {
			return nil, errors.New("the address of a server must not contain credentials")
		}
		for server := range strings.SplitSeq(arg, ",") {
			n, err := parseName(strings.TrimSpace(server), adminFirst)
			if err != nil {
				return nil, fmt.Errorf("%q: %w", arg, err)
			}
			if !slices.ContainsFunc(names, func(o name) bool { return o.likely() == n.likely() }) {
				names = append(names, n)
			}
		}
	}
	return names, nil
}

func parseName(server string, adminFirst bool) (n name, err error) {
	n.adminFirst = adminFirst
	if scheme, rest, ok := strings.Cut(server, "://"); ok {
		n.scheme, server = scheme, rest
	}
	if adminFirst || n.scheme != "" {
		server = strings.TrimSuffix(server, "/")
		n.admin, err = parseAddress(server, defaultAdminPort)
		if err != nil || !slices.Contains([]string{"", "http", "https"}, n.scheme) {
			return n, errors.New("expected [https://]HOST[:PORT] of an AdminServer")
		}
	}
	if n.scheme != "" {
		return n, nil
	}
	if n.client, err = parseAddress(server, DefaultPort); err == nil {
		n.admin, err = parseAddress(server, defaultAdminPort)
	}
	return n, err
}

// parseAddress adds the default port if there is none. It accepts HOST, HOST:PORT, [IPV6] and
// [IPV6]:PORT.
func parseAddress(server, defaultPort string) (string, error) {
	host, port, err := net.SplitHostPort(server)
	if err != nil {
		bare := strings.TrimSuffix(strings.TrimPrefix(server, "["), "]")
		if strings.Contains(bare, ":") && net.ParseIP(bare) == nil {
			return "", errors.New("expected HOST:PORT, with an IPv6 address in brackets")
		}
		host, port = bare, defaultPort
	}
	n, err := net.LookupPort("tcp", port)
	if err != nil || n < 1 || host == "" || strings.ContainsAny(host, "/?#") {
		return "", errors.New("expected HOST:PORT")
	}
	return net.JoinHostPort(host, port), nil
}
