package shell

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestCdAndRm(t *testing.T) {
	o := startWithTree(t)
	for _, c := range []struct {
		script, out string
		code        int
	}{
		{"cd app\ncd a\nls\nget .\nget ../b\nget /app", "[x]\none\ntwo words\nroot\n", 0},
		{"cd /app/a\nfind", "/app/a\n/app/a/x\n", 0},
		{"cd /app\ncd\nget app\ncd ../..\nget app", "root\nroot\n", 0},
		{"cd /app\nset b data\nget b", "data\n", 0},
		{"cd /none", "", ExitNoNode},
		{"cd /app\ncreate a\nget a", "one\n", 0},
		{"rm -r app", "", ExitUsage},
		{"cd /app\ncd none\nrm b", "", ExitNoNode},
		{"cd /app\nconnect " + o.Server + "/app\nrm b", "", ExitUsage},
		{"cd /app\nrm -r ''", "", ExitUsage},
		{"cd /app\nrm -r a/", "", ExitUsage},
		{"cd /app\nrm -r ./", "", ExitUsage},
		{"rm -r /", "", ExitUsage},
		{"rm -r -v 0 /app", "", ExitUsage},
		{"rm /app", "", ExitConflict},
		{"rm -v 7 /app/b", "", ExitConflict},
		{"rm -rn /app/a", "- /app/a\n- /app/a/x\n", 0},
		{"cd /app\nrm b\nrm -r a\nls", "[with space]\n", 0},
	} {
		got := run(t, o, c.script)
		assert.Equal(t, c.code, got.code, "%q: %s", c.script, got.err)
		assert.Equal(t, c.out, got.out, "%q", c.script)
	}
}
