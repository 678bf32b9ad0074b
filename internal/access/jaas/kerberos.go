package jaas

import (
	"fmt"
	"os"
	"strings"

	"zebu/conf"
	"zebu/internal/security/kerberos"
)

// moduleError returns an error in a login module.
func moduleError(c *conf.Config, section string, m Module, err error) *conf.Error {
	src := conf.Source{Kind: conf.FromFile, File: pathOf(c.Auth.JAASFile), Line: m.Line}
	return &conf.Error{Source: src, Problem: fmt.Sprintf("section %s: %v", section, err)}
}

// DefaultRealm returns the Kerberos realm of principals without one. It is empty if none is
// configured.
func DefaultRealm(c *conf.Config) (string, error) {
	k := &c.Kerberos
	if k.Realm != "" {
		return k.Realm, nil
	}
	text, err := os.ReadFile(k.File)
	if err != nil && k.File != conf.DefaultKrb5File {
		return "", c.Fault("java.security.krb5.conf", "cannot be read: "+errorWithoutPath(err))
	}
	realm := kerberos.DefaultRealm(text)
	if realm == "" && k.NeedsRealm {
		return "", c.Fault("requireKerberosConfig", "is true, but "+k.File+" has no default_realm")
	}
	return realm, nil
}

// Krb5Options returns the keytab and the principal of a Krb5LoginModule. section is the name of the
// module's section.
func Krb5Options(c *conf.Config, section string, m Module, realm string) (kerberos.Options, error) {
	o, err := kerberos.ReadOptions(m.Options, realm)
	if err != nil {
		return o, moduleError(c, section, m, err)
	}
	return o, nil
}

// clientKerberos returns the service that clients authenticate to with Kerberos.
func clientKerberos(c *conf.Config, m Module) (*kerberos.Service, kerberos.Options, error) {
	section := c.Auth.JAASSection
	realm, err := DefaultRealm(c)
	if err != nil {
		return nil, kerberos.Options{}, err
	}
	o, err := Krb5Options(c, section, m, realm)
	if err != nil {
		return nil, o, err
	}
	rules, err := kerberos.ParseRules(c.Kerberos.AuthToLocal)
	if err != nil {
		return nil, o, c.Fault("security.auth_to_local", err.Error())
	}
	service, err := kerberos.NewService(kerberos.Config{
		Keytab:    o.Keytab,
		Principal: o.Principal,
		AnyHost:   c.Kerberos.AnyHost,
		Names: kerberos.Names{
			Rules:        rules,
			DefaultRealm: realm,
			RemoveHost:   c.Auth.RemoveHost,
			RemoveRealm:  c.Auth.RemoveRealm,
		},
	})
	if err != nil {
		return nil, o, moduleError(c, section, m, err)
	}
	return service, o, nil
}

// warnOfKrb5 warns of mistakes in the Krb5LoginModule of a section that do not prevent a start.
func warnOfKrb5(c *conf.Config, section string, m Module) {
	o, _ := kerberos.ReadOptions(m.Options, "") // errors are found elsewhere
	src := conf.Source{Kind: conf.FromFile, File: pathOf(c.Auth.JAASFile), Line: m.Line}
	warn := func(severity conf.Severity, key, message string) {
		c.Warn(conf.Warning{
			Source:   src,
			Key:      section + " " + key,
			Severity: severity,
			Message:  message,
		})
	}
	if len(o.Unknown) > 0 {
		warn(conf.Minor, strings.Join(o.Unknown, ", "),
			"unknown to Krb5LoginModule: it has no effect")
	}
	if o.Keytab == "" {
		return // Krb5Options reports that as an error
	}
	info, err := os.Stat(o.Keytab)
	if err == nil && info.Mode().Perm()&0o007 != 0 {
		warn(conf.Serious, "keyTab", o.Keytab+" is open to all users of this machine: they "+
			"can pretend to be this server; run chmod o= "+o.Keytab)
	}
}
