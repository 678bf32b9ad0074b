package daemon

import (
	"fmt"
	"io"
	"net"
	"strconv"

	"zebu/conf/samehost"
	"zebu/internal/monitor/memberinfo"
	"zebu/server/configcheck"
)

// ports returns the addresses that the server has opened.
func (d *Daemon) ports() (p memberinfo.Ports) {
	c := d.cfg
	if c.Client.Addr.IsSet() {
		p.Client = boundAddress(c.Client.Addr.Host, d.server.Addr())
	}
	p.SecureClient = boundAddress(c.Client.SecureAddr.Host, d.server.SecureAddr())
	if d.adminAddr != nil {
		p.Commands, p.AdminCerts = c.Admin.CommandURL, c.Admin.NeedClientAuth
		if !c.Admin.ForceHTTPS {
			p.Admin = boundAddress(c.Admin.Addr.Host, d.adminAddr)
		}
		if configcheck.AdminUsesHTTPS(c) {
			p.SecureAdmin = boundAddress(c.Admin.Addr.Host, d.adminAddr)
		}
	}
	if d.etcd == nil {
		return p
	}
	for _, port := range d.etcd.clients {
		addr, to := port.listener.Addr(), &p.Etcd
		if port.secure {
			to = &p.SecureEtcd
		}
		// A member of 'zebu etcd' often lists a loopback address first.
		if host, _, _ := net.SplitHostPort(*to); *to == "" || memberinfo.IsLoopback(host) {
			if tcp, ok := addr.(*net.TCPAddr); ok {
				*to = tcp.String()
			}
		}
	}
	return p
}

// boundAddress returns the configured host, which certificates name, with the port that was opened.
func boundAddress(host string, addr net.Addr) string {
	tcp, ok := addr.(*net.TCPAddr)
	if !ok {
		return ""
	}
	return net.JoinHostPort(host, strconv.Itoa(tcp.Port))
}

// consoleURL returns the address of the console for a browser on this machine, or "".
func (d *Daemon) consoleURL() string {
	if d.adminAddr == nil || d.cfg.Admin.CommandURL == "/console" {
		return ""
	}
	scheme := "http://"
	if d.cfg.Admin.ForceHTTPS {
		scheme = "https://"
	}
	return scheme + samehost.Address(d.cfg.Admin.Addr.Host, d.adminAddr) + "/console/"
}

func (d *Daemon) printConsoleURL(w io.Writer) {
	if url := d.consoleURL(); url != "" {
		fmt.Fprintf(w, "The console is at %s\n", url)
	}
}
