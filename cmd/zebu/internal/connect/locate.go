package connect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"zebu/internal/monitor/journal"
	"zebu/internal/monitor/memberinfo"
	"zebu/internal/sys/sock"
)

// usualPorts are the ports of the named server. They are the guess for members that have not named
// their own.
type usualPorts struct {
	client, admin string
	secure        bool // the client port uses TLS
	https         bool // the AdminServer does
	etcd          bool // the user has named a port of the etcd API
}

func (s *search) entryPorts() usualPorts {
	e := cmp.Or(s.entry, s.contacts[0])
	p := usualPorts{
		client: portOf(cmp.Or(e.Client, e.line.Client)),
		admin:  portOf(cmp.Or(e.Admin, e.line.Admin, e.line.SecureAdmin)),
		etcd:   e.Client+e.Admin == "",
		secure: s.wantsTLS || (e.Client != "" && s.usesTLS(e.Client)),
		https:  !s.allowsHTTP() || (e.line.Admin == "" && e.line.SecureAdmin != ""),
	}
	if p.admin == "" && s.Local && s.local != nil && s.local.Admin.Enabled {
		p.admin = strconv.Itoa(s.local.Admin.Addr.Port)
		p.https = p.https || s.local.Admin.ForceHTTPS
	}
	return p
}

// allowsHTTP reports whether AdminServers may be used without TLS.
func (t *Target) allowsHTTP() bool {
	https := func(n name) bool { return n.scheme == "https" }
	plain := func(n name) bool { return n.plainAdmin }
	chosen := slices.ContainsFunc(t.names, plain) && !slices.ContainsFunc(t.names, https)
	return chosen || !t.wantsTLS
}

// locate finds the addresses that a contact lacks.
func (s *search) locate(ctx context.Context, c *contact, usual usualPorts) {
	if !c.Named {
		c.nearby = s.isNearby(ctx, c.host)
	}
	s.locateAtHost(ctx, c, usual)
	// A proxy may forward only the port that the user has named.
	host := c.line.Host
	isUsable := !memberinfo.IsWildcard(host) && (c.nearby || !memberinfo.IsLoopback(host))
	if c.isAlias && isUsable && c.NoClient+c.NoAdmin != "" {
		c.host, c.nearby = host, s.isNearby(ctx, host)
		s.locateAtHost(ctx, c, usual)
	}
}

func (s *search) locateAtHost(ctx context.Context, c *contact, usual usualPorts) {
	if s.admins && !c.Named {
		finish := s.probeAhead(ctx, c, usual)
		defer finish()
	}
	c.NoRoster = c.Etcd != "" && !c.hasLine
	if c.Client == "" {
		s.locateClientPort(ctx, c, usual)
	}
	c.OnlyHTTP = c.line.Announced && c.line.Client+c.line.SecureClient == ""
	needsHTTP := s.admins || c.OnlyHTTP
	if c.Admin == "" && needsHTTP {
		s.locateAdminServer(ctx, c, usual)
	}
	if c.Etcd == "" && needsHTTP {
		s.locateEtcd(ctx, c)
	}
	if commandsPattern.MatchString(c.line.Commands) {
		c.Commands = "/" + strings.Trim(c.line.Commands, "/")
	}
}

var commandsPattern = regexp.MustCompile(`^[\w./-]*\w[\w./-]*$`)

func (s *search) locateEtcd(ctx context.Context, c *contact) {
	url := ""
	if addr := c.locate(c.line.SecureEtcd); addr != "" {
		url = "https://" + addr
	} else if addr := c.locate(c.line.Etcd); addr != "" && s.allowsHTTP() {
		url = "http://" + addr
	}
	if url != "" && c.nearby {
		p := s.probeEtcdOnce(ctx, c, url)
		if (p.err != nil && !WantsCertificate(p.err.Error())) || p.contradicts(&c.line) {
			return
		}
	}
	c.Etcd = url
}

// locate returns the address to dial for a port of the member, or "".
func (c *contact) locate(bound string) string { return memberinfo.Locate(bound, c.host, c.nearby) }

// isOtherServer reports whether a server that is not c has answered. Any member may answer for a
// balancer.
func (c *contact) isOtherServer(p *probe) bool {
	if self := p.self(); self != nil && c.isBalancer {
		line := c.roster.Member(self.ID)
		return line == nil || p.contradicts(line)
	}
	return c.hasLine && p.contradicts(&c.line)
}

// guess returns the address with the usual port, unless the member has named its ports or shares
// its machine.
func (s *search) guess(c *contact, port string) string {
	if c.line.Announced || (!c.Named && s.sharesHost(&c.line)) {
		return ""
	}
	return c.locate(net.JoinHostPort("", port))
}

func (s *search) locateClientPort(ctx context.Context, c *contact, usual usualPorts) {
	addr, guessed := s.chooseClientPort(c, usual)
	c.Unconfirmed, c.Failure, c.MayBeUp = "", "", false
	if addr == "" {
		c.NoClient, c.MayBeUp = s.whyNoClientPort(c), c.line.Heard
		return
	}
	p := s.probeOnce(c, addr, func() probe { return s.probeClientPort(ctx, addr) })
	doubtful := guessed || c.nearby || c.isAlias
	if p.err == nil && p.roster == nil && doubtful {
		p.roster = s.readRoster(ctx, addr, nil, nil)
	}
	if p.err != nil {
		c.Failure = FailureReason(p.err, s.Timeout)
	}
	switch {
	case c.isOtherServer(&p):
		c.NoClient = "a different server responds at " + addr
		if id := p.self().ID; id != c.ID {
			c.NoClient += ", with the id " + journal.ServerName(id)
		}
	case p.err == nil:
		c.Client, c.NoClient, c.probe = addr, "", p
		if self := p.self(); self != nil && self.Announced {
			c.line = *self
		}
	case doubtful:
		c.Unconfirmed, c.NoClient = addr, addr+": "+c.Failure
	default:
		c.Client, c.NoClient = addr, ""
	}
	isDown := c.line.Announced || (!guessed && sock.Is(p.err, syscall.ECONNREFUSED))
	c.MayBeUp = p.err != nil && (c.line.Heard || !isDown)
}

// chooseClientPort returns the client port to use. If the named server is reached with TLS, the
// others are too.
func (s *search) chooseClientPort(c *contact, usual usualPorts) (addr string, guessed bool) {
	plain, secure := c.locate(c.line.Client), c.locate(c.line.SecureClient)
	guess := s.guess(c, usual.client)
	if usual.secure {
		addr = cmp.Or(secure, guess, plain) // the last one may accept both
		s.secure.Store(addr, true)
		return addr, secure == "" && guess != ""
	}
	switch {
	case plain != "":
		return plain, false
	case secure != "" && s.hasServerCerts():
		s.secure.Store(secure, true)
		return secure, false
	case c.line.Client != "":
		return "", false
	}
	return guess, true
}

func (s *search) whyNoClientPort(c *contact) string {
	switch l := &c.line; {
	case c.locate(l.SecureClient) != "":
		return "its client port needs TLS; use --cacert"
	case l.Client+l.SecureClient != "":
		return "its client port accepts only local connections"
	case l.Announced:
		return "it has no client port"
	case c.NoRoster:
		return WhyNoRoster
	case c.Named && c.err != nil:
		return FailureReason(c.err, s.Timeout)
	}
	return "its client port is unknown; add it to --server"
}

func (s *search) locateAdminServer(ctx context.Context, c *contact, usual usualPorts) {
	url, guessed := s.chooseAdminServer(c, usual)
	if url == "" {
		c.NoAdmin = s.whyNoAdminServer(c)
		return
	}
	p := s.probeOnce(c, url, func() probe { return s.probeAdminServer(ctx, url) })
	doubtful := guessed || c.nearby || c.isAlias
	switch {
	case c.isOtherServer(&p):
		c.NoAdmin = "a different server responds at " + url
	case p.err == nil:
		c.Admin, c.NoAdmin = url, ""
		if c.roster == nil {
			c.roster = p.roster
		}
	case doubtful, errors.Is(p.err, errOtherAnswer):
		c.NoAdmin = url + ": " + FailureReason(p.err, s.Timeout)
	default:
		c.Admin, c.NoAdmin = url, ""
		s.noteSilence(c, url, p.err)
	}
}

func (s *search) chooseAdminServer(c *contact, usual usualPorts) (url string, guessed bool) {
	plain, secure := c.locate(c.line.Admin), c.locate(c.line.SecureAdmin)
	usePlain := plain != "" && s.allowsHTTP()
	guess := s.guess(c, cmp.Or(usual.admin, defaultAdminPort))
	switch {
	case secure != "" && (usual.secure || !usePlain):
		return "https://" + secure, false
	case usePlain:
		return "http://" + plain, false
	case guess == "", c.apache, c.Named && c.err != nil, usual.admin == "" && usual.etcd:
		return "", false
	case usual.https:
		return "https://" + guess, true
	}
	return "http://" + guess, true
}

func (s *search) whyNoAdminServer(c *contact) string {
	switch l := &c.line; {
	case c.apache:
		return "it is an Apache ZooKeeper server"
	case l.Announced && c.Failure != "" && !c.MayBeUp && !c.Named:
		return "it is down: " + c.Failure
	case c.locate(l.Admin) != "":
		return fmt.Sprintf("its AdminServer has no TLS; to connect in plaintext, specify http://%s",
			c.locate(l.Admin))
	case l.Admin+l.SecureAdmin != "":
		return "its AdminServer accepts only local connections; see admin.serverAddress"
	case l.Announced:
		return "it has no AdminServer; see admin.enableServer"
	case c.Named && c.err != nil:
		return FailureReason(c.err, s.Timeout)
	}
	return "its AdminServer is unknown; add http://HOST:PORT to --server"
}
