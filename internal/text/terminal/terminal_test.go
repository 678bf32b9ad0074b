package terminal

import (
	"encoding/json"
	"io"
	"os"
	"testing"

	"github.com/creack/pty"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestPrintable(t *testing.T) {
	for text, want := range map[string]string{
		"plain\ttext\r\nnext": "plain\ttext\r\nnext",
		"Größe 日本 שלום नमस्ते 👩‍💻": "Größe 日本 שלום नमस्ते 👩‍💻",
		"\x1b[2Jgone":             `\u001b[2Jgone`,
		"\x1b]0;title\a":          `\u001b]0;title\u0007`,
		"\u009b31m":               `\u009b31m`,
		"\x9b31m":                 "\ufffd31m",
		"password: \rok":          `password: \u000dok`,
		"a\bb\x7f\x00":            `a\u0008b\u007f\u0000`,
		"user\u202egpj.exe\u2066": `user\u202egpj.exe\u2066`,
	} {
		assert.Equal(t, want, string(Printable([]byte(text))), "%q", text)
	}
	text, _ := json.Marshal("\x1b\u009b\x7f\u202e")
	var back string
	err := json.Unmarshal(Printable(text), &back)
	require.NoError(t, err, "JSON")
	assert.Equal(t, "\x1b\u009b\x7f\u202e", back, "JSON")
}

func TestLine(t *testing.T) {
	for text, want := range map[string]string{
		"/plain":                    "/plain",
		"Größe 日本":                  "Größe 日本",
		"/a\tb\nresult=success\r\n": `/a\tb\nresult=success\r\n`,
		"u\x1b[2J\u009b1m\x7f":      `u\u001b[2J\u009b1m\u007f`,
		"\u2028\xff":                `\u2028` + "\ufffd",
	} {
		assert.Equal(t, want, Line(text), "%q", text)
	}
}

// TestWriter checks that only a terminal gets the escapes.
func TestWriter(t *testing.T) {
	screen, tty, err := pty.Open()
	require.NoError(t, err)
	defer screen.Close()
	defer tty.Close()
	_, err = io.WriteString(Writer(tty), "\x1b[31mred\n")
	require.NoError(t, err)
	buf := make([]byte, 100)
	n, err := screen.Read(buf)
	got := string(buf[:n])
	assert.NoError(t, err)
	assert.Regexp(t, `^\\u001b\[31mred`, got)
	file, err := os.Create(t.TempDir() + "/out")
	require.NoError(t, err)
	defer file.Close()
	if Writer(file) != io.Writer(file) {
		t.Error("a file does not get the text as it is")
	}
}
