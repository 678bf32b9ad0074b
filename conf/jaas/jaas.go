// Package jaas reads JAAS login configuration files, in which ZooKeeper keeps SASL credentials. A
// file has named sections. Each section is a list of login modules with a control flag and options.
//
// The grammar is that of Java's default implementation (javax.security.auth.login.Configuration),
// but numbers need no quotes. [Parse] leaves ${property} in values. The functions that take a
// configuration replace it.
package jaas

import (
	"maps"
	"strings"
)

// DigestLoginModule is the name of the class whose options have user names and passwords for
// DIGEST-MD5. Its package does not matter.
const DigestLoginModule = "DigestLoginModule"

// Krb5LoginModule is the name of the class whose options have the keytab and the principal for
// Kerberos.
const Krb5LoginModule = "Krb5LoginModule"

// File is a parsed file. It maps names to sections.
type File map[string]Section

// Section is a list of login modules.
type Section []Module

// Module is one login module of a section.
type Module struct {
	Class   string            // Java class with its package
	Flag    string            // required, requisite, sufficient or optional
	Options map[string]string // if a name occurs twice, the last value counts
	Line    int               // line of Class, from 1
}

// Digest returns the first DigestLoginModule of the section.
func (s Section) Digest() (Module, bool) {
	for _, m := range s {
		if m.name() == DigestLoginModule {
			return m, true
		}
	}
	return Module{}, false
}

// name returns the class without its package.
func (m Module) name() string { return m.Class[strings.LastIndexByte(m.Class, '.')+1:] }

// Users returns the users and passwords of a server's login module. Each option
// user_NAME="PASSWORD" defines one user.
func (m Module) Users() map[string]string {
	const prefix = "user_"
	users := make(map[string]string)
	for name, value := range m.Options {
		if user, ok := strings.CutPrefix(name, prefix); ok {
			users[user] = value
		}
	}
	return users
}

// Users returns the users and passwords of a server's section. Like ZooKeeper, it reads the options
// user_NAME of every login module. The class does not matter: Kafka's files use Kafka's own
// classes.
func (s Section) Users() map[string]string {
	users := make(map[string]string)
	for _, m := range s {
		maps.Copy(users, m.Users())
	}
	return users
}

// Krb5 returns the first Krb5LoginModule of the section.
func (s Section) Krb5() (Module, bool) {
	for _, m := range s {
		if m.name() == Krb5LoginModule {
			return m, true
		}
	}
	return Module{}, false
}

// Login returns the user name and password in a client's section.
func (s Section) Login() (user, password string, ok bool) {
	for _, m := range s {
		user, ok = m.Options["username"]
		if ok {
			return user, m.Options["password"], true
		}
	}
	return "", "", false
}
