package connect

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"zebu/internal/monitor/memberinfo"
)

// A named address that is not a member's own can be a tunnel or another name of that member. The
// command must keep using these. It can also be a load balancer, at which each connection reaches
// another member. Only the answers tell the two apart.
const (
	// A balancer that chooses at random among three members passes for one of them once in 500,000
	// searches.
	samplers, samplesEach = 3, 4
	// sampleTime limits the sampling, because a member behind the balancer may be silent.
	sampleTime = time.Second
)

// removeBalancers removes the named addresses at which several members answer, and returns them.
func (s *search) removeBalancers(ctx context.Context) (balancers []*contact) {
	if s.Local || s.only {
		return nil
	}
	others := make([]*probe, len(s.contacts))
	var group sync.WaitGroup
	for i, c := range s.contacts {
		group.Go(func() {
			c.isAlias = c.hasLine && c.line.Host != "" && !s.isOwnAddress(ctx, c)
			if c.isAlias {
				others[i] = s.findOtherServer(ctx, c)
			}
		})
	}
	group.Wait()
	var rest []*contact
	for i, c := range s.contacts {
		if others[i] == nil {
			rest = append(rest, c)
			continue
		}
		balancers = append(balancers, c)
		// Only the others know the host of a server whose own line has 0.0.0.0.
		line := others[i].roster.Member(c.ID)
		if line != nil && memberinfo.IsWildcard(c.line.Host) {
			c.self().Host = line.Host
		}
	}
	s.contacts = rest
	return balancers
}

// isOwnAddress reports whether the user has named a member by an address at which it listens.
func (s *search) isOwnAddress(ctx context.Context, c *contact) bool {
	p, port := c.line.Ports, portOf(cmp.Or(c.Client, c.Admin, c.Etcd))
	ports := []string{p.Client, p.SecureClient, p.Admin, p.SecureAdmin, p.Etcd, p.SecureEtcd}
	i := slices.IndexFunc(ports, func(addr string) bool { return portOf(addr) == port })
	switch {
	case i < 0 && c.line.Announced:
		return false
	case i >= 0 && !memberinfo.IsWildcard(hostOf(ports[i])):
		return s.isSameHost(ctx, c.host, hostOf(ports[i]))
	}
	return s.isSameHost(ctx, c.host, c.line.Host)
}

// findOtherServer asks a named address again and again. It returns the answer of a server that is
// not c, or nil.
func (s *search) findOtherServer(ctx context.Context, c *contact) (other *probe) {
	ctx, cancel := context.WithTimeout(ctx, sampleTime)
	defer cancel()
	var first sync.Once
	var group sync.WaitGroup
	for range samplers {
		group.Go(func() {
			for range samplesEach {
				again := &contact{isURL: c.isURL}
				again.Client, again.Admin = c.Client, cmp.Or(c.Admin, c.Etcd)
				p := s.probeContact(ctx, again)
				// A server that answers only srvr shows its role, but not its id.
				hasOtherRole := p.err == nil && p.roster == nil && p.mode != c.mode
				if hasOtherRole || p.contradicts(&c.line) {
					first.Do(func() { other = &p })
					cancel()
					return
				}
			}
		})
	}
	group.Wait()
	return other
}

// fallBackOn uses a balancer in place of one member, if none answers at its own address.
func (s *search) fallBackOn(ctx context.Context, balancer *contact) {
	answers := func(c *contact) bool {
		if balancer.Etcd != "" && c.Etcd != "" && c.roster == nil {
			return s.probeEtcdOnce(ctx, c, c.Etcd).err == nil
		}
		return c.roster != nil || (c.Client != "" && c.Failure == "")
	}
	if slices.ContainsFunc(s.contacts, answers) {
		return
	}
	s.contacts = slices.DeleteFunc(s.contacts, func(c *contact) bool { return c.ID == balancer.ID })
	s.contacts = slices.Insert(s.contacts, 0, balancer)
	balancer.isBalancer = true
	s.locateAll(ctx, s.contacts[:1])
}

// removeRepeated keeps one of several names for the same port of a member.
func (s *search) removeRepeated(ctx context.Context) {
	var kept []*contact
	for _, c := range s.contacts {
		// The id is not enough: two machines with the same myid must both be shown.
		isSame := func(o *contact) bool {
			return o.ID == c.ID && portOf(o.Client) == portOf(c.Client) &&
				s.isSameHost(ctx, o.host, c.host)
		}
		if c.line.Host == "" || c.Client == "" || !slices.ContainsFunc(kept, isSame) {
			kept = append(kept, c)
		}
	}
	s.contacts = kept
}
