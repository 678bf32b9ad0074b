package kerberos_test

import (
	"maps"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/security/kerberos"
	"zebu/test/harness/kdctest"
	"zebu/test/harness/level"
	"zebu/test/harness/must"
)

func TestUserTickets(t *testing.T) {
	level.NeedAll(t)
	kdc := kdctest.Start(t)
	service := newService(t, principal, kdc.AddPrincipal(t, principal))
	alice, bob := kdc.AddPrincipal(t, "alice"), kdc.AddPrincipal(t, "bob")
	cache := map[string]string{"useTicketCache": "true", "ticketCache": kdc.Kinit(t, "alice", alice)}
	kdc.ChangeKey(t, "alice", filepath.Join(t.TempDir(), "new")) // her keytab is now stale
	keytab := func(file, name string) map[string]string {
		return map[string]string{"useKeyTab": "true", "keyTab": file, "principal": name}
	}
	withCache := func(options map[string]string) map[string]string {
		maps.Copy(options, cache)
		return options
	}
	const unavailable, rejected = "unavailable", "rejected"
	for _, c := range []struct {
		options   map[string]string
		kdcIsDown bool
		want      string
	}{
		{cache, false, "alice@EXAMPLE.COM"},
		{withCache(map[string]string{"principal": "alice"}), false, "alice@EXAMPLE.COM"},
		{withCache(map[string]string{"principal": "bob"}), false, unavailable},
		{withCache(map[string]string{"principal": "alice@OTHER"}), false, unavailable},
		{withCache(keytab(bob, "bob")), false, "bob@EXAMPLE.COM"},
		{withCache(keytab(alice, "alice")), false, "alice@EXAMPLE.COM"},
		{keytab(alice, "alice"), false, rejected},
		{keytab(bob, "bob"), true, unavailable},
		{cache, true, unavailable},
	} {
		profile := must.Get(kerberos.ReadProfile(kdc.Config))(t)
		if c.kdcIsDown {
			profile.Override("", "127.0.0.1:1")
		}
		ticket, err := must.Get(kerberos.UserTickets(c.options, profile))(t)(principal)
		switch c.want {
		case unavailable:
			assert.ErrorIs(t, err, kerberos.ErrUnavailable, c)
		case rejected:
			require.Error(t, err, c)
			assert.NotErrorIs(t, err, kerberos.ErrUnavailable, c)
		default:
			require.NoError(t, err, c)
			assert.Equal(t, c.want, must.Get(exchange(service, ticket, time.Now()))(t), c)
		}
	}
}

func TestUserOfATrustedRealm(t *testing.T) {
	level.NeedAll(t)
	servers, users := kdctest.Start(t), kdctest.StartRealm(t, "CORP.COM")
	servers.Trust(t, users)
	service := newService(t, principal, servers.AddPrincipal(t, principal))
	keytab := users.AddPrincipal(t, "carol")
	users.AddPrincipal(t, "zookeeper/own.corp.com")
	for _, options := range []map[string]string{
		{"useKeyTab": "true", "keyTab": keytab, "principal": "carol@CORP.COM"},
		{"useTicketCache": "true", "ticketCache": users.Kinit(t, "carol", keytab)},
	} {
		profile := must.Get(kerberos.ReadProfile(servers.Config))(t)
		source := must.Get(kerberos.UserTickets(options, profile))(t)
		ticket := must.Get(source(principal))(t)
		assert.Equal(t, "carol@CORP.COM", must.Get(exchange(service, ticket, time.Now()))(t))
		_, err := source("zookeeper/own.corp.com")
		assert.NoError(t, err, "a server in the user's own realm")
	}
}

// If both realms have a service, a user means that of the default realm, and a member its peer.
func TestServiceInTwoRealms(t *testing.T) {
	level.NeedAll(t)
	usual, own := kdctest.Start(t), kdctest.StartRealm(t, "CORP.COM")
	usual.Trust(t, own)
	profile := must.Get(kerberos.ReadProfile(usual.Config))(t)
	keytab := own.AddPrincipal(t, principal)
	member := must.Get(kerberos.ParsePrincipal(principal, "CORP.COM"))(t)

	options := map[string]string{"useKeyTab": "true", "keyTab": keytab, "principal": member.String()}
	service := newService(t, principal, usual.AddPrincipal(t, principal))
	ticket := must.Get(must.Get(kerberos.UserTickets(options, profile))(t)(principal))(t)
	_, err := exchange(service, ticket, time.Now())
	assert.NoError(t, err, "a user")

	login := must.Get(kerberos.NewLogin(profile, keytab, member))(t)
	defer login.Close()
	peer := newService(t, member.String(), keytab)
	_, err = exchange(peer, must.Get(login.Ticket(principal))(t), time.Now())
	assert.NoError(t, err, "a member")
}
