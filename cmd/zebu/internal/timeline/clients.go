package timeline

import (
	"context"
	"net"
	"net/netip"
	"slices"

	"zebu/internal/monitor/journal"
)

// Writers returns the records of the sessions that have written something, and what is missing.
func Writers(ctx context.Context, sources []Source) (found []journal.Entry, gaps []string) {
	t, _ := ask(ctx, sources, journal.Query{Kinds: []journal.Kind{journal.Session}})
	return t.Entries, t.Gaps()
}

// RunningMember returns the client port of the member of an ensemble that has a data directory. It
// returns "" if that has stopped, or if the port is not on this machine, because the directory may
// be a copy.
func RunningMember(dir string) string { return runningServer(dir, journal.ServerFact) }

// RunningServer is like [RunningMember], but also finds a standalone server.
func RunningServer(dir string) string { return runningServer(dir, journal.ClientPortFact) }

func runningServer(dir, requiredFact string) string {
	last, _ := readDir(dir, journal.LastRun)
	if len(last) == 0 || last[0].Facts[requiredFact] == "" {
		return ""
	}
	port, err := netip.ParseAddrPort(last[0].Facts[journal.ClientPortFact])
	if err != nil {
		return ""
	}
	ip := port.Addr()
	if ip.IsUnspecified() {
		ip = netip.AddrFrom4([4]byte{127, 0, 0, 1})
	}
	own, _ := net.InterfaceAddrs()
	isIP := func(a net.Addr) bool {
		prefix, err := netip.ParsePrefix(a.String())
		return err == nil && prefix.Addr() == ip
	}
	if !ip.IsLoopback() && !slices.ContainsFunc(own, isIP) {
		return ""
	}
	return netip.AddrPortFrom(ip, port.Port()).String()
}
