package main

import (
	"net"
	"slices"

	"go.uber.org/zap"

	"zebu/conf"
	"zebu/internal/access/guard"
	"zebu/server"
	"zebu/status"
)

// newGuard returns the guard of the AdminServer.
func (l launch) newGuard(s *server.Server, api *etcdAPI) *guard.Guard {
	var ports []guard.Port
	if api != nil {
		for _, p := range api.clients {
			if m := l.member; m != nil && !m.flags.JSON && slices.Contains(m.http, p) {
				continue // it serves only probes and metrics
			}
			ports = append(ports, guard.EtcdPort(l.cfg, guard.AddrOf(p.listener.Addr()), p.secure))
		}
	}
	return s.NewGuard(ports)
}

// reportOpenAdmin warns if the AdminServer is open to other machines. It also lets mntr show that,
// because a change of ACLs can open or close it later.
func (l launch) reportOpenAdmin(report *status.Report, g *guard.Guard, at net.Addr) {
	addr := guard.AddrOf(at)
	report.AdminOpen = func() bool { return g.IsOpen(&l.cfg.Admin, addr) }
	if report.AdminOpen() {
		l.log.Warn(guard.OpenProblem+". "+guard.OpenRemedy, zap.Stringer("address", at))
	}
}

// warnOpenAdmin adds a warning if a server with this configuration and default ACLs is open.
func warnOpenAdmin(c *conf.Config) {
	if !guard.MayBeOpen(c) {
		return
	}
	const key = "admin.serverAddress"
	c.Warn(conf.Warning{
		Source:   c.SourceOf(key),
		Key:      key,
		Message:  "while / has its default ACL, " + guard.OpenProblem + ". " + guard.OpenRemedy,
		Severity: conf.Serious,
	})
}
