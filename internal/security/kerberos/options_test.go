package kerberos_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/conf/jaas"
	"zebu/internal/security/kerberos"
)

func TestReadOptions(t *testing.T) {
	zk1 := kerberos.Principal{Name: "zookeeper", Host: "zk1.example.com", Realm: "EXAMPLE.COM"}
	for _, tt := range []struct {
		name, options, err string
		unknown            []string
	}{
		{"as documented", `useKeyTab=true keyTab="/etc/zk.keytab" storeKey=true useTicketCache=false principal="zookeeper/zk1.example.com@EXAMPLE.COM"`, "", nil},
		{"default realm", `useKeyTab=true keyTab="FILE:/etc/zk.keytab" principal="zookeeper/zk1.example.com"`, "", nil},
		{"URL", `useKeyTab=true keyTab="file:///etc/zk.keytab" principal="zookeeper/zk1.example.com"`, "", nil},
		{"short URL", `useKeyTab=true keyTab="file:/etc/zk.keytab" principal="zookeeper/zk1.example.com"`, "", nil},
		{"comment with one slash", `useKeyTab=true keyTab="any:file:/etc/zk.keytab" / debug=true;` + "\n" + `principal="zookeeper/zk1.example.com"`, "", nil},
		{"unknown", `useKeyTab=true keyTab="/etc/zk.keytab" principal="zookeeper/zk1.example.com" keytab=x Debug=true`, "", []string{"Debug", "keytab"}},
		{"ticket cache", `useTicketCache=true`, "useKeyTab=true is missing", nil},
		{"no keytab", `useKeyTab=true principal=zookeeper`, "keyTab=", nil},
		{"no principal", `useKeyTab=true keyTab=zk`, "principal=", nil},
		{"wildcard", `useKeyTab=true keyTab=zk principal="a/b/c"`, "3 parts", nil},
	} {
		const class = "com.sun.security.auth.module.Krb5LoginModule"
		text := "Server { " + class + " required " + tt.options + "; };"
		f, err := jaas.Parse("jaas.conf", []byte(text))
		require.NoError(t, err)
		o, err := kerberos.ReadOptions(f["Server"][0].Options, &kerberos.Profile{DefaultRealm: "EXAMPLE.COM"})
		checkError(t, err, tt.err)
		if err != nil {
			continue
		}
		if o.Keytab != "/etc/zk.keytab" || o.Principal != zk1 || !slices.Equal(o.Unknown, tt.unknown) {
			t.Errorf("%s: got %+v, want the keytab /etc/zk.keytab, the principal %v and unknown %q",
				tt.name, o, zk1, tt.unknown)
		}
	}
}
