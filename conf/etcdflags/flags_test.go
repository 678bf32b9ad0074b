package etcdflags

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/conf"
)

var update = flag.Bool("update", false, "write docs/reference/etcd-flags.md")

func load(args []string, environ ...string) (*Flags, *conf.Config, error) {
	f, err := Parse(args, environ)
	if err != nil {
		return nil, nil, err
	}
	f.Server.DataDir = f.DataDir
	c, err := conf.LoadEtcdMember(f.Server)
	return f, c, err
}

func file(t *testing.T, content string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	require.NoError(t, os.WriteFile(path, []byte(content), 0o600))
	return path
}

func requireWarnings(t *testing.T, f *Flags, want ...string) {
	t.Helper()
	for _, text := range want {
		if len(f.Warnings) != len(want) || !strings.Contains(fmt.Sprint(f.Warnings), text) {
			t.Fatalf("warnings %q, expected %q", f.Warnings, want)
		}
	}
}

func TestDefaults(t *testing.T) {
	f, c, err := load(nil)
	require.NoError(t, err)
	assert.Equal(t, "default.etcd", f.DataDir)
	assert.Equal(t, "default=http://localhost:2380", f.InitialCluster.String())
	assert.Nil(t, f.Warnings)
	assert.Empty(t, c.Ports())
	assert.Empty(t, c.Warnings())
	assert.True(t, c.Log.ForceSync)
	assert.Equal(t, "5m0s", c.Snapshot.PurgeInterval.String(), "see server.etcdPurgeInterval")
	assert.EqualValues(t, 64000<<10, c.Log.SizeLimit)
}

func TestFlagsAndVariables(t *testing.T) {
	f, c, err := load(strings.Fields("-name a --experimental-watch-progress-notify-interval=5s --pre-vote "+
		"--experimental-initial-corrupt-check=true --unsafe-no-fsync --cert-file= --election-timeout 3000"),
		"ETCD_NAME=b", "ETCD_SNAPSHOT_COUNT=77", "ETCD_ROOT_PASSWORD=secret", "ETCD_VERSION=3.6", "ETCD_CORS=")
	require.NoError(t, err)
	assert.Equal(t, "a", f.Name)
	assert.Equal(t, 5*time.Second, c.Etcd.ProgressInterval)
	assert.Equal(t, 77, c.Snapshot.Count)
	assert.False(t, c.Log.ForceSync)
	assert.Equal(t, 6000, int(c.TickTime)*c.Quorum.SyncLimit)
	assert.NotContains(t, fmt.Sprint(f.Warnings), "secret")
	requireWarnings(t, f, "because --name is set", "ETCD_ROOT_PASSWORD",
		"always compare their keys")
}

func TestEmptyHostWhitelist(t *testing.T) {
	f, _, err := load([]string{"--host-whitelist="})
	require.NoError(t, err)
	require.Len(t, f.HostWhitelist, 1)
	assert.Empty(t, f.HostWhitelist[0])
}

func TestConfigFile(t *testing.T) {
	f, c, err := load([]string{"--name=flag"}, "ETCD_CONFIG_FILE="+file(t, `
name: file
wal-dir:
watch-progress-notify-interval: 5000000000
log-outputs: [stderr, stdout]
listen-peer-urls: https://127.0.0.1:1
client-transport-security:
peer-transport-security: {cert-file: c, key-file: k, client-cert-auth: yes, allowed-cn: [a, b]}
kind: x
`))
	require.NoError(t, err)
	assert.Equal(t, "file", f.Name)
	assert.Equal(t, 5*time.Second, c.Etcd.ProgressInterval)
	require.Len(t, f.LogOutputs, 2)
	assert.True(t, f.PeerTLS.ClientCertAuth)
	assert.Len(t, f.PeerTLS.Policy.AllowedCNs, 2)
	requireWarnings(t, f, "no effect with --config-file", "file:9: kind")
}

func TestInvalidInput(t *testing.T) {
	for arg, want := range map[string]string{
		"--kind=a":                                    "not defined",
		"gateway":                                     "not a valid flag",
		"--client-cert-auth=maybe":                    "true or false",
		"--snapshot-count=-1":                         "expected a number",
		"--quota-backend-bytes=8GB":                   "--quota-backend-bytes",
		"--heartbeat-interval=0":                      "from 1 to",
		"--election-timeout=100":                      "from 500 to",
		"--listen-client-urls=,":                      "no valid URLs",
		"--listen-client-urls=https://127.0.0.1:1":    "--cert-file",
		"--listen-peer-urls=https://127.0.0.1:1":      "--peer-cert-file",
		"--listen-peer-urls=unix://localhost:1":       "peers cannot use Unix sockets",
		"--initial-cluster=a":                         "NAME=URL",
		"--initial-cluster-state=old":                 "new or existing",
		"--cipher-suites=NONE":                        "NONE",
		"--tls-min-version=TLS1.0":                    "TLS1.2",
		"--listen-metrics-urls=https://127.0.0.1:1":   "but --cert-file is not set",
		"--config-file=" + file(t, "name: {a: b}"):    "name:",
		"--config-file=" + file(t, "ETCD_NAME=a"):     "line 1",
		"--zookeeper-config=" + file(t, "dataDir=/a"): "remove the key",
	} {
		_, _, err := load([]string{arg})
		assert.ErrorContains(t, err, want, arg)
	}
}

const docsHead = `# etcd's flags

<!-- Written by go test ./conf/etcdflags -update from the table of flags; do not edit. -->

This page lists what [zebu etcd](../etcd.md#starting-with-etcds-flags) does with each flag of
etcd 3.6.
Where etcd also accepts a flag with the prefix "experimental-", zebu does too.

## Supported flags

` + "`zebu etcd --help`" + ` gives their defaults.

`

const docsSettings = `.

Others have an equivalent in zoo.cfg:

| flag | setting |
|---|---|
`

const docsMiddle = `
## Ignored flags

zebu logs a warning with the reason, unless the flag has the value that is shown here.

| flags | reason |
|---|---|
`

func TestDocs(t *testing.T) {
	const path = "../../docs/reference/etcd-flags.md"
	var names []string
	var rows string
	for _, d := range supported {
		if d.key == "" {
			names = append(names, "`--"+d.name+"`")
		} else {
			rows += fmt.Sprintf("| `--%s` | `%s` |\n", d.name, d.key)
		}
	}
	want := docsHead + strings.Join(names, ",\n") + docsSettings + rows + docsMiddle
	for _, group := range ignored {
		want += fmt.Sprintf("| `--%s` | %s |\n", strings.ReplaceAll(group.flags, " ", "`, `--"), group.reason)
	}
	if *update {
		os.WriteFile(path, []byte(want), 0o644)
	}
	got, err := os.ReadFile(path)
	assert.Equal(t, want, string(got),
		"%s is out of date (%v): go test ./conf/etcdflags -update", path, err)
}
