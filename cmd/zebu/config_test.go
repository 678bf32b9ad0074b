package main

import (
	"cmp"
	"encoding/json"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/conf"
	"zebu/internal/sys/exit"
	"zebu/server/configcheck"
	"zebu/server/discovery"
	"zebu/test/harness/tooltest"
	"zebu/test/harness/zoocfg"
)

func TestConfigCheck(t *testing.T) {
	for _, c := range []struct {
		golden string
		args   []string
		code   int
	}{
		{"check.golden", []string{"testdata/zoo.cfg", "-Dzookeeper.snapCount=1", "-Djute.maxbuffer=0x200000"}, 0},
		{"check-given.golden", []string{"--given", "--config", "testdata/zoo.cfg"}, 0},
		{"check-json.golden", []string{"testdata/zoo.cfg", "--given", "-o", "json"}, 0},
		{"check-broken.golden", []string{"testdata/broken.cfg"}, exit.Invalid},
		{"check-default.golden", []string{"--given"}, 0},
	} {
		t.Run(c.golden, func(t *testing.T) {
			out, code := run(t, append([]string{"config", "check", "--other-machine"}, c.args...)...)
			if code != c.code {
				t.Errorf("exit code %d, want %d", code, c.code)
			}
			if c.golden == "check.golden" {
				out = withoutPlainDefaults(t, out)
			}
			tooltest.Golden(t, c.golden, out)
		})
	}
}

// withoutPlainDefaults checks that a table lists all settings, and removes the padding and the rows
// that only repeat a default. So a new setting does not change the result. The manual has the
// defaults, and package conf tests it.
func withoutPlainDefaults(t *testing.T, out string) string {
	out = regexp.MustCompile(`(\S)  +`).ReplaceAllString(out, "$1  ")
	for _, v := range conf.Default().Values() {
		assert.True(t, strings.Contains(out, "\n"+v.Key+"  "), "%s is not listed", v.Key)
		out = strings.Replace(out, "\n"+v.Key+"  "+cmp.Or(v.Value, "-")+"  default\n", "\n", 1)
	}
	return out
}

func TestConfigCheckBrokenJSON(t *testing.T) {
	out, code := run(t, "config", "check", "--other-machine", "testdata/broken.cfg", "-o", "json")
	assert.Equal(t, exit.Invalid, code)
	var r configcheck.Report
	require.NoError(t, json.NewDecoder(strings.NewReader(out)).Decode(&r))
	assert.False(t, r.Valid)
	require.Len(t, r.Errors, 2)
	assert.Equal(t, "tickTime", r.Errors[0].Key)
	assert.Equal(t, "testdata/broken.cfg:4", r.Errors[1].Source)
}

func TestInvocations(t *testing.T) {
	for _, c := range []struct {
		args string
		code int
		want string
	}{
		{"server --nonsense", exit.Invalid, "unknown flag: --nonsense\nSee 'zebu server --help'."},
		{"server 1 2 3 4 5", exit.Invalid, "at most 4"},
		{"server --config a b", exit.Invalid, "--config a cannot be combined with arguments: b"},
		{"server /nowhere/zoo.cfg", exit.Invalid, "no such file"},
		{"server port /data", exit.Invalid, "argument 1: clientPort=port: expected a port number"},
		{"server --log-level loud", exit.Invalid, "--log-level loud: expected debug, info, warn or error"},
		{"server --log-format xml", exit.Invalid, "--log-format xml: expected console or json"},
		{"config check -o xml", exit.Invalid, "--output xml: expected text or json"},
		{"config default", 0, "clientPort=2181\n"},
		{"version", 0, "ZooKeeper version told to clients: 3.9.7\n"},
		{"--version", 0, "ZooKeeper version told to clients: 3.9.7\n"},
		{"server --help", 0, "zebu server /etc/zookeeper/zoo.cfg"},
	} {
		t.Run(c.args, func(t *testing.T) {
			out, code := run(t, strings.Fields(c.args)...)
			if code != c.code || !strings.Contains(out, c.want) {
				t.Errorf("exit code %d, want %d and %q:\n%s", code, c.code, c.want, out)
			}
		})
	}
}

// TestConfigCheckWarnsAboutAccess opens no port.
func TestConfigCheckWarnsAboutAccess(t *testing.T) {
	const (
		plain     = "clientPort=2181 "
		loopback  = plain + "clientPortAddress=127.0.0.1 "
		secure    = "secureClientPort=2281 ssl.keyStore.location=/a ssl.trustStore.location=/a "
		sasl      = plain + "sessionRequireClientSASLAuth=true authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider "
		discovery = "discovery.httpPort=8500 discovery.from.1=curator:/services admin.enableServer=false "
		password  = "need the password of super"
		shows     = "discovery exposes"
	)
	for lines, want := range map[string]string{
		plain:                                   password,
		plain + "admin.serverAddress=127.0.0.1": password,
		plain + "DigestAuthenticationProvider.superDigest=super:D/InIHSb7yEEbrWz8b9l71RjZJU=": password,
		plain + "zebu.admin.superOnly=false":                                                  password,
		plain + "zebu.admin.anonymous=allow":                                                  "",
		plain + "admin.enableServer=false zebu.admin.superOnly=false":                         "",
		plain + "admin.enableServer=false":                                                    "",
		plain + discovery:                                                                     "",
		secure + discovery:                                                                    shows,
		sasl + discovery:                                                                      shows,
		secure + loopback + discovery + "discovery.address=0.0.0.0":                           shows,
	} {
		file := zoocfg.WriteSettings(t, lines)
		out, _ := run(t, "config", "check", "--other-machine", "--given", file)
		for _, text := range []string{password, shows} {
			if !strings.Contains(out, "Valid") || strings.Contains(out, text) != (text == want) {
				t.Errorf("%s: want the warning %q:\n%s", lines, want, out)
			}
		}
	}
}

// Package discovery must know all layouts that the configuration accepts.
func TestDiscoveryLayouts(t *testing.T) {
	for _, layout := range conf.DiscoveryLayouts {
		assert.True(t, discovery.IsLayout(layout), "%s is unknown", layout)
	}
}
