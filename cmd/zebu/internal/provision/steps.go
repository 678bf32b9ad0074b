package provision

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"time"
)

var plainWord = regexp.MustCompile(`^[\w./:,@+=-]+$`)

// quote makes a text one word of a POSIX shell.
func quote(text string) string {
	if plainWord.MatchString(text) {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}

const steps = `Wrote %[1]s. Keep it private: it has the CA's private key and all credentials.

1. On each host, install the package, copy only that host's directory there, and run these
   commands with its name in place of %[2]s:

     sudo install -o zebu -m 600 %[2]s/zoo.cfg %[2]s/ca.crt %[2]s/tls.* /etc/zebu
     sudo install -o zebu -m 644 %[2]s/myid /var/lib/zebu
     sudo -u zebu touch /var/lib/zebu/initialize   # only for a new ensemble's first start
     sudo systemctl enable --now zebu

2. When all servers have started, protect the root and check the ensemble from here:

     . %[3]s
     for p in / /zookeeper /zookeeper/quota; do zebu cli setAcl $p world:anyone:r; done
     zebu doctor --production

Clients:     %[4]s with TLS. Run 'zebu config cert TEAM --out %[5]s'.
%[6]sConsole:     port 8080 with HTTPS. In the browser, trust ca.crt and import admin/tls.p12,
             whose password is in admin/tls.p12.password.
Prometheus:  the same port, with the certificate in prometheus.
The certificates expire in a year. See docs/production.md.
`

// Steps says what remains to be done after [Ensemble.Init].
func (e *Ensemble) Steps() string {
	plain := ""
	if e.PlainClients {
		plain = "Plain text:  " + e.servers("2181") + ", for anyone who can reach it.\n"
	}
	return fmt.Sprintf(steps, e.Dir, e.Hosts[0],
		quote(filepath.Join(e.Dir, envFile)), e.tlsServers(), quote(e.Dir), plain)
}

// Steps describes the certificate, and says what to do with it.
func (c *Certificate) Steps() string {
	verb, subject := "Issued", "x509:CN="+c.Name
	if c.Renewed {
		verb = "Renewed"
	}
	next := "Give that directory to the team. See docs/teams.md."
	switch {
	case c.Kind == Administrator:
		next = "It has all permissions. Import " + bundleFile + " into your browser again."
	case c.Kind == Host && c.Renewed:
		next = "Copy that directory to the host, and run this there. No restart is needed.\n\n" +
			fmt.Sprintf("  sudo install -o zebu -m 600 %s/ca.crt %[1]s/tls.* /etc/zebu", c.Name) +
			"\n\nFor a reinstalled host, see docs/operations.md#preparing-a-new-host."
	case c.Kind == Host:
		next = "The host also needs the current settings: see docs/operations.md#preparing-a-new-host."
	}
	if c.Kind == Host {
		subject = strings.Join(c.Hosts, ", ")
	}
	return fmt.Sprintf("%s a certificate for %s in %s, valid until %s.\n%s\n",
		verb, subject, c.Dir, c.Expires.Format(time.DateOnly), next)
}
