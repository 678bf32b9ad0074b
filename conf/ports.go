package conf

import (
	"fmt"
	"net/netip"
	"strings"

	"zebu/proto"
)

// Port is an address on which a server listens.
type Port struct {
	Key  string // key in the configuration
	Addr HostPort
}

// Ports returns the addresses on which a server with configuration c listens. It leaves out
// addresses with port 0, and etcd.listenMetricsUrls.
func (c *Config) Ports() []Port {
	ports := []Port{{"clientPort", c.Client.Addr}, {"secureClientPort", c.Client.SecureAddr}}
	q := &c.Quorum
	if me := q.Self(); me != nil && c.Distributed() {
		key := fmt.Sprintf("server.%d", me.ID)
		for _, a := range me.Addrs {
			if q.ListenOnAllIPs {
				a.Host = ""
			}
			ports = append(ports,
				Port{key, Address(a.Host, a.Election)},
				Port{key, Address(a.Host, a.Quorum)})
			// The leader opens the quorum port and a follower the observer master port, so the two
			// can be the same.
			if q.ObserverMasterPort > 0 && q.ObserverMasterPort != a.Quorum {
				addr := Address(a.Host, q.ObserverMasterPort)
				ports = append(ports, Port{"observerMasterPort", addr})
			}
		}
	}
	if c.Metrics.Prometheus {
		ports = append(ports, Port{"metricsProvider.httpPort", c.Metrics.Addr},
			Port{"metricsProvider.httpsPort", c.Metrics.SecureAddr})
	}
	ports = append(ports,
		Port{"etcd.clientPort", c.Etcd.Addr},
		Port{"discovery.dnsPort", c.Discovery.DNS},
		Port{"discovery.httpPort", c.Discovery.HTTP})
	if c.Admin.Enabled {
		ports = append(ports, Port{"admin.serverPort", c.Admin.Addr})
	}
	open := ports[:0]
	for _, p := range ports {
		if p.Addr.IsSet() && p.Addr.Port != 0 { // with port 0 the system chooses a free port
			open = append(open, p)
		}
	}
	return open
}

// overlaps reports whether two sockets cannot listen on both addresses at the same time.
func (h HostPort) overlaps(o HostPort) bool {
	return h.Port == o.Port && (h.isWildcard() || o.isWildcard() || sameHost(h.Host, o.Host))
}

// sameHost reports whether two hosts are known to be the same without resolving names.
func sameHost(a, b string) bool {
	if strings.EqualFold(a, b) {
		return true
	}
	x, errX := netip.ParseAddr(a)
	y, errY := netip.ParseAddr(b)
	switch {
	case errX == nil && errY == nil:
		return x.Unmap() == y.Unmap()
	case errX == nil:
		return isLocalhost(x) && strings.EqualFold(b, "localhost")
	case errY == nil:
		return isLocalhost(y) && strings.EqualFold(a, "localhost")
	}
	return false
}

// isLocalhost reports whether the name localhost stands for an address.
func isLocalhost(a netip.Addr) bool {
	return a.Unmap() == netip.AddrFrom4([4]byte{127, 0, 0, 1}) || a == netip.IPv6Loopback()
}

// checkCollisions reports an error if two ports have the same address. If one of them is the
// AdminServer's, it only disables the AdminServer, with a warning.
func (l *loader) checkCollisions() {
	ports := l.c.Ports()
	for i, p := range ports {
		for _, before := range ports[:i] {
			if !p.Addr.overlaps(before.Addr) || l.bad[p.Key] {
				continue
			}
			problem := fmt.Sprintf("port %d is also used by %s", p.Addr.Port, before.Key)
			if p.Key == before.Key {
				problem = fmt.Sprintf("port %d is given twice", p.Addr.Port)
			}
			if p.Key != "admin.serverPort" {
				l.reject(p.Key, problem)
				break
			}
			l.warnAs(Serious, l.c.settings[p.Key].Source, p.Key,
				problem+": the AdminServer is disabled")
			l.c.Admin.Enabled = false
			return
		}
	}
}

// checkMembers warns if two members have the same address.
func (l *loader) checkMembers() {
	seen := map[proto.HostPort]proto.ServerID{}
	for _, m := range l.c.Quorum.Config.Members {
		for _, a := range m.Addrs {
			for _, port := range []int{a.Quorum, a.Election} {
				at := proto.HostPort{Host: strings.ToLower(a.Host), Port: port}
				other, taken := seen[at]
				seen[at] = m.ID
				if taken && other != m.ID {
					key := fmt.Sprintf("server.%d", m.ID)
					l.warnAs(Serious, l.c.settings[key].Source, key,
						fmt.Sprintf("%s:%d is also an address of server.%d", a.Host, port, other))
				}
			}
		}
	}
}
