package configcheck

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"zebu/conf"
	"zebu/internal/sys/sock"
	"zebu/internal/sys/vfs"
	"zebu/internal/text/ui"
	"zebu/storage/datadir"
	"zebu/storage/filenames"
)

// machineCheck looks for reasons why a server could not start on this machine now. It changes
// nothing on disk.
type machineCheck struct {
	c       *conf.Config
	errs    []error
	running bool // a zebu server uses the data directory
}

// portInUse is the warning for a port that the server needs and that is in use.
const portInUse = "the port is in use; it must be free when the server starts"

// IsPortInUse reports whether a warning says that another process has one of the server's ports.
func IsPortInUse(w conf.Warning) bool { return strings.HasPrefix(w.Message, "the port is in use") }

// machineErrors returns the errors that depend on this machine. It adds warnings to the
// configuration.
func machineErrors(c *conf.Config) []error {
	if c.DataDir == "" {
		return nil
	}
	m := &machineCheck{c: c}
	m.checkDirs()
	if !m.running {
		m.checkPorts()
	}
	for _, w := range LoopbackWarnings(context.Background(), c) {
		c.Warn(w)
	}
	if c.File != "" && c.Quorum.Reconfig && c.Distributed() {
		dir := filepath.Dir(c.File)
		if err := writable(dir); err != nil {
			m.warn("reconfigEnabled", fmt.Sprintf("%s is not writable (%v): the server cannot "+
				"save a changed configuration", dir, err))
		}
	}
	return m.errs
}

func (m *machineCheck) fail(key, problem string) {
	failure := m.c.Fault(key, problem)
	same := func(err error) bool { return err.Error() == failure.Error() }
	if !slices.ContainsFunc(m.errs, same) {
		m.errs = append(m.errs, failure)
	}
}

func (m *machineCheck) warn(key, message string) {
	m.c.Warn(conf.Warning{
		Source:   m.c.SourceOf(key),
		Key:      key,
		Message:  message,
		Severity: conf.Serious,
	})
}

// checkDirs checks the directories of snapshots and logs, and the data in them.
func (m *machineCheck) checkDirs() {
	m.checkDir("dataDir", m.c.DataDir)
	if filepath.Clean(m.c.DataLogDir) != filepath.Clean(m.c.DataDir) {
		m.checkDir("dataLogDir", m.c.DataLogDir)
	}
	if m.c.Etcd.Addr.IsSet() && len(m.errs) == 0 {
		m.checkEtcdDir()
	}
	if len(m.errs) == 0 {
		m.checkData()
	}
}

// checkDir checks that a data directory can be used or created.
func (m *machineCheck) checkDir(key, dir string) {
	path := filenames.Dir(dir)
	info, err := os.Stat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist) && !m.c.Log.AutoCreateDirs:
		m.fail(key, path+" does not exist, and datadir.autocreate is false")
	case errors.Is(err, fs.ErrNotExist):
		if problem := checkCanCreate(path); problem != "" {
			m.fail(key, problem)
		}
	case err != nil:
		m.fail(key, "cannot be used: "+err.Error())
	case !info.IsDir():
		m.fail(key, path+" is not a directory")
	default:
		if problem := checkWritable(path); problem != "" {
			m.fail(key, problem)
		}
	}
}

// checkCanCreate returns why a directory cannot be created, or "".
func checkCanCreate(path string) string {
	for parent := filepath.Dir(ui.AbsPath(path)); ; parent = filepath.Dir(parent) {
		_, err := os.Stat(parent)
		if errors.Is(err, fs.ErrNotExist) && parent != filepath.Dir(parent) {
			continue
		}
		if err != nil {
			return "cannot be created: " + err.Error()
		}
		if err := writable(parent); err != nil {
			return fmt.Sprintf("cannot be created: %s is not writable for this user: %v",
				parent, err)
		}
		return ""
	}
}

// checkWritable returns why a server could not work in a directory, or "". The reason can be the
// directory itself, or a file in it that another user has written.
func checkWritable(dir string) string {
	paths, err := withEntries(dir)
	if err != nil {
		return err.Error()
	}
	for _, path := range paths {
		name := filepath.Base(path)
		if path != dir && name != "zebu.lock" && !strings.HasPrefix(name, "log.") {
			continue // other files are replaced, not written to
		}
		if err := writable(path); err != nil {
			return fmt.Sprintf("%s is not writable for this user: %v", path, err)
		}
	}
	return ""
}

// withEntries returns the path of a directory and those of its entries.
func withEntries(dir string) ([]string, error) {
	entries, err := os.ReadDir(dir)
	paths := []string{dir}
	for _, entry := range entries {
		paths = append(paths, filepath.Join(dir, entry.Name()))
	}
	return paths, err
}

// checkData reads the data directory as a starting server would.
func (m *machineCheck) checkData() {
	problem, err := datadir.Check(m.c)
	switch {
	case errors.Is(err, vfs.ErrLocked):
		m.running = true
	case err != nil:
		m.fail("dataDir", err.Error())
	case problem != "":
		m.warn("dataDir", problem)
	}
}

// checkEtcdDir checks that the files with the keys of the etcd API can be written.
func (m *machineCheck) checkEtcdDir() {
	dir := datadir.EtcdDir(m.c)
	if dir == "" {
		return
	}
	paths, _ := withEntries(dir) // checkData reports a directory that cannot be read
	for _, path := range paths {
		if err := writable(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			m.fail("dataDir", fmt.Sprintf("%s is not writable for this user: %v", path, err))
			return
		}
	}
}

// checkPorts checks whether the server's ports can be opened.
func (m *machineCheck) checkPorts() {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	var config net.ListenConfig
	for _, p := range m.c.Ports() {
		ln, err := config.Listen(ctx, "tcp", p.Addr.String())
		if err == nil {
			err = ln.Close()
		}
		if err != nil {
			m.reportPort(p, err)
		}
	}
}

// reportPort reports a port that cannot be opened now. A port in use is only a warning, because the
// server that uses it may be the one to be replaced. An error of an HTTP port is a warning too,
// because a server starts without such ports.
func (m *machineCheck) reportPort(p conf.Port, err error) {
	optional := p.Key == "admin.serverPort" || strings.HasPrefix(p.Key, "metricsProvider.")
	var name *net.DNSError
	isName := errors.As(err, &name)
	switch {
	case sock.Is(err, syscall.EADDRINUSE) && optional:
		m.warn(p.Key, "the port is in use; the server would run without it")
	case sock.Is(err, syscall.EADDRINUSE):
		m.warn(p.Key, portInUse)
	case optional:
		m.warn(p.Key, fmt.Sprintf("%s cannot be opened: %v; the server would run without it",
			p.Addr, syscallError(err)))
	case isName && !name.IsNotFound:
		m.warn(p.Key, "cannot look up "+p.Addr.Host+", the address to listen on: "+name.Err)
	case isName:
		m.fail(p.Key, "the host name "+p.Addr.Host+" has no address on this host")
	default:
		m.fail(p.Key, fmt.Sprintf("%s cannot be opened: %v", p.Addr, syscallError(err)))
	}
}

// syscallError returns the system error inside an error of package net.
func syscallError(err error) error {
	var code syscall.Errno
	if errors.As(err, &code) {
		return code
	}
	return err
}
