// Package provision writes the configuration, certificates and credentials of an ensemble, for
// 'zebu config init' and 'zebu config cert'.
//
// An ensemble's directory has the CA, and a subdirectory for each host and each client. They share
// one namespace, so no two of them have the same subject.
package provision

import (
	_ "embed"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strings"

	"zebu/conf"
	"zebu/conf/superpassword"
	"zebu/internal/security/certs/ca"
	"zebu/internal/sys/vfs"
)

// settings is a zoo.cfg without server lines, and with a verb for the hash of super's password.
//
//go:embed zoo.cfg
var settings string

// Ensemble describes a new ensemble.
type Ensemble struct {
	Dir   string   `json:"directory"`
	Hosts []string `json:"hosts"` // the first one is server 1
	// PlainClients keeps port 2181 in plain text. Clients with certificates then use port 2281.
	PlainClients bool `json:"plainClients"`
}

// Init creates e.Dir, and normalises e.Hosts. If it fails, it leaves no directory.
func (e *Ensemble) Init() (err error) {
	if e.Hosts, err = parseHosts(e.Hosts); err != nil {
		return err
	}
	e.Dir = filepath.Clean(e.Dir)
	if err := os.MkdirAll(filepath.Dir(e.Dir), 0o700); err != nil {
		return err
	}
	switch err := os.Mkdir(e.Dir, 0o700); {
	case errors.Is(err, fs.ErrExist):
		return invalid("%s already exists: name a new directory. To add a host or a team to an "+
			"ensemble, use 'zebu config cert'", e.Dir)
	case err != nil:
		return err
	}
	if err := e.write(); err != nil {
		return errors.Join(err, os.RemoveAll(e.Dir))
	}
	return nil
}

func (e *Ensemble) write() error {
	a, err := newAuthority(e.Dir)
	if err != nil {
		return err
	}
	auth := conf.Auth{Digest: true}
	if _, err := superpassword.Ensure(&auth, e.Dir); err != nil {
		return err
	}
	config := fmt.Appendf(nil, settings, auth.SuperDigest)
	for i, host := range e.Hosts {
		config = fmt.Appendf(config, "server.%d=%s:3888;%s\n",
			i+1, net.JoinHostPort(host, "2888"), e.clientPorts())
	}
	for i, host := range e.Hosts {
		if _, err := a.issueHost(host, nil); err != nil {
			return err
		}
		id := fmt.Appendln(nil, i+1)
		if err := writeFiles(a.path(host), file{"zoo.cfg", config}, file{"myid", id}); err != nil {
			return err
		}
	}
	for _, name := range []string{Admin, prometheus} {
		if _, err := a.issueClient(name); err != nil {
			return err
		}
	}
	return e.writeEnv()
}

func (e *Ensemble) clientPorts() string {
	if e.PlainClients {
		return "2181;2281"
	}
	return ";2181"
}

// servers returns the connect string for a port.
func (e *Ensemble) servers(port string) string {
	var list []string
	for _, host := range e.Hosts {
		list = append(list, net.JoinHostPort(host, port))
	}
	return strings.Join(list, ",")
}

func (e *Ensemble) tlsServers() string {
	if e.PlainClients {
		return e.servers("2281")
	}
	return e.servers("2181")
}

func (e *Ensemble) writeEnv() error {
	admin, err := filepath.Abs(filepath.Join(e.Dir, Admin))
	if err != nil {
		return err
	}
	text := fmt.Appendf(nil, `# With these variables, zebu's commands act as the administrator.
export ZEBU_SERVER=%s
export ZEBU_CACERT=%s
export ZEBU_CERT=%s
`, quote(e.tlsServers()), quote(filepath.Join(admin, ca.TrustFile)), quote(admin))
	return writeFiles(e.Dir, file{envFile, text})
}

type file struct {
	name    string
	content []byte
}

// writeFiles creates or replaces files that only their owner can read.
func writeFiles(dir string, files ...file) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	for _, f := range files {
		err := vfs.Replace(vfs.OS, vfs.Replacement{
			Path:  filepath.Join(dir, f.name),
			Perm:  0o600,
			Write: vfs.Content(f.content),
		})
		if err != nil {
			return err
		}
	}
	return nil
}
