package daemon

import (
	"net"

	"go.uber.org/zap"

	"zebu/internal/access/guard"
	"zebu/status"
)

// newGuard returns the guard of the AdminServer.
func (d *Daemon) newGuard() *guard.Guard {
	var ports []guard.Port
	if d.etcd != nil {
		for _, p := range d.etcd.clients {
			if d.member != nil && d.member.servesNoKeys(p) {
				continue
			}
			ports = append(ports, guard.EtcdPort(d.cfg, guard.AddrOf(p.listener.Addr()), p.secure))
		}
	}
	return d.server.NewGuard(ports)
}

// reportOpenAdmin warns if the AdminServer is open to other machines. It also lets mntr show that,
// because a change of ACLs can open or close it later.
func (d *Daemon) reportOpenAdmin(report *status.Report, g *guard.Guard, at net.Addr) {
	addr := guard.AddrOf(at)
	report.AdminOpen = func() bool { return g.IsOpen(&d.cfg.Admin, addr) }
	if report.AdminOpen() {
		d.log.Warn(guard.OpenProblem+". "+guard.OpenRemedy, zap.Stringer("address", at))
	}
}
