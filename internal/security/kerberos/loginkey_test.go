package kerberos

import (
	"testing"

	"zebu/internal/dev/level"
	"zebu/internal/security/kerberos/kdctest"
)

// TestLoginUsesHighestVersion logs in with a keytab whose keys were written within the same second.
func TestLoginUsesHighestVersion(t *testing.T) {
	level.NeedAll(t)
	t.Parallel()
	const name = "quorum/localhost"
	kdc := kdctest.Start(t)
	keytab := kdc.AddPrincipal(t, name)
	kdc.ChangeKey(t, name, keytab)
	profile, err := ReadProfile(kdc.Config)
	if err != nil {
		t.Fatal(err)
	}
	l, err := NewLogin(profile, keytab, Principal{"quorum", "localhost", kdctest.Realm})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if _, err := l.Ticket(name); err != nil {
		t.Error(err)
	}
}
