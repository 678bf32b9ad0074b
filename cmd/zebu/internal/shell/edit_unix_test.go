//go:build unix

package shell

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestEdit(t *testing.T) {
	o, tmp := startWithTree(t), t.TempDir()
	t.Setenv("TMPDIR", tmp)
	t.Setenv("VISUAL", "")
	for _, c := range []struct {
		base64, editor, want, message string
		code                          int
	}{
		{"aGk=", "echo gh >>", "high", "", 0},
		{"aGkK", "echo gh >>", "hi\ngh\n", "", 0},
		{"aGk=", "echo >>", "hi", "Not changed", 0},
		{"aGk=", "false >", "hi", "the editor failed", ExitFailed},
		{"/w==", "true >", "\xff", "not text", ExitUsage},
	} {
		t.Setenv("EDITOR", c.editor)
		got := run(t, o, "set -b /app "+c.base64+"\nedit /app")
		assert.Equal(t, c.code, got.code, c.editor)
		assert.Contains(t, got.err, c.message, c.editor)
		assert.Equal(t, c.want+"\n", run(t, o, "get /app").out, c.editor)
	}
	left, _ := filepath.Glob(tmp + "/zebu-edit-*")
	assert.Empty(t, left)
}

func TestEditKeepsBothSidesOfAConflict(t *testing.T) {
	t.Setenv("VISUAL", "echo editing; head -n 1 >")
	for _, change := range []string{"set /app/b theirs", "rm /app/b\ncreate /app/b theirs"} {
		o, tmp := startWithTree(t), t.TempDir()
		t.Setenv("TMPDIR", tmp)
		x := openTerminal(t, o.Server, "")
		x.await("(CONNECTED) 0] ")
		x.send("edit /app/b\r")
		x.await("editing")
		require.Zero(t, run(t, o, change).code)
		x.send("mine\r")
		x.await("Your text is in " + tmp)
		assert.Equal(t, "theirs\n", run(t, o, "get /app/b").out)
		left, _ := filepath.Glob(tmp + "/zebu-edit-*")
		require.Len(t, left, 1)
		text, err := os.ReadFile(left[0])
		require.NoError(t, err)
		assert.Equal(t, "mine\n", string(text))
	}
}
