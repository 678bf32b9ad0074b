package textfile

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestReadFile(t *testing.T) {
	name := filepath.Join(t.TempDir(), "text")
	require.NoError(t, os.WriteFile(name, []byte("\ufeffa\r\nb\rc\nd"), 0o600))
	text, err := ReadFile(name)
	got := Lines(text)
	require.NoError(t, err)
	assert.Equal(t, []string{"a", "b", "c", "d"}, got)
}

func TestMissingFileExplainsItsEncoding(t *testing.T) {
	for name, isMisread := range map[string]bool{"a": false, "ä": false, "Ã¤": true} {
		_, err := ReadBytes(filepath.Join(t.TempDir(), name))
		require.ErrorIs(t, err, os.ErrNotExist)
		assert.Equal(t, isMisread, strings.Contains(err.Error(), `\u escapes`), err)
	}
}

func TestPasswords(t *testing.T) {
	for file, want := range map[string][]string{
		"a\n":                          {"a"},
		"a \r\n":                       {"a ", "a \r"},
		"\ufeffa":                      {"a", "\ufeffa"},
		"\xe4\n":                       {"\xe4"},
		"ä":                            {"ä"},
		"\xff\xfe\xe4\x00\r\x00\n\x00": {"ä"},
		"\xff\xfea":                    nil,
		"a\x00b\x00":                   nil,
	} {
		got, err := Passwords([]byte(file))
		assert.Equal(t, want, got, "%q", file)
		assert.Equal(t, want == nil, err != nil, "%q: %v", file, err)
	}
}
