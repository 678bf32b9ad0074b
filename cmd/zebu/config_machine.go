package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"zebu/conf"
	"zebu/internal/vfs"
	"zebu/proto"
	"zebu/server"
	"zebu/storage"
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

// machineErrors returns the errors that depend on this machine. It adds warnings to the
// configuration.
func machineErrors(c *conf.Config) []error {
	if c.DataDir == "" {
		return nil
	}
	m := &machineCheck{c: c}
	m.checkDirs()
	if len(m.errs) == 0 && !m.running && m.c.Etcd.Addr.IsSet() {
		m.checkEtcdDir()
	}
	if !m.running {
		m.checkPorts()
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
	if !slices.ContainsFunc(m.errs, func(err error) bool { return err.Error() == failure.Error() }) {
		m.errs = append(m.errs, failure)
	}
}

func (m *machineCheck) warn(key, message string) {
	m.c.Warn(conf.Warning{Source: m.c.SourceOf(key), Key: key, Message: message, Severity: conf.Serious})
}

// checkDirs checks the directories of snapshots and logs, and the data in them.
func (m *machineCheck) checkDirs() {
	usable := m.checkDir("dataDir", m.c.DataDir)
	if filepath.Clean(m.c.DataLogDir) != filepath.Clean(m.c.DataDir) {
		usable = m.checkDir("dataLogDir", m.c.DataLogDir) && usable
	}
	if usable {
		m.checkData()
	}
}

// checkDir reports whether a data directory exists and can be used. If it cannot be used or
// created, that is an error.
func (m *machineCheck) checkDir(key, dir string) bool {
	path := filepath.Join(dir, "version-2")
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
			return false
		}
		return true
	}
	return false
}

// checkCanCreate returns why a directory cannot be created, or "".
func checkCanCreate(path string) string {
	for parent := filepath.Dir(absolute(path)); ; parent = filepath.Dir(parent) {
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
	paths, err := filepath.Glob(filepath.Join(escapeGlob(dir), "*"))
	if err != nil {
		return err.Error()
	}
	for _, path := range append([]string{dir}, paths...) {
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

// escapeGlob escapes a path for use in a pattern.
func escapeGlob(path string) string {
	return strings.NewReplacer(`\`, `\\`, `*`, `\*`, `?`, `\?`, `[`, `\[`).Replace(path)
}

// inspectFS reads files and changes nothing. Its Lock fails if another process has the lock.
// Otherwise it releases the lock at once, because a server may start meanwhile.
type inspectFS struct{ vfs.FS }

func (f inspectFS) Lock(name string) (io.Closer, error) {
	if _, err := os.Stat(name); errors.Is(err, fs.ErrNotExist) {
		return io.NopCloser(nil), nil
	}
	lock, err := f.FS.Lock(name)
	if err != nil {
		return nil, err
	}
	return io.NopCloser(nil), lock.Close()
}

// checkData reads the data directory as a starting server would.
func (m *machineCheck) checkData() {
	opt := storage.DefaultOptions(m.c.DataDir)
	opt.LogDir, opt.TrustEmpty, opt.AutoCreateDB = m.c.DataLogDir, m.c.Snapshot.TrustEmpty, m.c.Log.AutoCreateDB
	opt.FS = inspectFS{vfs.ReadOnly(vfs.OS)}
	err := func() error {
		store, err := storage.Open(opt)
		if err != nil {
			return err
		}
		info, err := store.Restore(storage.NopBuilder{}, func(*proto.TxnHeader, []byte, []byte) error { return nil })
		if err == nil && m.c.Distributed() {
			err = checkEpochs(store, info.LastZxid.Epoch())
		}
		return errors.Join(err, store.Close())
	}()
	switch {
	case errors.Is(err, vfs.ErrLocked):
		m.running = true
	// ErrReadOnly: a starting server would write here, which is not an error.
	case err != nil && !errors.Is(err, vfs.ErrReadOnly):
		m.fail("dataDir", err.Error())
	}
}

// checkEtcdDir checks the directory with the keys of the etcd API.
func (m *machineCheck) checkEtcdDir() {
	if dir := server.EtcdDir(m.c); dir != "" {
		paths, err := filepath.Glob(filepath.Join(escapeGlob(dir), "*"))
		for _, path := range append([]string{dir}, paths...) {
			if err == nil {
				err = writable(path)
			}
			if err != nil && !errors.Is(err, fs.ErrNotExist) {
				m.fail("dataDir", fmt.Sprintf("%s is not writable for this user: %v", path, err))
				return
			}
		}
	}
	if err := server.CheckEtcd(m.c); err != nil {
		m.fail("dataDir", err.Error())
	}
}

// checkEpochs returns what is wrong with the epoch files of an ensemble's server.
func checkEpochs(store *storage.Store, last proto.Epoch) error {
	accepted, err := store.AcceptedEpoch()
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	current, errCurrent := store.CurrentEpoch()
	if errors.Is(errCurrent, fs.ErrNotExist) {
		errCurrent = nil
	}
	if err = errors.Join(err, errCurrent); err == nil && accepted < max(current, last) {
		err = fmt.Errorf("acceptedEpoch is %d, but must be at least currentEpoch, %d",
			accepted, max(current, last))
	}
	return err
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
	case errors.Is(err, syscall.EADDRINUSE) && optional:
		m.warn(p.Key, "the port is in use; the server would run without it")
	case errors.Is(err, syscall.EADDRINUSE):
		m.warn(p.Key, portInUse)
	case optional:
		m.warn(p.Key, fmt.Sprintf("%s cannot be opened: %v; the server would run without it",
			p.Addr, syscallError(err)))
	case isName && !name.IsNotFound:
		m.warn(p.Key, "cannot look up "+p.Addr.Host+", the address to listen on: "+name.Err)
	case isName:
		m.fail(p.Key, "the host name "+p.Addr.Host+" has no address on this machine")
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
