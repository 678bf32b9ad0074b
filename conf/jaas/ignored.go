package jaas

import (
	"maps"
	"regexp"
	"strings"

	"zebu/conf/javaopt"
)

// saslProperty matches the names of the client's properties that affect a login.
var saslProperty = regexp.MustCompile(
	`^(java\.security\.(auth\.login\.config|krb5\.)|zookeeper\.(sasl\.client|server\.principal))`)

// Ignored returns a warning for each of the [javaopt.Foreign] variables with properties that p
// lacks, and with which ZooKeeper's client would log in or use TLS.
func (p ClientProperties) Ignored(env func(string) string) (warnings []string) {
	all, lost := ClientProperties{}, map[string][]string{}
	for _, variable := range javaopt.Foreign {
		options, _ := javaopt.FromVariable(variable, env(variable)) // they may be for other programs
		for _, o := range options {
			name, value, ok := o.Property()
			if _, isSet := p[name]; ok && !isSet {
				all[name], lost[variable] = value, append(lost[variable], name)
			}
		}
	}
	if len(lost) == 0 {
		return nil
	}
	maps.Copy(all, p)
	// On a server's host, the variables often name a JAAS file that has no section for clients.
	login, err := all.Login()
	usesSASL := p.AllowSASL() && (login != nil || err != nil)
	for _, variable := range javaopt.Foreign {
		var flags []string
		for _, name := range lost[variable] {
			enablesTLS := name == "zookeeper.client.secure" && strings.EqualFold(all[name], "true")
			if enablesTLS || (usesSASL && saslProperty.MatchString(name)) {
				flags = append(flags, "-D"+name)
			}
		}
		if flags != nil {
			warnings = append(warnings, "ignoring "+strings.Join(flags, ", ")+" in "+variable+
				": set client options in CLIENT_JVMFLAGS")
		}
	}
	return warnings
}
