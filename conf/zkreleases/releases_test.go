package zkreleases

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/conf"
	"zebu/test/harness/must"
)

func TestSince(t *testing.T) {
	for version, want := range map[string]bool{
		"3.4.14":     true,
		"3.6.2":      true,
		"3.6.3":      false,
		"3.7.0":      true,
		"3.7.1":      false,
		"3.10.0":     false,
		"zebu 0.5.0": false,
		"":           false,
	} {
		assert.Equal(t, want, Since{"3.6.3", "3.7.1"}.Lacks(version), version)
	}
}

func TestIsVendorBuild(t *testing.T) {
	for version, want := range map[string]bool{
		"3.4.6-1569965": false,
		"3.4.5--1":      false,
		"3.5.3-beta-8ce24f9e675cbefffb8f21a47e06b42864475a60": false,
		"3.6.3--6401e4ad2087061bc6b9f80dec2d69f2e3c8660a":     false,
		"3.8.0-${mvngit.commit.id}":                           false,
		"3.9.5":                                               false,
		"3.9.5-zebu.0.6.0":                                    false,
		"":                                                    false,
		"3.4.5-cdh5.16.2--1":                                  true,
		"3.4.6-292--1":                                        true,
		"3.4.11-mapr-1808-8d3d5a7":                            true,
		"3.5.5.7.1.7.0-551-1b2c3d4":                           true,
		"3.5.10-amzn-0":                                       true,
	} {
		assert.Equal(t, want, IsVendorBuild(version), version)
		assert.Equal(t, want, IsVendorBuild(version+", built on 02/20/2014 09:09 GMT"), version)
	}
}

func TestNewerSettings(t *testing.T) {
	for _, tt := range []struct{ version, line, want string }{
		{"3.5.8", "sessionRequireClientSASLAuth=true", "sessionRequireClientSASLAuth"},
		{"3.5.9", "sessionRequireClientSASLAuth=true", ""},
		{"3.5.8", "sessionRequireClientSASLAuth=false", ""},
		{"3.6.4", "enforce.auth.enabled=true\nenforce.auth.schemes=ip", "enforce.auth.enabled enforce.auth.schemes"},
		{"3.6.4", "superUser.1=admin", "superUser.1"},
		{"3.5.6", "ssl.enabledProtocols=TLSv1.3", "ssl.enabledProtocols"},
		{"3.5.6", "ssl.ciphersuites=TLS_AES_128_GCM_SHA256", "ssl.ciphersuites"},
		{"3.5.7", "ssl.enabledProtocols=TLSv1.3", ""},
		{"3.9.5", "ssl.quorum.keyStore.keyLocation=/key.pem", "ssl.quorum.keyStore.keyLocation"},
		{"3.4.9", "4lw.commands.whitelist=stat", "4lw.commands.whitelist"},
		{"3.4.9", "4lw.commands.whitelist=*", ""},
		{"3.4.14", "nio.numWorkerThreads=2", ""},
	} {
		file := filepath.Join(t.TempDir(), "zoo.cfg")
		require.NoError(t, os.WriteFile(file, []byte("dataDir=/data\nclientPort=2181\n"+tt.line), 0o600))
		c, _ := conf.Inspect(conf.Options{File: file})
		var keys []string
		for _, s := range NewerSettings(c, tt.version) {
			keys = append(keys, s.Key)
		}
		assert.Equal(t, tt.want, strings.Join(keys, " "), "%+v", tt)
	}
}

func TestManualListsTheChanges(t *testing.T) {
	table := "| Replacing a release before | With zebu |\n|---|---|\n"
	for _, c := range Changes {
		releases := strings.Join(c.Since, " or ")
		if c.from != nil {
			releases += ", from " + c.from[0]
		}
		table += fmt.Sprintf("| %s | %s |\n", releases, c.Text)
	}
	page := string(must.Get(os.ReadFile("../../docs/reference/migration.md"))(t))
	assert.True(t, strings.Contains(strings.ReplaceAll(page, "`", ""), table+"\n"), "expected:\n%s", table)
}
