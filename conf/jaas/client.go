package jaas

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"zebu/conf"
	"zebu/internal/client"
	"zebu/internal/monitor/memberinfo"
	"zebu/internal/security/kerberos"
	"zebu/internal/security/sasl"
	"zebu/internal/text/textfile"
)

const canonicalizeKey = "zookeeper.sasl.client.canonicalize.hostname"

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
	return func(_ context.Context, _ client.Peer, send client.Exchange) error {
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
	return func(ctx context.Context, server client.Peer, send client.Exchange) error {
		ticket, err := p.ticket(ctx, source, server)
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

// ticket returns a ticket for a server. If the KDC rejects the request, it tries other names.
func (p ClientProperties) ticket(
	ctx context.Context, source kerberos.TicketSource, server client.Peer,
) (kerberos.Ticket, error) {
	ticket, err := awaitTicket(ctx, source, p.service(ctx, server))
	isRejected := func() bool { return err != nil && !errors.Is(err, kerberos.ErrUnavailable) }
	if isRejected() && !p.isOn(canonicalizeKey) && net.ParseIP(server.Host) != nil {
		named := client.Peer{Host: canonicalName(ctx, server)} // Java looks up an address even then
		ticket, err = awaitTicket(ctx, source, p.service(ctx, named))
	}
	if isRejected() && memberinfo.IsLoopback(server.Host) { // few have a principal for localhost
		ticket, err = awaitTicket(ctx, source, p.service(ctx, thisHost(ctx)))
	}
	return ticket, err
}

// awaitTicket stops waiting when ctx ends. gokrb5 cannot be cancelled, but has timeouts of its own.
func awaitTicket(
	ctx context.Context, source kerberos.TicketSource, service string,
) (kerberos.Ticket, error) {
	var ticket kerberos.Ticket
	done := make(chan error, 1)
	go func() {
		var err error
		ticket, err = source(service)
		done <- err
	}()
	select {
	case err := <-done:
		return ticket, err
	case <-ctx.Done():
		return kerberos.Ticket{}, fmt.Errorf("%w: the KDC did not respond in time",
			kerberos.ErrUnavailable)
	}
}

func thisHost(ctx context.Context) client.Peer {
	host, _ := os.Hostname()
	addrs, _ := net.DefaultResolver.LookupHost(ctx, host) // without an entry, the name stays
	return client.Peer{Host: host, IP: cmp.Or(addrs...)}
}

// service returns the principal of a server, without its realm.
func (p ClientProperties) service(ctx context.Context, server client.Peer) string {
	if name, _, _ := strings.Cut(p["zookeeper.server.principal"], "@"); name != "" {
		return name
	}
	host := server.Host
	if p.isOn(canonicalizeKey) {
		host = canonicalName(ctx, server)
	}
	return cmp.Or(p["zookeeper.sasl.client.username"], "zookeeper") + "/" + strings.ToLower(host)
}

// canonicalName returns the name of the address that the connection has reached. As in Java, that
// name must resolve to the address again. Otherwise the host keeps the name that the user gave it.
func canonicalName(ctx context.Context, server client.Peer) string {
	names, _ := net.DefaultResolver.LookupAddr(ctx, server.IP)
	for _, name := range names {
		if addrs, _ := net.DefaultResolver.LookupHost(ctx, name); slices.Contains(addrs, server.IP) {
			return strings.TrimSuffix(name, ".")
		}
	}
	return server.Host
}
