package configcheck

import (
	"errors"
	"os"
	"path/filepath"
	"slices"

	"go.uber.org/zap"

	"zebu/conf"
	"zebu/conf/jaas"
	"zebu/internal/security/etcdauth"
)

// fileErrors checks the shell files next to zoo.cfg, the place of the data, the JAAS file, the
// audit file, and the certificates and token keys of the etcd API.
func fileErrors(c *conf.Config) []error {
	errs := slices.Concat(c.StartErrors(), privateTmpErrors(c), jaas.Check(c))
	if c.Etcd.CertFile != "" && c.Etcd.KeyFile != "" {
		if err := CheckEtcdTLS(c); err != nil {
			errs = append(errs, err)
		}
	}
	tokens := etcdauth.Options{Tokens: c.Etcd.AuthToken, Log: zap.NewNop()}
	if _, err := etcdauth.New(tokens); err != nil {
		errs = append(errs, c.Fault("etcd.authToken", err.Error()))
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
