package conf

import (
	"errors"
	"strings"
)

// The user of 'zebu etcd' has written flags. So messages name those, and not the keys of zoo.cfg
// that stand for them.

// NameFlags returns an error of this package with flags in place of keys. It does not change errors
// about [EtcdMemberOptions.File], or those of other packages.
func (o *EtcdMemberOptions) NameFlags(err error) error {
	var all Errors
	if errors.As(err, &all) {
		named := make(Errors, len(all))
		for i, one := range all {
			named[i] = o.NameFlags(one)
		}
		return named
	}
	var e *Error
	if !errors.As(err, &e) || o.isInFile(e.Source) {
		return err
	}
	named := &Error{e.Source, o.withFlags(e.Key), e.Value, o.withFlags(e.Problem)}
	if named.Source.String() == named.Key {
		named.Source = Source{}
	}
	return named
}

func (o *EtcdMemberOptions) nameFlagsIn(warnings []Warning) {
	for i := range warnings {
		if w := &warnings[i]; !o.isInFile(w.Source) {
			w.Key, w.Message = o.withFlags(w.Key), o.withFlags(w.Message)
		}
	}
}

func (o *EtcdMemberOptions) isInFile(s Source) bool {
	return s.Kind == FromFile && s.File == o.File
}

func (o *EtcdMemberOptions) withFlags(text string) string {
	for key, flag := range o.Flags {
		text = strings.ReplaceAll(text, key, flag)
	}
	return text
}

// dropUnusedEtcdTLS removes the settings of TLS that have no effect in their combination, with a
// warning. etcd starts with them, and does not read their files.
func (l *loader) dropUnusedEtcdTLS(plainClients bool) {
	e, policy := &l.c.Etcd, &l.c.Etcd.TLSPolicy
	drop := func(why string, keys ...string) {
		for _, key := range keys {
			if set, given := l.c.settings[key]; given && set.Value != "false" {
				l.warnAs(Serious, set.Source, key, "has no effect, because "+why)
			}
		}
	}
	why := "clients need no certificates without etcd.trustedCAFile"
	if plainClients && !e.hasSecureMetrics() {
		why = "no client URL has the scheme https"
		drop(why, "etcd.certFile", "etcd.keyFile", "etcd.trustedCAFile", "etcd.clientCertAuth")
		e.CertFile, e.KeyFile, e.TrustedCAFile, e.ClientCertAuth = "", "", "", false
	}
	if e.TrustedCAFile == "" && !e.ClientCertAuth {
		drop(why,
			"etcd.clientCrlFile", "etcd.clientCertAllowedHostname", "etcd.clientCertAllowedCN")
		policy.CRLFile, policy.AllowedHosts, policy.AllowedCNs = "", nil, nil
	}
}
