package kerberos_test

import (
	"slices"
	"testing"

	"zebu/internal/access/jaas"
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
		{"unknown", `useKeyTab=true keyTab="/etc/zk.keytab" principal="zookeeper/zk1.example.com" keytab=x Debug=true`, "", []string{"Debug", "keytab"}},
		{"ticket cache", `useTicketCache=true`, "useKeyTab=true is missing", nil},
		{"no keytab", `useKeyTab=true principal=zookeeper`, "keyTab=", nil},
		{"no principal", `useKeyTab=true keyTab=zk`, "principal=", nil},
		{"wildcard", `useKeyTab=true keyTab=zk principal="a/b/c"`, "3 parts", nil},
	} {
		const class = "com.sun.security.auth.module.Krb5LoginModule"
		text := "Server { " + class + " required " + tt.options + "; };"
		f, err := jaas.Parse("jaas.conf", []byte(text))
		if err != nil {
			t.Fatal(err)
		}
		o, err := kerberos.ReadOptions(f["Server"][0].Options, "EXAMPLE.COM")
		checkError(t, err, tt.err)
		if err != nil {
			continue
		}
		if o.Keytab != "/etc/zk.keytab" || o.Principal != zk1 || !slices.Equal(o.Unknown, tt.unknown) {
			t.Errorf("%s: %+v", tt.name, o)
		}
	}
}

func TestDefaultRealm(t *testing.T) {
	for text, want := range map[string]string{
		"": "",
		"includedir /etc/krb5.conf.d/\n[logging]\ndefault_realm = NO\n[libdefaults]\n# default_realm = NO\n  default_realm = EXAMPLE.COM\r\n[realms]": "EXAMPLE.COM",
		"[libdefaults]\ndefault_realm=\"A.B\"": "A.B",
	} {
		if got := kerberos.DefaultRealm([]byte(text)); got != want {
			t.Errorf("%q: %q, want %q", text, got, want)
		}
	}
}
