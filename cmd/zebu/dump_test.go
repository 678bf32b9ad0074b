package main

import (
	"strings"
	"testing"

	"zebu/internal/sys/exit"
)

const goldenDir = "../../storage/testdata/apache-3.9.5"

// TestDumpCommands checks the arguments, flags and exit codes of 'zebu snapshot' and 'zebu txnlog'.
// The tests of package dump check the rest.
func TestDumpCommands(t *testing.T) {
	t.Chdir(goldenDir)
	for _, c := range []struct {
		args string
		code int
		want string
	}{
		{"snapshot dump snapshot.18", 0, "node /app 5 bytes acl"},
		{"snapshot dump --data snapshot.18", 0, `node /app 5 bytes "multi"`},
		{"snapshot dump -o json snapshot.18", 0, `{"path":"/app","size":5,"aclID"`},
		{"snapshot dump a b", exit.Invalid, "expected one file"},
		{"snapshot verify snapshot.18 snapshot.0", 0, "snapshot.0: ok\nsnapshot.18: ok\n"},
		{"snapshot verify log.1", exit.Unexpected, "DAMAGED"},
		{"snapshot stats -o json snapshot.18", 0, `{"nodes":14,`},
		{"snapshot stats", exit.Invalid, "expected at least one file"},
		{"snapshot summary snapshot.18 /app --depth 1", 0, " /app\n   children: 3\n"},
		{"snapshot summary", exit.Invalid, "expected FILE [PATH]"},
		{"snapshot compare snapshot.0 snapshot.18 -n 5 -b 1000", 0, "/: nodes +10"},
		{"txnlog dump --data log.1", 0, `setData /app 5 bytes "multi"`},
		{"txnlog dump -o json log.1", 0, `{"zxid":"0x10",`},
		{"txnlog dump -o xml log.1", exit.Invalid, "expected text or json"},
		{"txnlog verify log.1", 0, "ok, 24 transactions"},
		{"txnlog verify log.1 log.1", exit.Unexpected, "GAP"},
		{"txnlog verify", exit.Invalid, "expected at least one file"},
	} {
		out, code := run(t, strings.Fields(c.args)...)
		if code != c.code || !strings.Contains(out, c.want) {
			t.Errorf("%s: exit code %d, want %d and %q:\n%s", c.args, code, c.code, c.want, out)
		}
	}
}
