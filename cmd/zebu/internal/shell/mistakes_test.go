package shell

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestParentsDryRunsAndStrayArguments(t *testing.T) {
	o := startWithTree(t)
	for _, c := range []struct {
		line, want string
		code       int
	}{
		{"create -p /x/y/z data", "Created /x/y/z", 0},
		{"create -p -s /x/q/", "Created /x/q/0000000000", 0},
		{"create -p /x/y/z", "already exists", ExitConflict},
		{"deleteall -n /x/y", "- /x/y\n- /x/y/z\n", 0},
		{"delete --dry-run /x/y/z", "- /x/y/z\n", 0},
		{"delete -n /x/y", "not empty", ExitConflict},
		{"delete -n -v 7 /x/y/z", "version", ExitConflict},
		{"deleteall /x /app", "Usage: deleteall", ExitUsage},
		{"get /x /app", "Usage: get", ExitUsage},
		{"ls / --server zk1", "before the command: zebu cli --server", ExitUsage},
		{"printwatches yes", "Usage: printwatches", ExitUsage},
		{"get --output table /x/y/z", "data\n", 0},
	} {
		got := run(t, o, c.line)
		if got.code != c.code || !strings.Contains(got.out+got.err, c.want) {
			t.Errorf("%s: %+v, want %d and %q", c.line, got, c.code, c.want)
		}
	}
}

func TestIdentities(t *testing.T) {
	o := startWithTree(t)
	o.Identities = []Identity{{"digest", "joe:secret"}}
	got := run(t, o, "whoami\nconnect\nwhoami")
	assert.Equal(t, 2, strings.Count(got.out, "joe"), "%+v", got)
	got = run(t, o, "connect "+o.Server+"/app\nwhoami")
	assert.NotContains(t, got.out, "joe", "after connect to another address")
}

func TestYAMLSyntaxErrorIsQuotedInFull(t *testing.T) {
	_, err := parse([]byte("root: @app"))
	assert.ErrorContains(t, err, "found character that cannot start any token")
}
