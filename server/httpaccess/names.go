package httpaccess

import (
	"net/http"
	"os"
	"slices"
	"strings"

	"zebu/conf"
	"zebu/proto"
)

// Names returns the host names of this server: those in zoo.cfg, and those of the machine.
// It does not use DNS, whose answers the check of Host must not depend on.
func Names(c *conf.Config) []string {
	names := []string{
		c.Admin.Addr.Host, c.Client.Addr.Host, c.Client.SecureAddr.Host, c.Etcd.Addr.Host,
	}
	if m := c.Quorum.Self(); m != nil {
		for i := range m.Addrs {
			names = append(names, m.Addrs[i].Host)
		}
	}
	hostname, _ := os.Hostname()          // without it, only configured names pass
	hosts, _ := os.ReadFile("/etc/hosts") // some systems have none
	return slices.Concat(names, machineNames(hostname, string(hosts)), c.Admin.HostNames)
}

// machineNames returns the machine's name, its short form, and their aliases in a hosts file.
func machineNames(hostname, hosts string) []string {
	short, _, _ := strings.Cut(hostname, ".")
	names := []string{hostname, short}
	isOwn := func(name string) bool {
		return strings.EqualFold(name, hostname) || strings.EqualFold(name, short)
	}
	for line := range strings.Lines(hosts) {
		line, _, _ = strings.Cut(line, "#")
		fields := strings.Fields(line)
		if len(fields) > 1 && slices.ContainsFunc(fields[1:], isOwn) {
			names = append(names, fields[1:]...)
		}
	}
	return names
}

// HostToCheck returns the header Host, or "" for a request that cannot come from a web page. The
// check of Host is only against pages: any other program can choose that header.
func HostToCheck(r *http.Request) string {
	if r.Header.Get(proto.CommandHeader) != "" && r.Header.Get("Origin") == "" {
		return ""
	}
	return r.Host
}
