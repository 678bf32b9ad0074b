package connect

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"zebu/internal/client"
	"zebu/internal/security/certs/certstest"
)

const secureProperty = "zookeeper.client.secure=true"

// waysToAskForTLS returns options for each flag that asks for TLS.
func waysToAskForTLS(t *testing.T) map[string]Options {
	root := certstest.Authority(t, "root")
	certs := certstest.Dir(t, certstest.Client(t, root, "joe"), root)
	properties := filepath.Join(t.TempDir(), "client.properties")
	if err := os.WriteFile(properties, []byte(secureProperty), 0o600); err != nil {
		t.Fatal(err)
	}
	return map[string]Options{
		"--cacert":               {TLS: client.TLSSettings{CACert: certs}},
		"--cert":                 {TLS: client.TLSSettings{Cert: certs}},
		"--client-configuration": {Properties: properties},
	}
}

func TestCredentialsForHTTPBesideFlagsForTLS(t *testing.T) {
	for flag, o := range waysToAskForTLS(t) {
		o.AdminServers = []string{"127.0.0.1:1"}
		if newTarget(t, o).allowsHTTP() {
			t.Errorf("%s: an argument without a scheme means HTTP", flag)
		}
		o.AdminServers = []string{"https://127.0.0.1:2,http://127.0.0.1:1"}
		if warnings := newTarget(t, o).Warnings; warnings != nil {
			t.Errorf("%s without a secret: %q", flag, warnings)
		}

		withAuth, withUser := o, o
		withAuth.Auth, withUser.EtcdUser = []string{"digest:a:b"}, "a:b"
		for _, o := range []Options{withAuth, withUser} {
			want := []string{"http://127.0.0.1:1 gets the credentials without TLS"}
			if got := newTarget(t, o).Warnings; !slices.Equal(got, want) {
				t.Errorf("%s with %q %q: warnings %q", flag, o.Auth, o.EtcdUser, got)
			}
			o.Servers, o.AdminServers = o.AdminServers, nil
			_, err := o.Target()
			if err == nil || !strings.Contains(err.Error(), "http://127.0.0.1:1 would get") {
				t.Errorf("%s with %q %q: %v", flag, o.Auth, o.EtcdUser, err)
			}
		}
	}
}

// The properties in the environment are for client ports, and say nothing about AdminServers.
func TestArgumentsChooseHTTPWithoutFlagsForTLS(t *testing.T) {
	t.Setenv("JVMFLAGS", "")
	t.Setenv("CLIENT_JVMFLAGS", "-D"+secureProperty)
	for _, arg := range []string{"127.0.0.1:1", "http://127.0.0.1:1,https://127.0.0.1:2"} {
		o := Options{AdminServers: []string{arg}, Auth: []string{"digest:a:b"}}
		if target, err := o.Target(); err != nil || !target.names[0].plainAdmin {
			t.Errorf("%s does not mean HTTP: %v", arg, err)
		}
	}
}
