package conf

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const enforceFlags = "-Dzookeeper.enforce.auth.enabled=true -Dzookeeper.enforce.auth.schemes=digest"

// envDir writes a zoo.cfg and other files, and returns options to load it.
func envDir(t *testing.T, files, env map[string]string) Options {
	dir := t.TempDir()
	file := filepath.Join(dir, "zoo.cfg")
	err := os.WriteFile(file, []byte("clientPort=2181\ndataDir="+dir), 0o600)
	for name, text := range files {
		path := filepath.Join(dir, name)
		err = errors.Join(err, os.MkdirAll(filepath.Dir(path), 0o700),
			os.WriteFile(path, []byte(text), 0o600))
	}
	require.NoError(t, err)
	return Options{File: file, Env: func(name string) string { return env[name] }}
}

func loadValid(t *testing.T, o Options) *Config {
	t.Helper()
	c, err := Load(o)
	require.NoError(t, err)
	return c
}

func TestEnvFileIsObeyed(t *testing.T) {
	for _, text := range []string{
		`SERVER_JVMFLAGS="%"`,
		"#!/bin/sh\r\nexport JVMFLAGS='-Xmx1g %' # it's a comment\r\n",
		"A=\"%\"; export A\nSERVER_JVMFLAGS=\"${SERVER_JVMFLAGS:-} \\\n  $A\"\nexport A",
		"export A=1 JVMFLAGS=-Xmx1g\nJVMFLAGS+=\" % -Da=$ZOOCFGDIR/b\"\n",
	} {
		for _, name := range []string{"java.env", "zookeeper-env.sh"} {
			files := map[string]string{name: strings.Replace(text, "%", enforceFlags, 1)}
			c := loadValid(t, envDir(t, files, nil))
			src := c.SourceOf("enforce.auth.enabled")
			assert.True(t, c.Auth.Enforce, "%q", files[name])
			assert.Equal(t, name, filepath.Base(src.File), "%q", files[name])
			assert.Empty(t, c.StartErrors(), "%q", files[name])
		}
	}
}

// TestEnvFileStopsTheStart also follows each way of the advice.
func TestEnvFileStopsTheStart(t *testing.T) {
	const assign = `SERVER_JVMFLAGS="` + enforceFlags + `"`
	marker := filepath.Join(t.TempDir(), "has run")
	for _, files := range []map[string]string{
		{"java.env": "if true; then\n" + assign + "\nfi"},
		{"java.env": "touch '" + marker + "'\n" + assign},
		{"java.env": `JVMFLAGS="-Da=$(hostname) ` + enforceFlags + `"`},
		{"java.env": `JVMFLAGS="-Dpassword=$UNKNOWN ` + enforceFlags + `"`},
		{"java.env": `export JAVA_TOOL_OPTIONS="` + enforceFlags + `"`},
		{"java.env": `. "$ZOOCFGDIR/more"`, "more": assign + "\n. ./java.env"},
		{"java.env": `. "$(dirname "$0")/sec.env"`, "sec.env": assign},
		{"java.env": `for f in $ZOOCFGDIR/sec*.env; do . $f; done`, "sec.env": assign},
		{"java.env": `. "$(dirname "$0")/security.conf"`, "security.conf": assign},
		{"java.env": `for f in $ZOOCFGDIR/env.d/*.sh; do . $f; done`, "env.d/sec.sh": assign},
		{
			"java.env": `. "$(dirname "$0")/sec.sh"; JVMFLAGS=$SEC`,
			"sec.sh":   `SEC="` + enforceFlags + `"`,
		},
		{"environment": `JAVA_OPTS="` + enforceFlags + `"`},
	} {
		o := envDir(t, files, nil)
		got := fmt.Sprint(loadValid(t, o).StartErrors())
		assert.Contains(t, got, "enforce.auth.enabled: this security", "%q", files)
		withFlags := o
		withFlags.Define = strings.Fields(strings.ReplaceAll(enforceFlags, "-D", ""))
		removed := map[string]string{}
		for name, text := range files {
			removed[name] = strings.ReplaceAll(text, enforceFlags, "")
		}
		for _, o := range []Options{
			withFlags,
			envDir(t, files, map[string]string{"SERVER_JVMFLAGS": enforceFlags}),
			envDir(t, removed, nil),
		} {
			assert.Empty(t, loadValid(t, o).StartErrors(), "%q after the advice", files)
		}
	}
	_, err := os.Stat(marker)
	assert.Error(t, err, "the file has been run")
}

func TestEnvFileThatHasBeenRun(t *testing.T) {
	const text = `if true; then export _JAVA_OPTIONS="` + enforceFlags + `"; fi`
	files := map[string]string{"java.env": text}
	env := map[string]string{}
	o := envDir(t, files, env)
	env[sourcedVariable] = filepath.Dir(o.File)
	c := loadValid(t, o)
	assert.Empty(t, c.StartErrors())
	assert.Empty(t, c.Warnings())
	env["_JAVA_OPTIONS"] = enforceFlags
	c = loadValid(t, o)
	assert.True(t, c.Auth.Enforce, "the options that Java reads are not in effect")
	assert.Empty(t, c.StartErrors(), "the options that Java reads are not in effect")
	env["JAVA_OPTS"], env["_JAVA_OPTIONS"] = enforceFlags, ""
	assert.NotEmpty(t, loadValid(t, o).StartErrors(),
		"options that only other scripts read are ignored")
}

func TestEnvFileWithoutRestrictions(t *testing.T) {
	for text, warning := range map[string]string{
		"# JVMFLAGS=" + enforceFlags + "\nJVMFLAGS=-Xmx1g":      "",
		`CLIENT_JVMFLAGS="` + enforceFlags + `"`:                "",
		"ulimit -n 9\nCLIENT_JVMFLAGS=\"" + enforceFlags + `"`:  "needs a shell",
		"ulimit -n 9 # " + enforceFlags:                         "needs a shell",
		"JVMFLAGS=-Dzookeeper.skipACL=yes":                      "is not in effect",
		"JVMFLAGS=-Dzookeeper.snapCount=5000":                   "SERVER_JVMFLAGS overrides it",
		`SERVER_JVMFLAGS="$SERVER_JVMFLAGS -Djute.maxbuffer=9"`: "",
	} {
		env := map[string]string{"SERVER_JVMFLAGS": "-Dzookeeper.snapCount=700"}
		c := loadValid(t, envDir(t, map[string]string{"java.env": text}, env))
		assert.False(t, c.Auth.Enforce, "%q", text)
		assert.False(t, c.Tree.SkipACL, "%q", text)
		assert.Equal(t, 700, c.Snapshot.Count, "%q", text)
		assert.Empty(t, c.StartErrors(), "%q", text)
		got := fmt.Sprint(c.Warnings())
		if !strings.Contains(got, warning) || (warning == "" && len(c.Warnings()) > 0) {
			t.Errorf("%q: warnings %s, want %q", text, got, warning)
		}
	}
}

func TestScriptOfClientIsNotTakenForAnInclude(t *testing.T) {
	o := envDir(t, map[string]string{
		"java.env":   `. "$UNKNOWN/heap.sh"`,
		"cli-tls.sh": "java -Dzookeeper.ssl.keyStore.location=/client ZooKeeperMain",
	}, nil)
	assert.Empty(t, loadValid(t, o).StartErrors())
}

func TestEnvironmentOverridesRestriction(t *testing.T) {
	const on, off = "-Dzookeeper.audit.enable=true", "-Dzookeeper.audit.enable=false"
	for _, test := range []struct {
		file, variable string
		stops          bool
	}{
		{"SERVER_JVMFLAGS=" + on, "SERVER_JVMFLAGS", true},
		{"JVMFLAGS=" + on, "JVMFLAGS", true},
		{"SERVER_JVMFLAGS=" + on, "JVMFLAGS", false}, // as with ZooKeeper's scripts
		{`if true; then SERVER_JVMFLAGS="` + on + `"; fi`, "SERVER_JVMFLAGS", true},
		{`if true; then SERVER_JVMFLAGS="` + off + `"; fi`, "SERVER_JVMFLAGS", false},
	} {
		files := map[string]string{"java.env": test.file}
		o := envDir(t, files, map[string]string{test.variable: off})
		errs := loadValid(t, o).StartErrors()
		assert.Equal(t, test.stops, len(errs) > 0, "%+v: %v", test, errs)
	}
}

func TestJavaRestrictionsOfTLS(t *testing.T) {
	o := envDir(t, map[string]string{
		"zoo.cfg": "dataDir=/data\nsecureClientPort=2281\nssl.keyStore.location=/keys",
	}, nil)
	const only13 = protocolsProperty + "=TLSv1.3"
	for defines, refused := range map[string]bool{
		"":                            false,
		revocationProperty + "=true":  false,
		revocationProperty + "=false": false,
		only13:                        true,
		only13 + " zookeeper.ssl.enabledProtocols=TLSv1.3": false,
	} {
		o.Define = strings.Fields(defines)
		errs := loadValid(t, o).StartErrors()
		assert.Equal(t, refused, len(errs) > 0, "%s: %v", defines, errs)
	}
}

func TestMisspeltRestrictionStopsTheStart(t *testing.T) {
	for line, stops := range map[string]bool{
		"etcd.trustedCaFile=/a":     true,
		"zebu.admin.sockt=false":    true,
		"admin.anonymous=deny":      false,
		"etcd.caFile=/a":            true,
		"etcd.maxTxnOp=5":           false,
		"zebu.admin.anonymous=deny": false,

		"sslQuorom=true":                    true,
		"sslquorum=TRUE":                    true,
		"ssl.quorum=true":                   true,
		"ssl.quorum.ocps=true":              true,
		"sessionRequireClientSASLAuht=true": true,
		"admin.enableSever=false":           true,
		"admin.enableSever=true":            false,
		"sslQuorom=false":                   false,
		"sslQuorom=true\nsslQuorum=false":   false,
		"zookeeper.sslQuorum=true":          false,
		"sslQuorumReloadCertFiles=true":     false,
		"ssl.crl.enable=true":               false,
		"ssl.acl=true":                      false,
		"enforce.quota.enabled=true":        false,
		"quorum.auth.enableTls=true":        false,
		"tcpKeepAliv=true":                  false,
	} {
		path := filepath.Join(t.TempDir(), "zoo.cfg")
		require.NoError(t, os.WriteFile(path, []byte("clientPort=2181\ndataDir=/d\n"+line), 0o600))
		c := loadValid(t, Options{File: path, Env: func(string) string { return "" }})
		errs := c.StartErrors()
		assert.Equal(t, stops, len(errs) > 0, "%s: %v", line, errs)
	}
}

func TestOptionsThatAreNotInEffectAreNamed(t *testing.T) {
	const flags = `"-Xmx1g -Djute.maxbuffer=4194304 -Dzookeeper.log.dir=/l -Dfile.encoding=UTF-8"`
	const dir = "etc/zookeeper/conf/"
	for name, text := range map[string]string{
		dir + "environment":      "JAVA_OPTS=" + flags,
		"etc/default/zookeeper":  "JAVA_OPTS=" + flags,
		dir + "java.env":         "export JAVA_TOOL_OPTIONS=" + flags,
		dir + "zookeeper-env.sh": "if true; then JVMFLAGS=" + flags + "; fi",
	} {
		o := envDir(t, map[string]string{name: text, dir + "zoo.cfg": "clientPort=1\ndataDir=/d"}, nil)
		o.File = filepath.Join(filepath.Dir(o.File), dir, "zoo.cfg")
		got := fmt.Sprint(loadValid(t, o).Warnings())
		want := name + ":1: jute.maxbuffer: is not in effect"
		if !strings.Contains(got, want) || strings.Count(got, "is not in effect") != 1 {
			t.Errorf("got %s, want only %q", got, want)
		}
		o.Define = []string{"jute.maxbuffer=4194304"}
		if got := fmt.Sprint(loadValid(t, o).Warnings()); strings.Contains(got, want) {
			t.Errorf("with -D: got %s, want no warning about it", got)
		}
	}
}

func TestDebianDefaultsDoNotStopTheStart(t *testing.T) {
	const file = "etc/zookeeper/conf/zoo.cfg"
	o := envDir(t, map[string]string{
		"etc/default/zookeeper": `JAVA_OPTS="` + enforceFlags + `"`,
		file:                    "clientPort=1\ndataDir=/d",
	}, nil)
	o.File = filepath.Join(filepath.Dir(o.File), file)
	got := fmt.Sprint(loadValid(t, o).Warnings())
	assert.Contains(t, got, "is not in effect")
}
