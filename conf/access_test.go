package conf

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestAnonymousAccess(t *testing.T) {
	const anonymous, superOnly = AnonymousKey + "=", SuperOnlyKey + "="
	for _, tt := range []struct {
		lines, policy string
		superOnly     bool
		warning       string
	}{
		{"", AnonymousDeny, true, ""},
		{superOnly + "false", AnonymousDeny, false, ""},
		{anonymous + "auto", AnonymousAuto, true, ""},
		{anonymous + "allow", AnonymousAllow, false, ""},
		{anonymous + "allow " + superOnly + "false", AnonymousAllow, false, ""},
		{anonymous + "allow " + superOnly + "true", AnonymousDeny, true, "this means deny"},
		{anonymous + "owner", AnonymousDeny, true, "this means deny"},
		{anonymous + "allow " + anonymous + "owner", AnonymousDeny, true, "this means deny"},
	} {
		c := mustLoad(t, base+strings.ReplaceAll(tt.lines, " ", "\n"), Options{})
		assert.Equal(t, tt.policy, c.Admin.Anonymous, tt.lines)
		assert.Equal(t, tt.superOnly, c.Admin.SuperOnly, tt.lines)
		assert.Contains(t, warningOf(c, AnonymousKey), tt.warning, tt.lines)
	}
}

// People begin their own files with the text of the built-in one, and then change the addresses.
func TestOnlyTheBuiltInConfigurationShowsData(t *testing.T) {
	assert.Equal(t, AnonymousAuto, Default().Admin.Anonymous)
	assert.Equal(t, AnonymousDeny, mustLoad(t, DefaultText(), Options{}).Admin.Anonymous)
}

func TestTextHasNoComments(t *testing.T) {
	c := mustLoad(t, "# password=old\n"+base+"  ! older\r\ntickTime=77\n#last", Options{})
	assert.Equal(t, base+"tickTime=77\n", c.Text)
}

func TestLoopbackAddresses(t *testing.T) {
	for host, want := range map[string]bool{
		"127.0.0.2":         true,
		"::1%lo":            true,
		"LocalHost.":        true,
		"":                  false,
		"0.0.0.0":           false,
		"localhost.example": false,
	} {
		assert.Equal(t, want, Address(host, 2181).IsLoopback(), host)
	}
}

func TestDiscoveryWarningDependsOnWhoReachesThePlainPort(t *testing.T) {
	const common = "secureClientPort=2281 ssl.keyStore.location=/a ssl.trustStore.location=/a " +
		"discovery.httpPort=8500 discovery.from.1=curator:/services "
	for lines, warns := range map[string]bool{
		"clientPortAddress=127.0.0.1 discovery.address=0.0.0.0":   true,
		"clientPortAddress=127.0.0.1 discovery.address=127.0.0.1": false,
		"discovery.address=0.0.0.0":                               false,
	} {
		c := mustLoad(t, base+strings.ReplaceAll(common+lines, " ", "\n"), Options{})
		assert.Equal(t, warns, strings.Contains(warningOf(c, "discovery.httpPort"), "exposes"), lines)
	}
}

func TestWhichValuesAreSecret(t *testing.T) {
	for name, want := range map[string]bool{
		viewersKey:                  true,
		"zookeeper." + viewersKey:   true,
		"ssl.keyStore.passwordPath": false,
		"zebu.derivedPasswords":     false,
		"etcd.authToken":            false,
		"ssl.keyStore.pwd":          true,
		"ssl.keyStorePass":          true,
		"ssl.key.passphrase":        true,
		"ssl.keyStore.psw":          true,
		"ssl.keyStore.pin":          true,
		"ssl.trustStore.pw":         true,
	} {
		assert.Equal(t, want, isSecret(name), name)
	}
}

func TestEmptyKeyThatResemblesNoRestrictionOnlyWarns(t *testing.T) {
	c := mustLoad(t, base+"snapCont=\n", Options{})
	assert.Contains(t, warningOf(c, "snapCont"), "snapCount")
}
