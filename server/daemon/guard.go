package daemon

import (
	"fmt"
	"net/http"
	"slices"

	"go.uber.org/zap"

	"zebu/conf/etcdflags"
	"zebu/conf/superpassword"
	"zebu/internal/monitor/memberinfo"
	"zebu/internal/security/origin"
	"zebu/server/admin"
	"zebu/server/httpaccess"
)

// newGuard returns the guard of the AdminServer.
func (d *Daemon) newGuard() *httpaccess.Guard {
	var ports []httpaccess.Port
	if d.etcd != nil {
		for _, p := range d.etcd.clients {
			if d.member != nil && d.member.servesNoKeys(p) {
				continue
			}
			ports = append(ports,
				httpaccess.EtcdPort(d.cfg, httpaccess.AddrOf(p.listener.Addr()), p.secure))
		}
	}
	return d.server.NewGuard(ports)
}

// ensurePassword gives a server without a configuration file an administrator. It must be called
// before the server serves.
func (d *Daemon) ensurePassword() {
	if !d.cfg.IsBuiltIn() || !d.cfg.Admin.Enabled {
		return
	}
	var err error
	d.passwordFile, err = superpassword.Ensure(&d.cfg.Auth, d.cfg.DataDir)
	if err != nil {
		d.log.Warn("the console has no administrator", zap.Error(err))
	}
}

// memberRoutes returns what 'zebu etcd' serves under /zebu/ on its client URLs, because it usually
// has no AdminServer.
func (d *Daemon) memberRoutes() http.Handler {
	// With these flags, HTTP has its own addresses, at which clients get no keys.
	servesKeys := d.member.flags.JSON || len(d.member.http) == 0
	routes := admin.EtcdReports(d.server, d.server.Report(), d.server.NewGuard(nil), servesKeys)
	return checkHost(routes, d.member.flags, httpaccess.Names(d.cfg))
}

// rosterRoute returns what 'zebu server' serves under /zebu/ on its etcd port: only the ports of
// the members, so that commands find them from that URL too.
func (d *Daemon) rosterRoute() http.Handler {
	routes := admin.EtcdReports(d.server, d.server.Report(), d.server.NewGuard(nil), true)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/zebu"+memberinfo.Path {
			http.NotFound(w, r)
			return
		}
		routes.ServeHTTP(w, r)
	})
}

// etcdHostNames returns the names of a server on its etcd ports. It leaves out "*", which is the
// default of --host-whitelist.
func etcdHostNames(ownNames []string, f *etcdflags.Flags) []string {
	names := slices.Concat(ownNames, f.HostWhitelist)
	for _, u := range slices.Concat(f.AdvertiseClient, f.ListenClient, f.ListenHTTP) {
		names = append(names, u.Hostname())
	}
	return slices.DeleteFunc(names, func(name string) bool { return name == "*" })
}

// checkHost refuses foreign host names if there is no JSON gateway. A web page can then read no
// keys by DNS rebinding, so it must not read their names either. TLS prevents rebinding itself.
func checkHost(next http.Handler, f *etcdflags.Flags, ownNames []string) http.Handler {
	if f.JSON {
		return next
	}
	names := etcdHostNames(ownNames, f)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.TLS == nil && !origin.IsOwnHost(httpaccess.HostToCheck(r), names) {
			refusal := fmt.Sprintf("the host %q is not a name of this member: use an IP address, "+
				"or name it in --host-whitelist", r.Host)
			http.Error(w, refusal, http.StatusMisdirectedRequest)
			return
		}
		next.ServeHTTP(w, r)
	})
}
