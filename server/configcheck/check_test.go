package configcheck

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/conf"
	"zebu/test/harness/need"
	"zebu/test/harness/zoocfg"
)

func TestWarnsOfWordsThatBypassACLs(t *testing.T) {
	for words, want := range map[string]bool{"mntr,cons": true, "mntr": false} {
		o := conf.Options{
			Args:   []string{"0", t.TempDir()},
			Define: []string{"zookeeper.admin.enableServer=false", "zookeeper.4lw.commands.whitelist=" + words},
		}
		for _, r := range []*Result{Check(o), CheckForOtherMachine(o)} {
			got := fmt.Sprint(r.Config.Warnings())
			assert.Equal(t, want, strings.Contains(got, "whitelist: allows cons"), got)
		}
	}
}

func TestMisspeltRestrictionIsAnErrorForOtherMachine(t *testing.T) {
	o := conf.Options{Args: []string{"0", t.TempDir()}, Define: []string{"zookeeper.sslQuorom=true"}}
	assert.ErrorContains(t, CheckForOtherMachine(o).Err(), "did you mean sslQuorum")
}

func TestJavaEnvIsNoErrorForOtherMachine(t *testing.T) {
	need.Unix(t, "symbolic links")
	dir := t.TempDir()
	for name, text := range map[string]string{
		"zoo.cfg":  "dataDir=/srv/zk\nclientPort=2181\n",
		"java.env": `[ -f /x ] && SERVER_JVMFLAGS="-Dzookeeper.ssl.keyStore.password=x $(cat /x)"`,
	} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	require.NoError(t, os.Symlink("zookeeper-env.sh", filepath.Join(dir, "zookeeper-env.sh")))
	r := CheckForOtherMachine(conf.Options{
		File: filepath.Join(dir, "zoo.cfg"),
		Env:  func(string) string { return "" },
	})
	require.Len(t, r.Config.StartErrors(), 2)
	assert.NoError(t, r.Err())
}

func TestMissingPasswordOfSuperIsAWarning(t *testing.T) {
	const warning, note = "is not set, but the", "a note"
	const digest = "DigestAuthenticationProvider.superDigest=super:D/InIHSb7yEEbrWz8b9l71RjZJU="
	for settings, want := range map[string]string{
		"":     warning,
		digest: note,
		"X509AuthenticationProvider.superUser=CN=admin":       note,
		"zebu.admin.superOnly=false":                          note,
		"zebu.admin.anonymous=allow":                          "",
		"admin.enableServer=false":                            "",
		"admin.enableServer=false " + digest:                  "",
		"admin.enableServer=false zebu.admin.superOnly=false": "",
	} {
		file := zoocfg.WriteSettings(t, "clientPort=0 admin.serverAddress=127.0.0.1 admin.serverPort=0 "+settings)
		for _, r := range []*Result{Check(conf.Options{File: file}), CheckForOtherMachine(conf.Options{File: file})} {
			assert.Equal(t, want == warning, strings.Contains(fmt.Sprint(r.Config.Warnings()), warning), settings)
			assert.Equal(t, want == note, AdminPasswordNote(r.Config) != "", settings)
		}
	}
}
