package connect

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/client"
	"zebu/test/harness/certstest"
)

const secureProperty = "zookeeper.client.secure=true"

// waysToAskForTLS returns options for each flag that asks for TLS.
func waysToAskForTLS(t *testing.T) map[string]Options {
	root := certstest.Authority(t, "root")
	certs := certstest.Dir(t, certstest.Client(t, root, "joe"), root)
	properties := filepath.Join(t.TempDir(), "client.properties")
	require.NoError(t, os.WriteFile(properties, []byte(secureProperty), 0o600))
	return map[string]Options{
		"--cacert":               {TLS: client.TLSSettings{CACert: certs}},
		"--cert":                 {TLS: client.TLSSettings{Cert: certs}},
		"--client-configuration": {Properties: properties},
	}
}

func TestCredentialsForHTTPBesideFlagsForTLS(t *testing.T) {
	for flag, o := range waysToAskForTLS(t) {
		o.AdminServers = []string{"127.0.0.1:1"}
		assert.False(t, newTarget(t, o).allowsHTTP(),
			"%s: an argument without a scheme means HTTP", flag)
		o.AdminServers = []string{"https://127.0.0.1:2,http://127.0.0.1:1"}
		assert.Nil(t, warningsOf(t, o), "%s without a secret", flag)

		withAuth, withUser := o, o
		withAuth.Auth, withUser.EtcdUser = []string{"digest:a:b"}, "a:b"
		for _, o := range []Options{withAuth, withUser} {
			asServer := o
			asServer.Servers, asServer.AdminServers = o.AdminServers, nil
			for _, o := range []Options{o, asServer} {
				_, err := o.Target()
				assert.ErrorContains(t, err, "http://127.0.0.1:1 would receive", "%s: %+v", flag, o)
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
		target, err := o.Target()
		require.NoError(t, err, "%s does not mean HTTP", arg)
		assert.True(t, target.names[0].plainAdmin, "%s does not mean HTTP", arg)
	}
}

func warningsOf(t *testing.T, o Options) (all []string) {
	o.Warn = func(text string) { all = append(all, text) }
	newTarget(t, o)
	return all
}
