package textfile

import (
	"io/fs"
	"slices"
	"strings"
	"unicode/utf8"
)

// ReadFile returns the content of a file as [Decode] does. It must have at most [MaxSize] bytes.
// Errors are of type *[fs.PathError].
func ReadFile(name string) ([]byte, error) {
	data, err := ReadBytes(name)
	if err != nil {
		return nil, err
	}
	text, err := Decode(data)
	if err != nil {
		return nil, &fs.PathError{Op: "read", Path: name, Err: err}
	}
	return text, nil
}

// Lines splits text at the line ends of all systems.
func Lines(text []byte) []string {
	return strings.Split(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(text)), "\n")
}

// ASCII decodes a format that needs only ASCII, and drops all other bytes. Unlike [Decode], it also
// reads a file that was joined from several, each with its own mark and encoding.
func ASCII(data []byte) []byte {
	return slices.DeleteFunc(slices.Clone(data), func(b byte) bool {
		return b == 0 || b >= utf8.RuneSelf
	})
}

// AsWritten returns the text that an editor shows for a value that was read as ISO-8859-1. If the
// bytes are valid UTF-8, it decodes them as UTF-8.
func AsWritten(s string) string {
	raw := make([]byte, 0, len(s))
	for _, r := range s {
		if r > 0xFF {
			return s
		}
		raw = append(raw, byte(r))
	}
	if utf8.Valid(raw) {
		return string(raw)
	}
	return s
}

// Readings returns s, and the other texts that it can stand for because programs confuse UTF-8 and
// ISO-8859-1. It is for passwords, which can be tried in turn.
func Readings(s string) []string {
	latin1 := make([]rune, len(s))
	for i := range len(s) {
		latin1[i] = rune(s[i])
	}
	return slices.Compact([]string{s, AsWritten(s), string(latin1)})
}

// Passwords returns the passwords that the content of a file can stand for. The first is the text
// that an editor shows. Another is what ZooKeeper reads: all bytes but a newline at the end.
func Passwords(data []byte) []string {
	exact := strings.TrimSuffix(string(data), "\n")
	text, err := Decode(data)
	shown := strings.TrimRight(string(text), "\r\n")
	if err != nil || shown == exact {
		return Readings(exact)
	}
	return append(Readings(shown), exact)
}
