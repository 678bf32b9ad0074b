package daemon

import (
	"net"
	"net/http"

	"go.uber.org/zap"

	"zebu/admin"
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

// memberRoutes returns what 'zebu etcd' serves under /zebu/ on its client URLs, because it usually
// has no AdminServer.
func (d *Daemon) memberRoutes() http.Handler {
	// With these flags, HTTP has its own addresses, at which clients get no keys.
	servesKeys := d.member.flags.JSON || len(d.member.http) == 0
	return admin.EtcdReports(d.server.Report(), d.server.NewGuard(nil), servesKeys)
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
