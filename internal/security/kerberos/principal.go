// Package kerberos implements both sides of the SASL mechanism GSSAPI with Kerberos (RFC 4752, RFC
// 4121), without protection of the data that follows. [Server] and [Client] are for one exchange
// and have no I/O. [Service] has what a server needs for all its exchanges: its keytab and the
// requests that it has seen. [Login] gets tickets for a client.
package kerberos

import (
	"errors"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Principal is the name of a user (alice@REALM) or of a service (zookeeper/zk1.example.com@REALM).
type Principal struct {
	Name  string // names the user or the service
	Host  string // "" if the principal has no second part
	Realm string
}

// String returns the principal as it is written in configurations.
func (p Principal) String() string {
	name := p.Name
	if p.Host != "" {
		name += "/" + p.Host
	}
	return name + "@" + p.Realm
}

// ParsePrincipal parses name[/host][@realm]. Without a realm, the principal is in defaultRealm.
func ParsePrincipal(text, defaultRealm string) (Principal, error) {
	name, realm, hasRealm := strings.Cut(text, "@")
	if !hasRealm {
		realm = defaultRealm
	}
	if realm == "" {
		return Principal{}, fmt.Errorf("principal %.200q has no realm: write it as "+
			"name/host@REALM", text)
	}
	p, err := newPrincipal(strings.Split(name, "/"), realm)
	if err != nil {
		return Principal{}, fmt.Errorf("principal %.200q: %w", text, err)
	}
	return p, nil
}

// newPrincipal returns the principal with the given parts. It refuses parts that would make the
// text of the principal ambiguous. For example, the single part "root@A" in the realm B must not
// read like root in the realm A.
func newPrincipal(parts []string, realm string) (Principal, error) {
	if len(parts) < 1 || len(parts) > 2 {
		return Principal{}, fmt.Errorf("has %d parts before the realm, expected one or two",
			len(parts))
	}
	for _, part := range append([]string{realm}, parts...) {
		if part == "" {
			return Principal{}, errors.New("has an empty part")
		}
		if !utf8.ValidString(part) || strings.ContainsAny(part, `/@\`) ||
			strings.ContainsFunc(part, unicode.IsControl) {
			return Principal{}, fmt.Errorf(`part %.200q has a character that is not allowed: /, `+
				`@, \ or a control character`, part)
		}
	}
	p := Principal{Name: parts[0], Realm: realm}
	if len(parts) == 2 {
		p.Host = parts[1]
	}
	return p, nil
}

// parts returns the parts before the realm.
func (p Principal) parts() []string {
	if p.Host == "" {
		return []string{p.Name}
	}
	return []string{p.Name, p.Host}
}
