package main

import (
	"errors"
	"os"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"
	"go.uber.org/zap"

	"zebu/conf"
	"zebu/internal/access/jaas"
)

// loadForServer returns a configuration with which a server can start. It also checks the files
// that the configuration names.
func (f *configFlags) loadForServer(cmd *cobra.Command, args []string) (*conf.Config, error) {
	o, err := f.options(cmd, args)
	if err != nil {
		return nil, err
	}
	c, errs := conf.Inspect(o)
	if errs = slices.Concat(errs, fileErrors(c), storeErrors(c)); len(errs) > 0 {
		return nil, &exitError{exitInvalid, configError{errs}}
	}
	return c, nil
}

// fileErrors checks the shell files next to zoo.cfg, the place of the data, the JAAS file, the
// audit file, and the certificates and token keys of the etcd API.
func fileErrors(c *conf.Config) []error {
	errs := slices.Concat(c.StartErrors(), privateTmpErrors(c), jaas.Check(c))
	l := launch{cfg: c, log: zap.NewNop()}
	if c.Etcd.CertFile != "" && c.Etcd.KeyFile != "" {
		if err := l.checkEtcd(); err != nil {
			errs = append(errs, err)
		}
	}
	if _, err := l.newAuthKeeper(); err != nil {
		const key = "etcd.authToken"
		if cause := errors.Unwrap(err); cause != nil {
			err = c.Fault(key, cause.Error())
		}
		errs = append(errs, err)
	}
	if c.Audit && c.AuditFile.Path != "" {
		if err := checkAuditFile(c.AuditFile.Path); err != nil {
			errs = append(errs, c.Fault("zebu.audit.file", "cannot be written: "+err.Error()))
		}
	}
	return errs
}

// checkAuditFile returns an error if the server could not write and rename a file.
func checkAuditFile(path string) error {
	if info, err := os.Stat(path); err == nil {
		if !info.Mode().IsRegular() {
			return errors.New("it is not a regular file")
		}
		if err := writable(path); err != nil {
			return err
		}
	}
	return writable(filepath.Dir(path))
}
