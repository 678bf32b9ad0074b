package kerberos

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/test/harness/freeport"
)

func TestLoginErrors(t *testing.T) {
	dir := t.TempDir()
	keytab, krb5conf := filepath.Join(dir, "zk.keytab"), filepath.Join(dir, "krb5.conf")
	writeKeytab(t, keytab, zk1Key)
	_, err := ReadProfile(krb5conf)
	checkError(t, err, "no such file")

	port, err := freeport.Next()
	require.NoError(t, err)
	text := fmt.Sprintf(`[libdefaults]
udp_preference_limit = 1
[realms]
EXAMPLE.COM = {
  kdc = 127.0.0.1:%d
}
`, port)
	require.NoError(t, os.WriteFile(krb5conf, []byte(text), 0o600))
	profile, err := ReadProfile(krb5conf)
	require.NoError(t, err)
	_, err = NewLogin(profile, keytab, zk2)
	checkError(t, err, "has no key for zookeeper/zk2.example.com@EXAMPLE.COM")
	l, err := NewLogin(profile, keytab, zk1)
	require.NoError(t, err)
	defer l.Close()
	_, err = l.Ticket("zookeeper/zk2.example.com")
	checkError(t, err, "kerberos: get a ticket for zookeeper/zk2.example.com as "+
		"zookeeper/zk1.example.com@EXAMPLE.COM: check that the KDC in krb5.conf is running")
	require.NoError(t, os.Remove(keytab))
	_, err = l.Ticket("zookeeper/zk2.example.com")
	checkError(t, err, "keytab of zookeeper/zk1.example.com@EXAMPLE.COM: stat")
}
