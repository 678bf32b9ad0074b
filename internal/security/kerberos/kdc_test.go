package kerberos_test

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/security/kerberos"
	"zebu/test/harness/kdctest"
	"zebu/test/harness/level"
)

const principal = "zookeeper/localhost"

func parse(t *testing.T, name string) kerberos.Principal {
	t.Helper()
	p, err := kerberos.ParsePrincipal(name, kdctest.Realm)
	require.NoError(t, err)
	return p
}

// newService returns a service with the default names.
func newService(t *testing.T, name, keytab string) *kerberos.Service {
	t.Helper()
	rules, err := kerberos.ParseRules("")
	require.NoError(t, err)
	s, err := kerberos.NewService(kerberos.Config{
		Keytab:    keytab,
		Principal: parse(t, name),
		Names:     kerberos.Names{Rules: rules, DefaultRealm: kdctest.Realm},
	})
	require.NoError(t, err)
	return s
}

// newLogin returns a login as a new principal.
func newLogin(t *testing.T, kdc *kdctest.KDC, name string, types ...string) *kerberos.Login {
	t.Helper()
	profile, err := kerberos.ReadProfile(kdc.Config)
	require.NoError(t, err)
	l, err := kerberos.NewLogin(profile, kdc.AddPrincipal(t, name, types...), parse(t, name))
	require.NoError(t, err)
	t.Cleanup(l.Close)
	return l
}

// exchange authenticates a client with a ticket and returns its id.
func exchange(s *kerberos.Service, ticket kerberos.Ticket, serverTime time.Time) (string, error) {
	client, server := kerberos.NewClient(ticket, time.Now()), s.NewServer(serverTime)
	token, _, err := client.Step(nil)
	for done := false; err == nil && !done; {
		if token, done, err = server.Step(token); err == nil && !done {
			token, _, err = client.Step(token)
		}
	}
	return server.User(), err
}

// TestEncryptionTypes uses tickets of a KDC whose principals have keys of one type only.
func TestEncryptionTypes(t *testing.T) {
	level.NeedAll(t)
	kdc := kdctest.Start(t)
	for _, etype := range []string{"aes128-cts", "aes256-cts", "aes128-sha2", "aes256-sha2"} {
		t.Run(etype, func(t *testing.T) {
			name := "zookeeper/" + etype
			service := newService(t, name, kdc.AddPrincipal(t, name, etype))
			ticket, err := newLogin(t, kdc, etype, etype).Ticket(name)
			require.NoError(t, err)
			if id, err := exchange(service, ticket, time.Now()); id != etype+"@EXAMPLE.COM" {
				t.Errorf("authenticated as %q, %v; want %s@EXAMPLE.COM", id, err, etype)
			}
		})
	}
}

func TestKDC(t *testing.T) {
	level.NeedAll(t)
	kdc := kdctest.Start(t)
	keytab := kdc.AddPrincipal(t, principal)
	service := newService(t, principal, keytab)
	alice := newLogin(t, kdc, "alice")
	check := func(l *kerberos.Login, serverTime time.Time, want, wantErr string) {
		t.Helper()
		ticket, err := l.Ticket(principal)
		require.NoError(t, err)
		id, err := exchange(service, ticket, serverTime)
		if id != want {
			t.Errorf("authenticated as %q, want %q", id, want)
		}
		checkError(t, err, wantErr)
	}
	check(alice, time.Now(), "alice@EXAMPLE.COM", "")
	check(alice, time.Now(), "alice@EXAMPLE.COM", "")
	check(alice, time.Now().Add(6*time.Minute), "", "behind this server's")
	if _, err := alice.Ticket("zookeeper/unknown"); err == nil {
		t.Error("a ticket for an unknown service")
	} else {
		checkError(t, err, "add the service to the KDC")
	}

	kdc.ChangeKey(t, principal, keytab)
	bob := newLogin(t, kdc, "bob")
	check(bob, time.Now(), "", "write the current key to the keytab")
	changed, err := service.Reload()
	require.NoError(t, err, "the new keytab is not read")
	assert.True(t, changed, "the new keytab is not read")
	check(bob, time.Now(), "bob@EXAMPLE.COM", "")
	check(alice, time.Now(), "alice@EXAMPLE.COM", "") // with a ticket for the old key

	require.NoError(t, os.Remove(keytab))
	kdc.ChangeKey(t, principal, keytab)
	changed, err = service.Reload()
	require.NoError(t, err, "the new keytab is not read")
	assert.True(t, changed, "the new keytab is not read")
	check(alice, time.Now(), "", "version 2 of the key")
	alice.Forget()
	check(alice, time.Now(), "alice@EXAMPLE.COM", "")
}

func checkError(t *testing.T, err error, want string) {
	t.Helper()
	if (err == nil) != (want == "") || (err != nil && !strings.Contains(err.Error(), want)) {
		t.Errorf("error %v, want %q", err, want)
	}
}
