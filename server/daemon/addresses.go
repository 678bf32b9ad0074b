package daemon

import (
	"fmt"
	"io"

	"go.uber.org/zap"

	"zebu/conf"
	"zebu/conf/samehost"
	"zebu/conf/superpassword"
	"zebu/internal/security/certs"
	"zebu/internal/text/terminal"
	"zebu/internal/text/ui"
)

// logAddresses logs how to connect to the server, and where its data is.
func (d *Daemon) logAddresses() {
	if d.server.Addr() != nil {
		d.log.Info("serving", zap.String("address", d.connectString()),
			zap.String("dataDir", ui.AbsPath(d.cfg.DataDir)),
			zap.String("dataLogDir", ui.AbsPath(d.cfg.DataLogDir)))
		if d.etcd != nil && d.member == nil { // a member logs its URLs when it is ready
			d.log.Info("serving the etcd API", zap.String("address", d.etcdEndpoint()))
		}
	}
	if url := d.consoleURL(); url != "" {
		d.log.Info("serving the console", zap.String("address", url))
	}
	if d.discovery != nil {
		d.log.Info("serving discovery", zap.Stringer("dns", d.discovery.DNSAddr()),
			zap.Stringer("http", d.discovery.HTTPAddr()))
	}
}

// printAddresses is like logAddresses, but writes sentences for the user who starts the server.
func (d *Daemon) printAddresses(w io.Writer) {
	if d.server.Addr() != nil {
		d.printClientAddresses(w)
	}
	if addr := d.discovery.DNSAddr(); addr != nil {
		fmt.Fprintf(w, "Answering for services over DNS at %v.\n", addr)
	}
	if addr := d.discovery.HTTPAddr(); addr != nil {
		fmt.Fprintf(w, "Answering for services over HTTP at %v.\n", addr)
	}
}

func (d *Daemon) printClientAddresses(w io.Writer) {
	c := d.cfg
	arguments := terminal.ShellWord(d.connectString())
	if !c.Client.Addr.IsSet() {
		arguments += secureClientHint(c)
	}
	fmt.Fprintf(w, "Serving ZooKeeper clients at %v, data in %s.\n"+
		"Connect with: zebu cli --server %s\n", d.server.Addr(), ui.AbsPath(c.DataDir), arguments)
	if d.etcd != nil {
		fmt.Fprintf(w, "Serving etcd clients at %v.\nConnect with: etcdctl --endpoints %s\n",
			d.etcd.addr(), terminal.ShellWord(d.etcdEndpoint())+etcdTLSFlags(c))
	}
	d.printConsoleURL(w)
	if d.passwordFile != "" {
		fmt.Fprint(w, superpassword.Hint(d.passwordFile))
	}
	if c.File == "" {
		fmt.Fprintln(w, "Press Ctrl-C to stop. 'zebu server --help' explains how to use a zoo.cfg.")
	}
}

// connectString returns the address for a ZooKeeper client on this machine.
func (d *Daemon) connectString() string {
	configured := d.cfg.Client.Addr
	if !configured.IsSet() {
		configured = d.cfg.Client.SecureAddr
	}
	return samehost.Address(configured.Host, d.server.Addr())
}

// etcdEndpoint returns the URL for an etcd client on this machine.
func (d *Daemon) etcdEndpoint() string {
	endpoint := samehost.Address(d.cfg.Etcd.Addr.Host, d.etcd.addr())
	if d.cfg.Etcd.CertFile != "" {
		return "https://" + endpoint
	}
	return endpoint
}

// exampleTLSFlags returns the flags that 'zebu cli' and etcdctl need for TLS, with placeholders.
func exampleTLSFlags(needCert bool) string {
	if needCert {
		return " --cacert CA_FILE --cert CERT_FILE --key KEY_FILE"
	}
	return " --cacert CA_FILE"
}

func etcdTLSFlags(c *conf.Config) string {
	if c.Etcd.CertFile == "" {
		return ""
	}
	return exampleTLSFlags(c.Etcd.TrustedCAFile != "" || c.Etcd.ClientCertAuth)
}

// secureClientHint returns the flags for secureClientPort. It adds a second command if the port
// and the key store can be read from zoo.cfg.
func secureClientHint(c *conf.Config) string {
	hint := exampleTLSFlags(c.SSL.ClientAuth == certs.Need)
	if c.Client.SecureAddr.Port != 0 && c.SourceOf("ssl.keyStore.location").Kind == conf.FromFile {
		hint += "\nOr, if the server's certificate is also valid for clients: zebu cli --config " +
			terminal.ShellWord(ui.AbsPath(c.File))
	}
	return hint
}
