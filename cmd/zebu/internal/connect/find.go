package connect

import (
	"cmp"
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"zebu/internal/monitor/memberinfo"
	"zebu/proto"
)

const (
	// headStart is how long the likelier meaning of a name is tried alone.
	headStart = 500 * time.Millisecond
	// maxMembers limits the servers to which one answer can send a command.
	maxMembers = 256
)

// contact is a server during a search.
type contact struct {
	Member
	probe                   // its answer at the address that was tried first
	line  memberinfo.Member // what the ensemble says about it; only valid if hasLine
	// hasLine is false for a named server whose ensemble is unknown or another one.
	hasLine bool
	host    string // its machine
	isURL   bool   // the user has named it with a scheme
	nearby  bool   // that is this machine
	// noSocket says why its local socket cannot be used, if it has one.
	noSocket string
	// isAlias says that the named address is not the one at which the member listens. isBalancer
	// says that other members answer there too.
	isAlias, isBalancer bool
}

// search is one run of [Target.Find].
type search struct {
	*Target
	admins   bool // look for AdminServers too
	contacts []*contact
	entry    *contact // the named server whose ensemble is searched
	members  *memberinfo.Roster
	answers  sync.Map // see probeOnce
}

// Find returns the named servers in their order, and then the other members of their ensemble. It
// needs no quorum. It sends credentials only to named servers. It replaces a load balancer with the
// members behind it.
//
// A zebu server names the ports of all members that it has heard. For other servers there are the
// server lines, and then the guess that they use the same ports as the named one. Each address is
// asked without credentials who it is. It is dropped if it answers as another server. If it does
// not answer, it is dropped if it is a guess, or on this machine, where a tunnel can mislead.
func (t *Target) Find(ctx context.Context) []Member { return t.find(ctx, true) }

// FindClientPorts is like [Target.Find], but looks for an AdminServer only if there is no client
// port.
func (t *Target) FindClientPorts(ctx context.Context) []Member { return t.find(ctx, false) }

func (t *Target) find(ctx context.Context, admins bool) []Member {
	s := &search{Target: t, admins: admins, contacts: make([]*contact, len(t.names))}
	var group sync.WaitGroup
	for i, n := range t.names {
		group.Go(func() { s.contacts[i] = s.identify(ctx, n) })
	}
	group.Wait()
	s.chooseEnsemble(ctx)
	balancers := s.removeBalancers(ctx)
	s.removeRepeated(ctx)
	s.addMembers(ctx)
	s.locateAll(ctx, s.contacts)
	// An observer hears only voters, and ZooKeeper hears no ports. Others may know more.
	s.locateAll(ctx, s.learnAnnouncements())
	if len(balancers) > 0 {
		s.fallBackOn(ctx, balancers[0])
	}
	if admins {
		s.chooseSockets(ctx)
	}
	s.judgeFailures()
	t.noAdminCerts.Store(!slices.ContainsFunc(s.contacts, (*contact).mayAskForCert))
	members := make([]Member, len(s.contacts))
	for i, c := range s.contacts {
		members[i] = c.Member
		members[i].isApache = c.apache
		for _, addr := range []string{c.Client, c.Admin, c.Etcd, c.Socket} {
			if addr != "" {
				t.trusted.Store(addr, true)
			}
		}
	}
	return members
}

// mayAskForCert reports whether the member has an AdminServer that may ask for a certificate.
func (c *contact) mayAskForCert() bool {
	return c.Admin != "" && (!c.line.Announced || c.line.AdminCerts)
}

// judgeFailures decides about members that do not answer. If another member was found at the same
// port, neither the port nor this machine's network is the reason.
func (s *search) judgeFailures() {
	for _, c := range s.contacts {
		port := portOf(cmp.Or(c.Client, c.Unconfirmed))
		works := func(o *contact) bool {
			return o != s.entry && o.Client != "" && o.Failure == "" && portOf(o.Client) == port
		}
		if c.MayBeUp && !c.line.Heard && slices.ContainsFunc(s.contacts, works) {
			c.MayBeUp = false
		}
	}
}

// identify finds out whether a name is that of a client port or of an AdminServer. If neither
// answers, it is the likelier one.
func (s *search) identify(ctx context.Context, n name) *contact {
	var tries []*contact
	if n.client != "" {
		tries = append(tries, &contact{Member: Member{Client: n.client}, host: hostOf(n.client)})
	}
	if n.admin != "" {
		url := s.adminScheme(n) + "://" + n.admin
		tries = append(tries, &contact{Member: Member{Admin: url}, host: hostOf(n.admin)})
		tries[len(tries)-1].isURL = n.scheme != ""
	}
	if n.adminFirst {
		slices.Reverse(tries)
	}
	c := s.firstAnswer(ctx, tries)
	c.Named, c.ID, c.Commands = true, proto.NoServer, defaultCommands
	c.nearby = s.isNearby(ctx, c.host)
	if s.admins && c.nearby && c.Socket == "" {
		s.identifyBySocket(ctx, c)
	}
	if c.Client != "" && c.err != nil {
		c.Failure = FailureReason(c.err, s.Timeout)
	}
	if c.Admin != "" {
		s.noteSilence(c, c.Admin, c.err)
	}
	return c
}

// firstAnswer probes one or two addresses. It prefers the first one if that answers in time.
func (s *search) firstAnswer(ctx context.Context, tries []*contact) *contact {
	ctx, cancel := context.WithCancel(ctx)
	var group sync.WaitGroup
	defer group.Wait()
	defer cancel()
	first, failed := tries[0], make(chan struct{})
	onePort := len(tries) > 1 && sameAddress(first, tries[1])
	if len(tries) > 1 {
		group.Go(func() {
			select {
			case <-ctx.Done():
				return
			case <-failed:
			case <-time.After(headStart):
			}
			second := tries[1]
			second.probe = s.probeContact(ctx, second)
			if s.admins && onePort && second.Client == "" && !second.isServer() {
				s.identifyBySocket(ctx, second) // a port of the etcd API never answers srvr
			}
			if second.isServer() && onePort {
				cancel() // one port cannot be both
			}
		})
	}
	first.probe = s.probeContact(ctx, first)
	if first.err == nil || errors.Is(first.err, errOtherAnswer) || len(tries) == 1 {
		return first
	}
	close(failed)
	group.Wait()
	if second := tries[1]; second.isServer() {
		return second
	}
	return first
}

// isServer reports whether the less likely meaning of a name has proved right.
func (c *contact) isServer() bool { return c.err == nil && (c.roster != nil || c.Client != "") }

// sameAddress reports whether two meanings of a name have the same port.
func sameAddress(a, b *contact) bool {
	return strings.HasSuffix(a.Admin+b.Admin, "//"+a.Client+b.Client)
}

func (s *search) probeContact(ctx context.Context, c *contact) probe {
	if c.Client != "" {
		return s.probeClientPort(ctx, c.Client)
	}
	p := s.probeAdminServer(ctx, c.Admin)
	if !errors.Is(p.err, errOtherAnswer) {
		return p
	}
	etcd := s.probeEtcd(ctx, c.Admin, c.isURL)
	if etcd.err != nil {
		return p
	}
	c.Admin, c.Etcd = "", c.Admin
	return etcd
}

func (s *search) adminScheme(n name) string {
	switch {
	case n.scheme != "":
		return n.scheme
	case n.plainAdmin:
		return "http"
	case s.wantsTLS, s.Local && s.local != nil && s.local.Admin.ForceHTTPS:
		return "https"
	}
	return "http"
}

// chooseEnsemble takes the members from the first named server that knows them. A server that
// answers only srvr needs a session for that, unless its zoo.cfg is at hand.
func (s *search) chooseEnsemble(ctx context.Context) {
	if first := s.contacts[0]; s.Local && s.local != nil && first.roster == nil {
		if q := &s.local.Quorum; q.Config.Member(q.ServerID) != nil {
			first.roster = memberinfo.FromConfig(q.ServerID, &q.Config)
		}
	}
	var group sync.WaitGroup
	for _, c := range s.contacts {
		if c.err == nil && c.roster == nil && c.Client != "" && !s.only {
			group.Go(func() { c.roster = s.readRoster(ctx, c.Client, s.Auth, s.Login) })
		}
	}
	group.Wait()
	for _, c := range s.contacts {
		self := c.self()
		if self == nil {
			continue
		}
		if s.entry == nil {
			s.entry, s.members = c, c.roster
		}
		c.line, c.hasLine, c.Observer = *self, true, self.Observer
		if self.Host != "" {
			c.ID = self.ID
		}
	}
}

// addMembers adds the members that the user has not named.
func (s *search) addMembers(ctx context.Context) {
	if s.members == nil || s.only {
		return
	}
	lines := slices.Clone(s.members.Members)
	slices.SortFunc(lines, func(a, b memberinfo.Member) int { return cmp.Compare(a.ID, b.ID) })
	named := s.contacts
	for _, line := range lines[:min(len(lines), maxMembers)] {
		c := &contact{line: line, hasLine: true, host: line.Host}
		c.ID, c.Observer, c.Commands = line.ID, line.Observer, defaultCommands
		if memberinfo.IsWildcard(c.host) || (memberinfo.IsLoopback(c.host) && !s.entry.nearby) {
			c.host = s.entry.host // the line means the machine of the server that has sent it
		}
		isSame := func(n *contact) bool { return s.isSame(ctx, n, c) }
		if i := slices.IndexFunc(named, isSame); i < 0 {
			s.contacts = append(s.contacts, c)
		} else if n := named[i]; !n.hasLine {
			n.ID, n.Observer, n.line, n.hasLine = c.ID, c.Observer, line, true
		}
	}
}

// isSame reports whether a named server is the member c. If the named one has not said who it is,
// their addresses decide.
func (s *search) isSame(ctx context.Context, named, c *contact) bool {
	if named.hasLine {
		return named.line.ID == c.ID && named.line.Quorum == c.line.Quorum
	}
	port := portOf(cmp.Or(named.Client, named.Admin))
	p := c.line.Ports
	ports := []string{p.Client, p.SecureClient, p.Admin, p.SecureAdmin}
	hasPort := slices.ContainsFunc(ports, func(addr string) bool { return portOf(addr) == port })
	return (hasPort || !s.sharesHost(&c.line)) && s.isSameHost(ctx, named.host, c.host)
}

// sharesHost reports whether another member runs on the same machine.
func (s *search) sharesHost(m *memberinfo.Member) bool {
	sharesHost := func(o memberinfo.Member) bool { return o.ID != m.ID && o.Host == m.Host }
	return s.members != nil && slices.ContainsFunc(s.members.Members, sharesHost)
}

// learnAnnouncements returns the members about whose ports another member knows more.
func (s *search) learnAnnouncements() (changed []*contact) {
	for _, c := range s.contacts {
		for _, other := range s.contacts {
			line := other.roster.Member(c.ID)
			if c.hasLine && !c.line.Announced && line != nil && line.Announced &&
				line.Quorum == c.line.Quorum {
				c.line = *line
				changed = append(changed, c)
			}
		}
	}
	return changed
}

func (s *search) locateAll(ctx context.Context, contacts []*contact) {
	ports := s.entryPorts()
	var group sync.WaitGroup
	for _, c := range contacts {
		group.Go(func() { s.locate(ctx, c, ports) })
	}
	group.Wait()
}

// hostOf returns the host of HOST:PORT.
func hostOf(addr string) string {
	host, _, _ := net.SplitHostPort(addr)
	return host
}

// portOf returns the port of HOST:PORT or of a URL without a path.
func portOf(addr string) string { return addr[strings.LastIndex(addr, ":")+1:] }

func (s *search) lookup(ctx context.Context, host string) []string {
	ctx, cancel := context.WithTimeout(ctx, s.Timeout)
	defer cancel()
	addrs, _ := net.DefaultResolver.LookupHost(ctx, host) // an unknown host has none
	return addrs
}

func (s *search) isSameHost(ctx context.Context, a, b string) bool {
	if strings.EqualFold(a, b) {
		return true
	}
	addrs := s.lookup(ctx, a)
	return slices.ContainsFunc(s.lookup(ctx, b), func(addr string) bool {
		return slices.Contains(addrs, addr)
	})
}

// isNearby reports whether host is this machine.
func (s *search) isNearby(ctx context.Context, host string) bool {
	if memberinfo.IsLoopback(host) {
		return true
	}
	own, _ := net.InterfaceAddrs()
	return slices.ContainsFunc(s.lookup(ctx, host), func(addr string) bool {
		return memberinfo.IsLoopback(addr) || slices.ContainsFunc(own, func(a net.Addr) bool {
			return strings.HasPrefix(a.String(), addr+"/")
		})
	})
}
