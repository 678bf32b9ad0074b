package configcheck

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"zebu/conf"
	"zebu/internal/sys/sock"
)

// lookupTimeout limits the lookups of the members' names.
const lookupTimeout = 2 * time.Second

// LoopbackWarnings returns a warning for each server line that stands for a loopback address on
// this machine, although others do not. Debian's line "127.0.1.1 HOSTNAME" in /etc/hosts does that.
func LoopbackWarnings(ctx context.Context, c *conf.Config) []conf.Warning {
	return loopbackWarnings(ctx, c, net.DefaultResolver.LookupNetIP)
}

func loopbackWarnings(
	ctx context.Context, c *conf.Config, lookup sock.LookupFunc,
) (warnings []conf.Warning) {
	q := &c.Quorum
	members := q.Config.Members
	if q.Config.Member(q.ServerID) == nil || c.Etcd.Member {
		return nil // the lines are for another machine, or do not say where the server listens
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	addrs := make([]netip.Addr, len(members))
	var group sync.WaitGroup
	for i, m := range members {
		group.Go(func() { addrs[i] = preferredAddr(ctx, lookup, m.Addrs[0].Host) })
	}
	group.Wait()
	if !slices.ContainsFunc(addrs, netip.Addr.IsGlobalUnicast) {
		return nil // all members are on this machine
	}
	for i, m := range members {
		isOwn := m.ID == q.ServerID
		if !addrs[i].IsLoopback() || (isOwn && q.ListenOnAllIPs) {
			continue
		}
		effect := "this server looks for that member on its own host. Correct /etc/hosts or the line"
		if isOwn {
			effect = "members on other hosts cannot reach this server. Correct /etc/hosts or the " +
				"line, or set quorumListenOnAllIPs=true"
		}
		key := fmt.Sprintf("server.%d", m.ID)
		warnings = append(warnings, conf.Warning{
			Source: c.SourceOf(key),
			Key:    key,
			Message: fmt.Sprintf("%s resolves to the loopback address %v, so %s",
				m.Addrs[0].Host, addrs[i], effect),
			Severity: conf.Serious,
		})
	}
	return warnings
}

// preferredAddr returns the address at which a server with this host listens. It is not valid if
// the host has none.
func preferredAddr(ctx context.Context, lookup sock.LookupFunc, host string) netip.Addr {
	addrs, _ := lookup(ctx, "ip", host) // the server reports failed lookups
	if len(addrs) == 0 {
		return netip.Addr{}
	}
	is4 := func(a netip.Addr) bool { return a.Unmap().Is4() }
	return addrs[max(0, slices.IndexFunc(addrs, is4))].Unmap()
}
