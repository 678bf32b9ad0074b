package connect

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"os/user"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"

	"zebu/internal/monitor/memberinfo"
	"zebu/internal/sys/localsocket"
	"zebu/internal/sys/sock"
)

// socketScheme begins the URL of a local socket. The address of its TCP port follows.
const socketScheme = "local"

// socketTransport sends requests to the local sockets that a search has found.
type socketTransport struct {
	ports sync.Map // the [sock.Bound] for the host of each URL
}

// RoundTrip implements [http.RoundTripper]. It drops all headers, and so all credentials.
func (s *socketTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	value, _ := s.ports.Load(req.URL.Host)
	port, found := value.(sock.Bound)
	if !found {
		return nil, errNotMember
	}
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return localsocket.Dial(ctx, localsocket.Name(port.Addr), port.UID)
	}
	req = req.Clone(req.Context())
	req.URL.Scheme, req.Header = "http", http.Header{}
	return (&http.Transport{DialContext: dial, DisableKeepAlives: true}).RoundTrip(req)
}

// findListener returns the port at an address, if it is on this machine and has one owner.
func (s *search) findListener(ctx context.Context, addr string) (_ sock.Bound, found bool) {
	var all []sock.Bound
	for _, ip := range s.lookup(ctx, hostOf(addr)) {
		at, err := netip.ParseAddrPort(net.JoinHostPort(ip, portOf(addr)))
		if err == nil && s.isNearby(ctx, ip) {
			all = append(all, sock.ListenersAt(at)...)
		}
	}
	hasOtherOwner := func(b sock.Bound) bool { return b.UID != all[0].UID }
	if len(all) == 0 || slices.ContainsFunc(all, hasOtherOwner) {
		return sock.Bound{}, false
	}
	return all[0], true
}

// trySocket sets c.Socket if the port at addr has a socket of the same user, and returns the
// roster from there. If the port has not answered, for example because it needs TLS, nothing shows
// that it is the server's. Then that user must be a trusted one.
func (s *search) trySocket(
	ctx context.Context, c *contact, addr string, hasAnswered bool,
) *memberinfo.Roster {
	port, found := s.findListener(ctx, addr)
	if !found || (!hasAnswered && !isTrusted(port.UID) && !isEtcdUser(port.UID)) {
		return nil
	}
	s.sockets.ports.Store(addr, port)
	url := socketScheme + "://" + addr
	p := probe{roster: new(memberinfo.Roster)}
	err := s.getJSON(ctx, url+memberinfo.Path, p.roster)
	known := c.self()
	if c.hasLine {
		known = &c.line
	}
	switch {
	case errors.Is(err, syscall.ECONNREFUSED): // it has none
	case err != nil:
		c.noSocket = FailureReason(err, s.Timeout)
	case p.self() != nil && (known == nil || !p.contradicts(known)):
		c.Socket = url
		return p.roster
	}
	return nil
}

func isEtcdUser(uid int) bool {
	u, err := user.Lookup("etcd")
	return err == nil && u.Uid == strconv.Itoa(uid)
}

// identifyBySocket looks for the socket of a named server. That tells the members even if the port
// wants credentials.
func (s *search) identifyBySocket(ctx context.Context, c *contact) {
	if isTimeout(c.err) || (c.Admin != "" && c.err == nil) {
		return
	}
	addr := withoutScheme(cmp.Or(c.Client, c.Etcd, c.Admin))
	hasNoConfig := s.Local && s.local == nil && s.Hint == "" && !isFileSetInEnv()
	triesEtcd := hasNoConfig && sock.Is(c.err, syscall.ECONNREFUSED)
	if triesEtcd {
		addr = s.defaultEtcd
	}
	r := s.trySocket(ctx, c, addr, c.err == nil)
	if r == nil {
		return
	}
	c.roster = r
	self, port := c.self(), portOf(addr)
	isEtcd := port != portOf(self.Client) && port != portOf(self.SecureClient)
	if isEtcd && c.Etcd == "" {
		c.Client, c.Admin, c.Etcd, c.err = "", "", "http://"+addr, nil
		if port == portOf(self.SecureEtcd) {
			c.Etcd = "https://" + addr
		}
	}
}

// chooseSockets decides which members are asked at their sockets. If the user has passed an
// identity, only those without an AdminServer are. Certificates and etcd users do not count,
// because they are usually for the client ports.
func (s *search) chooseSockets(ctx context.Context) {
	var group sync.WaitGroup
	for _, c := range s.contacts {
		group.Go(func() {
			switch {
			case s.identity != Auth{} && c.Admin != "":
				c.Socket = ""
			case !c.nearby:
			case !c.Named:
				s.locateSocket(ctx, c)
			case c.Admin != "" && c.Socket == "":
				// The user may have named a tunnel to another machine's server.
				if r := s.locateSocket(ctx, c); r != nil && !s.hasAdminServer(ctx, r, c.Admin) {
					c.Socket = ""
				}
			}
			c.explainNoSocket()
		})
	}
	group.Wait()
}

func (s *search) locateSocket(ctx context.Context, c *contact) *memberinfo.Roster {
	secure := c.locate(cmp.Or(c.line.SecureClient, c.line.SecureEtcd))
	if addr := cmp.Or(c.Client, withoutScheme(c.Etcd)); addr != "" {
		return s.trySocket(ctx, c, addr, true)
	}
	if secure != "" && c.line.Heard {
		return s.trySocket(ctx, c, secure, false)
	}
	return nil
}

// hasAdminServer reports whether the local server that has sent a roster listens at a local URL.
func (s *search) hasAdminServer(ctx context.Context, r *memberinfo.Roster, url string) bool {
	self, named := r.Member(r.Self), withoutScheme(url)
	return slices.ContainsFunc([]string{self.Admin, self.SecureAdmin}, func(own string) bool {
		return portOf(own) == portOf(named) &&
			(memberinfo.IsWildcard(hostOf(own)) || s.isSameHost(ctx, hostOf(own), hostOf(named)))
	})
}

func (c *contact) explainNoSocket() {
	switch {
	case c.AdminURL() != "":
	case c.noSocket != "":
		c.NoAdmin += ". Its local socket: " + c.noSocket
	case !c.nearby && c.line.Heard && c.line.Announced:
		c.NoAdmin += ", or run this command on its host"
	}
}

func withoutScheme(url string) string { return url[strings.LastIndex(url, "/")+1:] }
