package client

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
)

// defaultPort is the port of a server if the connect string has none.
const defaultPort = "2181"

// ParseServers splits a connect string, host:port,host:port/chroot, as ZooKeeper's clients do. The
// port may be left out. IPv6 addresses are written in brackets. root is "" if there is no chroot.
func ParseServers(s string) (servers []string, root string, err error) {
	hosts, root := CutChroot(s)
	if err := checkPath(cmp.Or(root, "/")); err != nil {
		return nil, "", fmt.Errorf("connect string %q: chroot: %w", s, err)
	}
	for _, h := range strings.Split(hosts, ",") {
		h = strings.TrimSpace(h)
		if h == "" {
			continue
		}
		addr, err := address(h)
		if err != nil {
			return nil, "", fmt.Errorf("connect string %q: %w", s, err)
		}
		servers = append(servers, addr)
	}
	if len(servers) == 0 {
		return nil, "", fmt.Errorf("connect string %q contains no server", s)
	}
	return servers, root, nil
}

// CutChroot splits a connect string into its servers and its chroot, which is "" if there is none.
// It checks neither.
func CutChroot(s string) (servers, root string) {
	servers, rest, _ := strings.Cut(s, "/")
	if rest == "" {
		return servers, ""
	}
	return servers, "/" + rest
}

// address adds the default port to a host without a port.
func address(h string) (string, error) {
	host, port := h, defaultPort
	switch i := strings.LastIndexByte(h, ':'); {
	case strings.HasPrefix(h, "["):
		end := strings.IndexByte(h, ']')
		if end < 0 {
			return "", fmt.Errorf("%s: no closing bracket", h)
		}
		host = h[1:end]
		if rest := h[end+1:]; rest != "" {
			if !strings.HasPrefix(rest, ":") {
				return "", fmt.Errorf("%s: expected a colon after the bracket", h)
			}
			port = rest[1:]
		}
	case i >= 0 && strings.IndexByte(h, ':') == i:
		host, port = h[:i], h[i+1:]
		if port == "" {
			port = defaultPort
		}
	}
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 {
		return "", fmt.Errorf("%s: %q is not a port", h, port)
	}
	return net.JoinHostPort(host, port), nil
}

// checkPath returns an error for a path that no server accepts (docs/protocol/client.md#paths), so
// that a typing error is reported without a round trip.
func checkPath(p string) error {
	switch {
	case p == "":
		return errors.New("a path must not be empty")
	case p[0] != '/':
		return fmt.Errorf("path %q must start with /", p)
	case p != "/" && p[len(p)-1] == '/':
		return fmt.Errorf("path %q must not end with /", p)
	}
	for _, name := range strings.Split(p[1:], "/") {
		if p == "/" {
			break
		}
		if name == "" || name == "." || name == ".." {
			return fmt.Errorf("path %q has an empty or relative component", p)
		}
	}
	for _, r := range p {
		control := r <= 0x1f || (r >= 0x7f && r <= 0x9f)
		reserved := (r >= 0xd800 && r <= 0xf8ff) || r >= 0xfff0
		if control || reserved {
			return fmt.Errorf("path %q has the character %U, which is not allowed", p, r)
		}
	}
	return nil
}

// PathError reports a path that no server accepts.
type PathError struct{ err error }

func (e *PathError) Error() string { return e.err.Error() }

// CheckPath returns a [PathError] for a path that breaks the rules of
// docs/protocol/client.md#paths.
func CheckPath(p string) error {
	if err := checkPath(p); err != nil {
		return &PathError{err}
	}
	return nil
}
