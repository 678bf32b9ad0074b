package textfile

import (
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestDecode(t *testing.T) {
	const want = "a=é😀\r\n"
	for name, text := range map[string]string{
		"UTF-8":                want,
		"UTF-8 with a mark":    "\xef\xbb\xbf" + want,
		"little-endian":        "\xff\xfea\x00=\x00\xe9\x00\x3d\xd8\x00\xde\r\x00\n\x00",
		"big-endian":           "\xfe\xff\x00a\x00=\x00\xe9\xd8\x3d\xde\x00\x00\r\x00\n",
		"little, with no mark": "a\x00=\x00\xe9\x00\x3d\xd8\x00\xde\r\x00\n\x00",
		"big, with no mark":    "\x00a\x00=\x00\xe9\xd8\x3d\xde\x00\x00\r\x00\n",
	} {
		got, err := Decode([]byte(text))
		assert.Equal(t, want, string(got), name)
		assert.NoError(t, err, name)
		r, err := NewReader(strings.NewReader(text))
		if err != nil {
			t.Errorf("%s: cannot make a reader: %v", name, err)
			continue
		}
		got, err = io.ReadAll(r)
		assert.Equal(t, want, string(got), "%s, from a reader", name)
		assert.NoError(t, err, "%s, from a reader", name)
	}
	for _, text := range []string{"", "a", "\xef", "\xef\xbb", "\xe9t\xe9\n", "\x00\x00"} {
		got, err := Decode([]byte(text))
		assert.Equal(t, text, string(got))
		assert.NoError(t, err)
		r, err := NewReader(strings.NewReader(text))
		if err != nil {
			t.Errorf("%q: cannot make a reader: %v", text, err)
			continue
		}
		got, err = io.ReadAll(r)
		assert.Equal(t, text, string(got))
		assert.NoError(t, err)
	}
	for _, text := range []string{"\xff\xfea", "\xff\xfe\x3d\xd8a\x00"} {
		got, err := Decode([]byte(text))
		assert.Error(t, err, "%q became %q", text, got)
	}
}

// TestReaderDoesNotWait checks that a line can be read before the next one is written.
func TestReaderDoesNotWait(t *testing.T) {
	in, out := io.Pipe()
	go func() { _, _ = out.Write([]byte("ls\n")) }()
	r, err := NewReader(in)
	require.NoError(t, err)
	line, err := r.ReadBytes('\n')
	assert.Equal(t, []byte("ls\n"), line)
	assert.NoError(t, err)
}
