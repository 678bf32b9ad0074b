package textfile

import (
	"bufio"
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestDecode(t *testing.T) {
	const all = "a=é😀\ufffd\r\n"
	for _, c := range []struct {
		data, text string
		err        error
	}{
		{all, all, nil},
		{"\ufeff" + all, all, nil},
		{"\xff\xfea\x00=\x00\xe9\x00\x3d\xd8\x00\xde\xfd\xff\r\x00\n\x00", all, nil},
		{"\xfe\xff\x00a\x00=\x00\xe9\xd8\x3d\xde\x00\xff\xfd\x00\r\x00\n", all, nil},
		{"", "", nil},
		{"\xef\xbb", "\xef\xbb", nil},
		{"\xe9t\xe9\n", "\xe9t\xe9\n", nil},
		{"a\x00b\x00", "a", errZeroByte},
		{"\x00a\x00b", "", errZeroByte},
		{"a\n\xff\xfeb\x00", "a\n\xff\xfeb", errZeroByte},
		{"\xff\xfe\x00\x00a\x00\x00\x00", "", errZeroByte}, // UTF-32
		{"\xff\xfea\x00b", "a", errInvalidUTF16},
		{"\xff\xfe\xfd\xff\xfd\xffb", "\ufffd\ufffd", errInvalidUTF16},
		{"\xff\xfea\x00\x3d\xd8", "a", errInvalidUTF16},
		{"\xff\xfe\x3d\xd8a\x00", "", errInvalidUTF16},
		{"\xff\xfe\x00\xdea\x00", "", errInvalidUTF16},
	} {
		got, err := Decode([]byte(c.data))
		assert.Equal(t, c.text, string(got), "%q", c.data)
		assert.Equal(t, c.err, err, "%q", c.data)
		got, err = io.ReadAll(NewReader(iotest.OneByteReader(strings.NewReader(c.data))))
		assert.Equal(t, c.text, string(got), "%q, byte by byte", c.data)
		assert.Equal(t, c.err, err, "%q, byte by byte", c.data)
	}
}

// Two bytes of the appended line would be read as one character, so that its setting is lost.
func TestLineAppendedToUTF16(t *testing.T) {
	for _, line := range []string{"b=1\n", "b=1\r\n", "b=12\n", "b=12\r\n"} {
		_, err := Decode([]byte("\xff\xfea\x00\n\x00" + line))
		assert.ErrorContains(t, err, "UTF-16", line)
	}
}

// TestReaderDoesNotWait checks that a line can be read before the next one is written.
func TestReaderDoesNotWait(t *testing.T) {
	in, out := io.Pipe()
	go func() { _, _ = out.Write([]byte("ls\n")) }()
	line, err := bufio.NewReader(NewReader(in)).ReadString('\n')
	require.NoError(t, err)
	assert.Equal(t, "ls\n", line)
}
