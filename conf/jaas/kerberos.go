package jaas

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"

	"zebu/conf"
	"zebu/internal/security/kerberos"
	"zebu/internal/text/terminal"
)

const profileKey = "java.security.krb5.conf"

// moduleError returns an error in a login module.
func moduleError(c *conf.Config, section string, m Module, err error) *conf.Error {
	src := conf.Source{Kind: conf.FromFile, File: PathOf(c.Auth.JAASFile), Line: m.Line}
	return &conf.Error{Source: src, Problem: fmt.Sprintf("section %s: %v", section, err)}
}

// readProfile returns the settings in the krb5.conf of a configuration, and in the properties that
// take precedence. The file must exist only if it was named and no property replaces it.
func readProfile(c *conf.Config) (*kerberos.Profile, error) {
	k := &c.Kerberos
	p, err := kerberos.ReadProfile(k.File)
	if err != nil {
		problem := "cannot be read: " + errorWithoutPath(err)
		if k.File != conf.DefaultKrb5File && k.Realm == "" && k.KDC == "" {
			return nil, c.Fault(profileKey, problem)
		}
		p = &kerberos.Profile{}
		if !errors.Is(err, fs.ErrNotExist) {
			p.Warnings = []string{k.File + " " + problem}
		}
	}
	p.Override(k.Realm, k.KDC)
	if p.DefaultRealm == "" && k.NeedsRealm {
		return nil, c.Fault("requireKerberosConfig", "is true, but "+k.File+" has no default_realm")
	}
	return p, nil
}

// Krb5Options returns the keytab and the principal of a Krb5LoginModule. section is the name of the
// module's section.
func Krb5Options(
	c *conf.Config, section string, m Module, profile *kerberos.Profile,
) (kerberos.Options, error) {
	o, err := kerberos.ReadOptions(m.Options, profile)
	if err != nil {
		return o, moduleError(c, section, m, err)
	}
	return o, nil
}

// clientKerberos returns the service that clients authenticate to with Kerberos.
func clientKerberos(c *conf.Config, m Module) (*kerberos.Service, kerberos.Options, error) {
	section := c.Auth.JAASSection
	profile, err := readProfile(c)
	if err != nil {
		return nil, kerberos.Options{}, err
	}
	o, err := Krb5Options(c, section, m, profile)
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
		MaxSkew:   profile.MaxSkew,
		Names: kerberos.Names{
			Rules:        rules,
			DefaultRealm: profile.DefaultRealm,
			RemoveHost:   c.Auth.RemoveHost,
			RemoveRealm:  c.Auth.RemoveRealm,
		},
	})
	if err != nil {
		return nil, o, moduleError(c, section, m, err)
	}
	return service, o, nil
}

// warnOfKrb5 warns of mistakes in krb5.conf and in login modules that do not prevent a start.
func warnOfKrb5(c *conf.Config, file File) {
	sections := slices.DeleteFunc(usedSections(c), func(name string) bool {
		_, ok := file[name].Krb5()
		return !ok
	})
	if len(sections) == 0 {
		return
	}
	profile, err := readProfile(c)
	if err != nil {
		return // Check reports it
	}
	for _, text := range profile.Warnings {
		warnOfKey(c, profileKey, text)
	}
	for _, name := range sections {
		m, _ := file[name].Krb5()
		warnOfModule(c, name, m, profile)
	}
}

func warnOfKey(c *conf.Config, key, message string) {
	c.Warn(conf.Warning{
		Source:   c.SourceOf(key),
		Key:      key,
		Severity: conf.Serious,
		Message:  message,
	})
}

func warnOfModule(c *conf.Config, section string, m Module, profile *kerberos.Profile) {
	o, _ := kerberos.ReadOptions(m.Options, profile) // errors are found elsewhere
	src := conf.Source{Kind: conf.FromFile, File: PathOf(c.Auth.JAASFile), Line: m.Line}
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
		warn(conf.Serious, "keyTab", o.Keytab+" is open to all users of this host: they can "+
			"impersonate this server; run chmod o= "+terminal.ShellWord(o.Keytab))
	}
}
