package kerberos

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/kdctest"
	"zebu/test/harness/level"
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
	require.NoError(t, err)
	l, err := NewLogin(profile, keytab, Principal{"quorum", "localhost", kdctest.Realm})
	require.NoError(t, err)
	defer l.Close()
	_, err = l.Ticket(name)
	assert.NoError(t, err)
}
