package shell

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// savedAs returns text in the encodings in which editors and PowerShell save it.
func savedAs(text string) map[string]string {
	little, big := []byte("\xff\xfe"), []byte("\xfe\xff")
	for _, unit := range utf16.Encode([]rune(text)) {
		little = append(little, byte(unit), byte(unit>>8))
		big = append(big, byte(unit>>8), byte(unit))
	}
	return map[string]string{
		"UTF-8":                 text,
		"a byte order mark":     "\ufeff" + text,
		"CRLF":                  strings.ReplaceAll(text, "\n", "\r\n"),
		"UTF-16, little-endian": string(little),
		"UTF-16, big-endian":    string(big),
	}
}

// TestTextFilesAsSaved checks that scripts, lists of servers and client properties can have all
// these encodings.
func TestTextFilesAsSaved(t *testing.T) {
	o := startWithTree(t)
	file := filepath.Join(t.TempDir(), "file")
	for how, text := range savedAs("get /app/b\nget /app/a\n") {
		got := run(t, o, text)
		assert.Equal(t, "two words\none\n", got.out, "script in %s", how)
		assert.Zero(t, got.code, "script in %s", how)
	}
	for how, text := range savedAs("jute.maxbuffer=4096\n") {
		require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
		var o Options
		err := o.Configure(file)
		require.NoError(t, err, "properties in %s", how)
		assert.Equal(t, 4096, o.MaxFrame, "properties in %s", how)
	}
	for how, text := range savedAs("server.1=h:1:2;3\n") {
		require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
		// It fails because the server is a standalone one.
		got := run(t, o, "", "reconfig", "-file", file)
		assert.Equal(t, ExitFailed, got.code, "members in %s", how)
	}
}

// TestBrokenUTF16IsRefused checks that no part of a damaged line or export reaches the server.
func TestBrokenUTF16IsRefused(t *testing.T) {
	o := startWithTree(t)
	for input, args := range map[string][]string{
		"set /app/a new": nil,
		"root: /app/a\nnodes:\n- path: /\n  data: new": {"import", "-"},
	} {
		whole := savedAs(input)["UTF-16, little-endian"]
		for _, text := range []string{whole[:len(whole)-1], whole[2:]} {
			got := run(t, o, text, args...)
			assert.NotZero(t, got.code, "%q", text)
			assert.Regexp(t, "standard input.*UTF-16", got.err, "%q", text)
		}
	}
	assert.Equal(t, "one\n", run(t, o, "", "get", "/app/a").out)
}
