package jaas

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"time"

	"zebu/conf"
	"zebu/internal/client"
	"zebu/internal/client/roster"
	"zebu/internal/security/kerberos"
	"zebu/internal/security/sasl"
	"zebu/internal/sys/textfile"
)

// ClientProperties are the system properties of ZooKeeper's client.
type ClientProperties map[string]string

// isOn reads a switch whose default is true.
func (p ClientProperties) isOn(name string) bool {
	return strings.EqualFold(cmp.Or(p[name], "true"), "true")
}

// AllowSASL is false if the properties turn SASL off.
func (p ClientProperties) AllowSASL() bool { return p.isOn("zookeeper.sasl.client") }

// Login returns the login in the client's section of the JAAS file, or nil if there is none.
func (p ClientProperties) Login() (client.Login, error) {
	path, named := PathOf(p[fileKey]), p["zookeeper.sasl.clientconfig"]
	if path == "" {
		return nil, nil
	}
	text, err := textfile.ReadBytes(path)
	if err != nil {
		return nil, err
	}
	file, err := Parse(path, text)
	name := cmp.Or(named, "Client")
	if err != nil || (file[name] == nil && named == "") {
		return nil, err
	}
	login, err := p.sectionLogin(file[name])
	if err != nil {
		return nil, fmt.Errorf("%s: section %s: %w", path, name, err)
	}
	return login, nil
}

func (p ClientProperties) lookup(name string) (string, bool) {
	if value, ok := p[name]; ok {
		return value, true
	}
	return javaProperty(name)
}

func (p ClientProperties) sectionLogin(s Section) (_ client.Login, err error) {
	for _, m := range s {
		for option, value := range m.Options {
			if m.Options[option], err = expand(value, p.lookup); err != nil {
				return nil, fmt.Errorf("%s: %w", option, err)
			}
		}
	}
	if m, ok := s.Krb5(); ok {
		return p.kerberosLogin(m)
	}
	if user, password, ok := s.Login(); ok {
		return PasswordLogin(user, password), nil
	}
	return nil, errors.New("expected a username and a password, or a Krb5LoginModule")
}

// PasswordLogin returns a login with DIGEST-MD5.
func PasswordLogin(user, password string) client.Login {
	return func(_ context.Context, _ string, send client.Exchange) error {
		c := sasl.NewClient(sasl.ClientPort, user, password, rand.Text())
		token, err := send([]byte{})
		if len(token) == 0 { // without an error, the server offers no SASL
			return err
		}
		if token, err = c.Step(token); err != nil {
			return err
		}
		if token, err = send(token); err != nil {
			return err
		}
		_, err = c.Step(token)
		return err
	}
}

func (p ClientProperties) kerberosLogin(m Module) (client.Login, error) {
	var c conf.Config
	c.Kerberos.File = cmp.Or(p[profileKey], conf.DefaultKrb5File)
	c.Kerberos.Realm, c.Kerberos.KDC = p["java.security.krb5.realm"], p["java.security.krb5.kdc"]
	profile, err := readProfile(&c)
	if err != nil {
		return nil, err
	}
	source, err := kerberos.UserTickets(m.Options, profile)
	if err != nil {
		return nil, err
	}
	return func(ctx context.Context, host string, send client.Exchange) error {
		ticket, err := source(p.service(ctx, host))
		if err != nil && roster.IsLoopback(host) {
			host, _ = os.Hostname() // few servers have a principal for localhost
			ticket, err = source(p.service(ctx, host))
		}
		if err != nil {
			return err
		}
		c := kerberos.NewClient(ticket, time.Now())
		for token := []byte(nil); ; {
			if token, _, err = c.Step(token); err != nil {
				return err
			}
			if token, err = send(token); len(token) == 0 { // the server's last one is null
				return err
			}
		}
	}, nil
}

// service returns the principal of the server at host, without its realm.
func (p ClientProperties) service(ctx context.Context, host string) string {
	if name, _, _ := strings.Cut(p["zookeeper.server.principal"], "@"); name != "" {
		return name
	}
	if p.isOn("zookeeper.sasl.client.canonicalize.hostname") {
		addrs, _ := net.DefaultResolver.LookupHost(ctx, host) // without an entry, the name stays
		names, _ := net.DefaultResolver.LookupAddr(ctx, cmp.Or(addrs...))
		host = strings.TrimSuffix(cmp.Or(append(names, host)...), ".")
	}
	return cmp.Or(p["zookeeper.sasl.client.username"], "zookeeper") + "/" + strings.ToLower(host)
}
