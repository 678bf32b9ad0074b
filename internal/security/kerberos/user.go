package kerberos

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/jcmturner/gokrb5/v8/client"
	"github.com/jcmturner/gokrb5/v8/credentials"
	"github.com/jcmturner/gokrb5/v8/iana/nametype"
	"github.com/jcmturner/gokrb5/v8/types"
)

// ErrUnavailable is wrapped by the error of a [TicketSource] unless a KDC has rejected the request:
// the user has no valid credentials, or no KDC responds.
var ErrUnavailable = errors.New("no Kerberos ticket")

// TicketSource returns a ticket for a service, such as zookeeper/zk1.example.com.
type TicketSource func(service string) (Ticket, error)

// UserTickets reads the options of a client's Krb5LoginModule. The result uses the keytab if that
// works, or else the ticket cache. It reads these files again for each ticket.
func UserTickets(module map[string]string, profile *Profile) (TicketSource, error) {
	o, err := ReadOptions(module, profile)
	if err == nil {
		_, err = openKeytab(o.Keytab, o.Principal)
	}
	fromKeytab := func(service string) (Ticket, error) { return keytabTicket(profile, o, service) }
	if !strings.EqualFold(module["useTicketCache"], "true") {
		return fromKeytab, err
	}
	usual := fmt.Sprint("/tmp/krb5cc_", os.Getuid())
	cache := ticketCache{
		profile:   profile,
		path:      keytabPath(cmp.Or(module["ticketCache"], os.Getenv("KRB5CCNAME"), usual)),
		principal: module["principal"],
	}
	if err != nil {
		return cache.ticket, nil
	}
	return func(service string) (Ticket, error) {
		t, err := fromKeytab(service)
		if err == nil {
			return t, nil
		}
		if t, cacheErr := cache.ticket(service); cacheErr == nil {
			return t, nil
		}
		return t, err
	}, nil
}

func keytabTicket(profile *Profile, o Options, service string) (Ticket, error) {
	login, err := NewLogin(profile, o.Keytab, o.Principal)
	if err != nil {
		return Ticket{}, fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	defer login.Close()
	login.realms = userRealms(login.client)
	t, err := login.Ticket(service)
	return t, classify(err)
}

// userRealms returns where a user looks for a service. As in Java, the default realm comes first.
func userRealms(c *client.Client) [2]string {
	return [2]string{c.Config.LibDefaults.DefaultRealm, c.Credentials.Realm()}
}

// unavailableTexts are in the errors of gokrb5 that are no rejection. It returns only text.
var unavailableTexts = []struct{ text, cause string }{
	{"Networking_Error", "no KDC is reachable; check the network and krb5.conf"},
	{"defined KDCs", "krb5.conf has no KDC for the realm"},
	{"KDC_ERR_SVC_UNAVAILABLE", "the KDC is not available"},
	{"KRB_AP_ERR_TKT_EXPIRED", "the ticket has expired"},
}

// classify replaces the error of a request to the KDC with [ErrUnavailable], if that applies.
func classify(err error) error {
	for _, u := range unavailableTexts {
		if err != nil && strings.Contains(err.Error(), u.text) {
			return fmt.Errorf("%w: %s", ErrUnavailable, u.cause)
		}
	}
	return err
}

// ticketCache is a file that kinit writes.
type ticketCache struct {
	profile   *Profile
	path      string
	principal string // who must own it, or ""
}

func (c ticketCache) ticket(service string) (t Ticket, err error) {
	var kdc *client.Client
	if kdc, t.client, err = c.open(); err != nil {
		return t, fmt.Errorf("%w: ticket cache %s: %w", ErrUnavailable, c.path, err)
	}
	defer kdc.Destroy()
	if t.ticket, t.sessionKey, err = serviceTicket(kdc, service, userRealms(kdc)); err != nil {
		err = fmt.Errorf("kerberos: get a ticket for %s with %s (see klist): %w",
			service, c.path, withHint(err))
	}
	return t, classify(err)
}

// open returns a client with the ticket-granting ticket of the cache, and its owner.
func (c ticketCache) open() (kdc *client.Client, owner Principal, err error) {
	defer func() {
		if recover() != nil { // gokrb5 does not check the lengths in the file
			err = errors.New("it is malformed")
		}
	}()
	cache, err := credentials.LoadCCache(c.path)
	if errors.Is(err, os.ErrNotExist) {
		err = errors.New("there is no such file; only caches of the type FILE are supported")
	}
	if err != nil {
		return nil, owner, err
	}
	name, realm := cache.GetClientPrincipalName().PrincipalNameString(), cache.GetClientRealm()
	if owner, err = ParsePrincipal(name, realm); err != nil {
		return nil, owner, err
	}
	if err := c.checkOwner(owner); err != nil {
		return nil, owner, err
	}
	tgt, ok := cache.GetEntry(types.NewPrincipalName(nametype.KRB_NT_SRV_INST, "krbtgt/"+realm))
	if ok && time.Now().After(tgt.EndTime) {
		return nil, owner, fmt.Errorf("the ticket of %v expired at %s",
			owner, tgt.EndTime.UTC().Format(time.RFC3339))
	}
	kdc, err = client.NewFromCCache(cache, c.profile.clientConfig(realm))
	return kdc, owner, err
}

func (c ticketCache) checkOwner(owner Principal) error {
	if c.principal == "" {
		return nil
	}
	wanted, err := ParsePrincipal(c.principal, cmp.Or(c.profile.DefaultRealm, owner.Realm))
	if err == nil && wanted != owner {
		err = fmt.Errorf("it belongs to %v, but the JAAS file has the principal %v", owner, wanted)
	}
	return err
}
