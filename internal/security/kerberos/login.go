package kerberos

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/jcmturner/gokrb5/v8/client"
	"github.com/jcmturner/gokrb5/v8/config"
	"github.com/jcmturner/gokrb5/v8/keytab"
	"github.com/jcmturner/gokrb5/v8/messages"
	"github.com/jcmturner/gokrb5/v8/types"
)

// Login gets tickets for a principal with its keytab. Its methods may be called at the same time.
type Login struct {
	config    *config.Config
	principal Principal
	realms    [2]string // see serviceTicket

	mu     sync.Mutex // guards what follows, also while the client talks to the KDC
	file   *keytabFile
	client *client.Client
	stale  bool // the client must not be used again
}

// NewLogin returns a Login that finds the KDC by the profile. It reads the keytab, but does not
// connect to the KDC yet.
func NewLogin(profile *Profile, keytab string, principal Principal) (*Login, error) {
	file, err := openKeytab(keytab, principal)
	if err != nil {
		return nil, err
	}
	l := &Login{config: profile.clientConfig(principal.Realm), principal: principal, file: file}
	// Other members are most likely in the same realm, and the default realm may be unreachable.
	l.realms = [2]string{principal.Realm, l.config.LibDefaults.DefaultRealm}
	l.client, err = l.newClient()
	return l, err
}

func (l *Login) newClient() (*client.Client, error) {
	keys := keytab.New()
	if err := keys.Unmarshal(l.file.data); err != nil {
		return nil, fmt.Errorf("%s is malformed", l.file.path) // err may contain keys
	}
	// gokrb5 uses the key with the latest time, but the KDC uses that with the highest version.
	for i := range keys.Entries {
		keys.Entries[i].Timestamp = time.Unix(int64(keys.Entries[i].KVNO), 0)
	}
	name, realm := strings.Join(l.principal.parts(), "/"), l.principal.Realm
	return client.NewWithKeytab(name, realm, keys, l.config, client.DisablePAFXFAST(true)), nil
}

// Ticket returns a ticket for a service, such as zkquorum/zk1.example.com. It asks the KDC unless
// it has a valid one. If the keytab has changed, Ticket uses the new keys.
func (l *Login) Ticket(service string) (Ticket, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	changed, keytabErr := l.file.reload()
	if changed || l.stale {
		fresh, err := l.newClient()
		if err != nil {
			return Ticket{}, err
		}
		l.client.Destroy()
		l.client, l.stale = fresh, false
	}
	t, key, err := serviceTicket(l.client, service, l.realms)
	if err != nil {
		err = fmt.Errorf("kerberos: get a ticket for %s as %v: %w",
			service, l.principal, withHint(err))
		return Ticket{}, errors.Join(err, keytabErr)
	}
	return Ticket{client: l.principal, ticket: t, sessionKey: key}, nil
}

// serviceTicket looks for a service in the realm that [domain_realm] has for its host. Without an
// entry, it tries both realms in order. If both fail, it returns the first error.
func serviceTicket(
	c *client.Client, service string, realms [2]string,
) (t messages.Ticket, key types.EncryptionKey, first error) {
	host := service[strings.LastIndexByte(service, '/')+1:]
	if realms[0] == realms[1] || c.Config.ResolveRealm(host) != "" {
		return c.GetServiceTicket(service)
	}
	defer delete(c.Config.DomainRealm, host)
	for _, realm := range realms {
		c.Config.DomainRealm[host] = realm
		t, key, err := c.GetServiceTicket(service)
		if err == nil {
			return t, key, nil
		}
		first = cmp.Or(first, err)
	}
	return t, key, first
}

// hints has what to do about errors of the KDC. gokrb5 returns the errors as text only.
var hints = []struct{ code, text string }{
	{"KDC_ERR_S_PRINCIPAL_UNKNOWN", "add the service to the KDC, or correct its name"},
	{"KDC_ERR_C_PRINCIPAL_UNKNOWN", "add the principal to the KDC, or correct it"},
	{"KRB_AP_ERR_SKEW", "synchronise the clocks of this server and of the KDC with NTP"},
	{"KDC_ERR_PREAUTH_FAILED", "write the current key to the keytab with ktadd"},
	{"KDC_ERR_ETYPE_NOSUPP", "give the principals AES keys in the KDC"},
	{"Networking_Error", "check that the KDC in krb5.conf is running and reachable"},
}

// withHint puts the matching hint before an error of gokrb5.
func withHint(err error) error {
	for _, r := range hints {
		if strings.Contains(err.Error(), r.code) {
			return fmt.Errorf("%s (%w)", r.text, err)
		}
	}
	return err
}

// Forget makes the next call of Ticket get a new ticket. Call it when a server refuses a ticket:
// the server may have new keys.
func (l *Login) Forget() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stale = true
}

// Close forgets the tickets and ends their renewal.
func (l *Login) Close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.client.Destroy()
}
