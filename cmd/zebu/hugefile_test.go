package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/internal/text/textfile"
	"zebu/test/harness/zoocfg"
)

// TestHugeFileIsRefused names a file of another kind wherever a small file belongs.
func TestHugeFileIsRefused(t *testing.T) {
	huge := filepath.ToSlash(filepath.Join(t.TempDir(), "huge"))
	require.NoError(t, os.WriteFile(huge, nil, 0o600))
	require.NoError(t, os.Truncate(huge, textfile.MaxSize+1))
	check := func(settings string, more ...string) []string {
		file := zoocfg.WriteSettings(t, "admin.enableServer=false "+settings)
		return append([]string{"config", "check", file}, more...)
	}
	const port = "clientPort=2181 "
	for _, args := range [][]string{
		{"config", "check", huge},
		{"server", huge},
		check("initLimit=5 syncLimit=2 dynamicConfigFile=" + huge),
		check(port, "-Djava.security.auth.login.config="+huge),
		check("secureClientPort=2281 ssl.keyStore.location=" + huge),
		check(port + "etcd.clientPort=2379 etcd.authToken=jwt,sign-method=RS256,priv-key=" + huge),
		{"cli", "-auth", "@" + huge, "ls", "/"},
		{"cli", "-client-configuration", huge, "ls", "/"},
		{"cli", "-config", huge, "ls", "/"},
		{"lab", "run", huge},
		{"etcd", "--config-file", huge},
	} {
		if out, code := run(t, args...); code == 0 || !strings.Contains(out, "larger than 16 MiB") {
			t.Errorf("%v: got exit code %d, want a refusal with the limit:\n%s", args, code, out)
		}
	}
}
