package kerberos

import (
	"cmp"
	"fmt"
	"os"
	"strings"

	"github.com/jcmturner/gokrb5/v8/client"
	"github.com/jcmturner/gokrb5/v8/credentials"
)

// TicketSource returns a ticket for a service, such as zookeeper/zk1.example.com.
type TicketSource func(service string) (Ticket, error)

// UserTickets reads the options of a client's Krb5LoginModule. The result uses the keytab if there
// is one, or else the ticket cache. It reads that file again for each ticket.
func UserTickets(module map[string]string, profile *Profile) (TicketSource, error) {
	o, err := ReadOptions(module, profile)
	if err == nil {
		_, err = openKeytab(o.Keytab, o.Principal)
	}
	if err != nil && strings.EqualFold(module["useTicketCache"], "true") {
		usual := fmt.Sprint("/tmp/krb5cc_", os.Getuid())
		path := keytabPath(cmp.Or(module["ticketCache"], os.Getenv("KRB5CCNAME"), usual))
		if _, err := os.Stat(path); err != nil {
			return nil, fmt.Errorf("%w: run kinit with a ticket cache of the type FILE", err)
		}
		return func(service string) (Ticket, error) {
			return cachedTicket(profile, path, service)
		}, nil
	}
	return func(service string) (Ticket, error) {
		login, err := NewLogin(profile, o.Keytab, o.Principal)
		if err != nil {
			return Ticket{}, err
		}
		defer login.Close()
		return login.Ticket(service)
	}, err
}

func cachedTicket(profile *Profile, path, service string) (t Ticket, err error) {
	defer func() {
		if recover() != nil { // gokrb5 does not check the lengths in the file
			err = fmt.Errorf("kerberos: %s is malformed: run kinit", path)
		} else if err != nil {
			err = fmt.Errorf("kerberos: get a ticket for %s with %s (see klist): %w",
				service, path, withHint(err))
		}
	}()
	cache, err := credentials.LoadCCache(path)
	if err != nil {
		return t, err
	}
	name, realm := cache.GetClientPrincipalName().PrincipalNameString(), cache.GetClientRealm()
	if t.client, err = ParsePrincipal(name, realm); err != nil {
		return t, err
	}
	c, err := client.NewFromCCache(cache, profile.clientConfig(realm))
	if err != nil {
		return t, err
	}
	defer c.Destroy()
	t.ticket, t.sessionKey, err = c.GetServiceTicket(service)
	return t, err
}
